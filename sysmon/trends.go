// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"fmt"
	"runtime"
	"runtime/metrics"
	"time"
)

// vitals are values of the whole program since the look before.
type vitals struct {
	lost       float64       // messages a second
	gc         float64       // its part of the processors' time
	pause      time.Duration // of the garbage collector
	jump       time.Duration // of the wall clock
	goroutines int           // that are not a process's
}

// vitals reads them, after the processes and Go's runtime were read.
func (g *gauges) vitals(now time.Time) vitals {
	st, took := g.node.Stats(), now.Sub(g.at)
	dropped := st.DeadLetters + st.Late
	v := vitals{lost: since(g.sums.dropped, dropped, max(took.Seconds(), 0.001)),
		jump: now.Round(0).Sub(g.at.Round(0)) - took, goroutines: max(runtime.NumGoroutine()-g.plain-len(g.running), 0)}
	g.sums.dropped = dropped
	if h := g.runtime[6].Value; h.Kind() == metrics.KindFloat64Histogram {
		v.gc, v.pause = g.sums.collected, time.Duration(percentile99(&g.pauses, h.Float64Histogram())*float64(time.Second))
	}
	if g.slow > 0 { // the collector waits for a processor, too, and the alarm about the node says so
		v.gc, v.pause = 0, 0
	}
	return v
}

// trends makes readings of vitals. It has no clock and no effects.
type trends struct {
	losing, collecting int       // looks in a row that were beyond the limit
	fewest             []int     // goroutines, in each of the last minutes
	minute             time.Time // when the last of these began
}

const (
	leakMinutes    = 10
	leakGoroutines = 10_000 // at least
)

// lasts counts looks in a row that are beyond a limit, and reports whether they are enough.
func lasts(looks *int, over bool) bool {
	*looks++
	if !over {
		*looks = 0
	}
	return *looks >= slowLooks
}

// share is a value's part of its limit; 0 if there is no such alarm.
func share[T float64 | time.Duration](value, limit T) float64 {
	return max(float64(max(value, 0))/float64(limit), 0)
}

func (t *trends) step(now time.Time, v vitals, l *Limits, node string) (list []Reading) {
	lost := share(v.lost, float64(l.Lost))
	if over := lasts(&t.losing, lost >= 1); lost >= 0.5 {
		list = append(list, Reading{Kind: LostMessages, On: node, Over: over,
			Text:   fmt.Sprintf("%.0f messages per second are lost because their process exited, or are late replies", v.lost),
			Advice: "Check for crashing processes and long queues."})
	}
	gc := max(share(v.gc, l.GC), share(v.pause, l.GCPause))
	if over := lasts(&t.collecting, gc >= 1); gc >= 0.6 {
		list = append(list, Reading{Kind: SlowGC, On: node, Over: over,
			Text:   fmt.Sprintf("garbage collection uses %.0f %% of CPU time, and pauses the program for %s", v.gc*100, v.pause.Round(time.Millisecond)),
			Advice: "The program allocates heavily, or is near its memory limit. Check its memory use, GOGC and GOMEMLIMIT."})
	}
	if share(v.jump.Abs(), l.ClockJump) >= 1 {
		list = append(list, Reading{Kind: ClockJump, On: node, Over: true,
			Text:   fmt.Sprintf("the wall clock has jumped by %s", v.jump.Round(time.Millisecond)),
			Advice: "The clock was set, or the machine was suspended. Check its time synchronization."})
	}
	if now.Sub(t.minute) >= time.Minute {
		t.fewest, t.minute = append(t.fewest[max(0, len(t.fewest)-leakMinutes):], v.goroutines), now
	}
	last := len(t.fewest) - 1
	t.fewest[last] = min(t.fewest[last], v.goroutines)
	if last < leakMinutes || l.Goroutines <= 0 {
		return list
	}
	was, is := t.fewest[0], min(t.fewest[last-1], t.fewest[last]) // a burst is no leak
	if limit := max(float64(was)*l.Goroutines, float64(was+leakGoroutines)); float64(is) >= limit*3/4 {
		list = append(list, Reading{Kind: GoroutineLeak, On: node, Over: float64(is) >= limit,
			Text:   fmt.Sprintf("%d goroutines do not belong to a process, up from %d ten minutes ago", v.goroutines, was),
			Advice: "Unless the number of clients has grown as much, goroutines are leaking. A goroutine profile shows where they are blocked."})
	}
	return list
}
