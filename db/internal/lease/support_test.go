// SPDX-License-Identifier: Apache-2.0

package lease

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan/db/internal/proof/samples"
)

// TestSchedulesWithChangingSupport is TestSchedules while operators raise and lower the lease, node by node.
func TestSchedulesWithChangingSupport(t *testing.T) {
	downs, moves := 0, 0
	for i := range uint64(*schedules / 2) {
		w := runSchedule(longerFrom+i, nil)
		downs += w.downs
		moves += w.moves
		if w.broken != "" {
			t.Fatal(w.broken)
		}
	}
	if downs < *schedules/50 || moves < *schedules/50 {
		t.Errorf("only %d lives were declared down, and %d steps of voters taken", downs, moves)
	}
}

func TestLongSupportIsStoredFirstAndRemembered(t *testing.T) {
	const support = 10 * time.Second
	holder := Life{Node: 2, Inc: 1}
	view := View{Conf: Conf{Version: 1, Lists: [][]uint64{{1}}}, Members: []Member{{Life: holder}}}
	c, err := New(Config{Node: 1, Support: support}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	c.Learn(1, view)
	c.Receive(1, Message{Kind: KindHeartbeat, From: 2, Life: holder, Num: 1, Conf: 1, TTL: DefaultTTL})
	work := c.Work()
	if len(work.Send) > 0 {
		t.Errorf("%+v was sent before the length of the support was stored", work.Send)
	}
	saved := samples.Check(t, "lease votes with a long support", work.Save)
	c.Saved(1)
	if sent := c.Work().Send; len(sent) != 1 || sent[0].TTL != support {
		t.Errorf("sent %+v", sent)
	}

	c, err = New(Config{Node: 1}, 1, saved)
	if err != nil {
		t.Fatal(err)
	}
	c.Learn(1, view)
	if c.ended(support, holder) || !c.ended(support+time.Second, holder) {
		t.Error("after a restart with the default, the voter does not wait for its last support")
	}
}
