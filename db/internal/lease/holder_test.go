// SPDX-License-Identifier: Apache-2.0

package lease

import (
	"testing"
	"time"
)

func TestHolderWithoutTimelyAnswersLetsGo(t *testing.T) {
	life := Life{Node: 2, Inc: 1}
	view := View{Conf: Conf{Version: 1, Lists: [][]uint64{{1}}}, Members: []Member{{Life: life}}}
	now := Time(1)
	start := func(node uint64) *Core {
		c, err := New(Config{Node: node}, now, nil)
		if err != nil {
			t.Fatal(err)
		}
		c.Learn(now, view)
		return c
	}
	voter, holder := start(1), start(2)
	holder.Hold(now, life)

	const step = 10 * time.Millisecond
	arriving := map[Time][]Message{}
	for _, delay := range []time.Duration{0, time.Hour, 0, 2 * DefaultTTL, DefaultTTL / 2} { // of the answers
		for end := now + 10*time.Second; now < end; now += step {
			holder.Tick(now)
			voter.Tick(now)
			for _, m := range holder.Work().Send {
				voter.Receive(now, m)
			}
			arriving[now+delay] = append(arriving[now+delay], voter.Work().Send...)
			for _, m := range arriving[now] {
				holder.Receive(now, m)
			}
		}
		_, until, _ := holder.Lease()
		held, supported := now < until, !voter.ended(now, life)
		if want := delay < DefaultTTL; held != want || supported != want {
			t.Errorf("with a delay of %v: held %v, supported %v", delay, held, supported)
		}
	}
}
