// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/align"
)

func TestScheduleOfChecks(t *testing.T) {
	beat := LAN.beat()
	now := noon.Add(align.From(noon, beat))
	for _, c := range []struct {
		name   string
		silent time.Duration
		urgent bool
		want   time.Duration
	}{
		{"heard", 0, false, beat},
		{"heartbeat in flight", beat, false, beat},
		{"heartbeat missed", leastQuiet - time.Millisecond, false, time.Millisecond},
		{"silent", leastQuiet, false, listenEvery},
		{"disputed", 0, true, listenEvery},
	} {
		e := newSilenceDetector(beat)
		if got := e.schedule(now, []dist.LinkInfo{{Beat: beat, Silent: c.silent}}, c.urgent); got != c.want {
			t.Errorf("%s: the next check is in %v, want %v", c.name, got, c.want)
		}
	}
}

// A long wait between checks is not a stall of this node, but a delay beyond it is.
func TestStallIsMeasuredFromTheSchedule(t *testing.T) {
	e := newSilenceDetector(WAN.beat())
	now := noon.Add(e.schedule(noon, nil, false))
	e.look(now)
	if !e.from.IsZero() {
		t.Error("a punctual check counts as a stall")
	}
	now = now.Add(e.schedule(now, nil, false) + lateBy + 1)
	e.look(now)
	if !e.from.Equal(now) {
		t.Error("a late check does not count as a stall")
	}
}
