// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/procinfo"
)

func TestTrends(t *testing.T) {
	once := func(v vitals) func(int) vitals {
		return func(second int) vitals { return map[int]vitals{660: v}[second] }
	}
	always := func(v vitals) func(int) vitals { return func(int) vitals { return v } }
	off := Limits{Lost: -1, GC: -1, GCPause: -1, Goroutines: -1, ClockJump: -1}
	for name, c := range map[string]struct {
		at   func(second int) vitals
		want []Kind
	}{
		"well":       {always(vitals{lost: 90, gc: 0.2, pause: time.Millisecond, goroutines: 50_000}), nil},
		"a burst":    {once(vitals{lost: 5000, gc: 0.9, pause: time.Second, goroutines: 50_000}), nil},
		"losing":     {always(vitals{lost: 100}), []Kind{LostMessages}},
		"collecting": {always(vitals{gc: 0.3}), []Kind{SlowGC}},
		"pausing":    {always(vitals{pause: 60 * time.Millisecond}), []Kind{SlowGC}},
		"set back":   {once(vitals{jump: -time.Second}), []Kind{ClockJump}},
		"leaking":    {func(second int) vitals { return vitals{goroutines: 30 * second} }, []Kind{GoroutineLeak}},
	} {
		for l, want := range map[Limits][]Kind{Limits{}.withDefaults(): c.want, off: nil} {
			var tr trends
			var got []Kind
			alarms := core{active: map[subject]*active{}}
			for second := range 720 {
				now, v := time.Unix(int64(second), 0), vitals{}
				if second < 710 {
					v = c.at(second)
				}
				set, _ := alarms.step(now, tr.step(now, v, &l, "a@b"))
				for _, a := range set {
					got = append(got, a.Kind)
				}
			}
			if !slices.Equal(got, want) || len(alarms.active) > 0 {
				t.Errorf("%s: %v, want %v; after the cure %v", name, got, want, alarms.alarms())
			}
		}
	}
}

// Servers that wait for their turn on an overloaded node are not stuck: the node is slow. As many that hang are stuck.
func TestBacklog(t *testing.T) {
	for goroutines, want := range map[int]Kind{20: SlowNode, 3020: LongHandler} {
		g, l := newGauges(banyantest.Node(t)), Limits{Latency: time.Hour, Memory: -1}.withDefaults()
		kinds := map[Kind]bool{}
		for range 20 {
			now, running := g.at.Add(time.Second), map[banyan.PID]run{}
			var list []Reading
			g.backlog.begin(goroutines)
			for i := range uint32(3000) {
				list = g.busy(list, &procinfo.Sample{PID: banyan.PID{ID: i}, Running: true, Queue: 4}, running, now, &l)
			}
			g.backlog.end(now)
			for _, r := range append(list, g.goRuntime(now, &l)...) {
				if r.Over {
					kinds[r.Kind] = true
				}
			}
			g.running, g.at = running, now
		}
		if len(kinds) != 1 || !kinds[want] {
			t.Errorf("with %d goroutines: %v", goroutines, kinds)
		}
	}
}
