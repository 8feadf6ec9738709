// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
)

// crashed counts crashes over several looks. The node remembers only the last few: when many children crash, those
// are of as many different ones.
type crashed struct {
	newest banyan.Crash // of those that were counted
	of     map[string]*repeats
}

// repeats are the crashes of one child within crashTime.
type repeats struct {
	times []time.Time
	last  banyan.Crash
}

// unseen are those of the node's crashes that are new. Their times do not tell: two may be equal, or out of order.
func (c *crashed) unseen(list []banyan.Crash) []banyan.Crash {
	seen := slices.IndexFunc(list, func(x banyan.Crash) bool { return x.PID == c.newest.PID && x.At.Equal(c.newest.At) })
	if len(list) > 0 {
		c.newest = list[len(list)-1]
	}
	return list[seen+1:]
}

// add gives how often the child has crashed within crashTime.
func (c *crashed) add(now time.Time, who string, x banyan.Crash) int {
	if now.Sub(x.At) >= crashTime {
		return 0
	}
	r := c.of[who]
	if r == nil {
		r = &repeats{}
		c.of[who] = r
	}
	r.times, r.last = append(r.times, x.At), x
	return len(r.times)
}

func (c *crashed) forgetOld(now time.Time) {
	for who, r := range c.of {
		r.times = slices.DeleteFunc(r.times, func(at time.Time) bool { return now.Sub(at) >= crashTime })
		if len(r.times) == 0 {
			delete(c.of, who)
		}
	}
}

func (g *gauges) crashes(now time.Time, l *Limits) (list []Reading, events []Event) {
	g.crashed.forgetOld(now)
	for _, c := range g.crashed.unseen(g.node.Crashes()) {
		who := cmp.Or(string(c.Name), c.Label, c.Kind)
		if n := g.crashed.add(now, who, c); l.Crashes <= 0 || n <= l.Crashes { // after that the alarm says it all
			text := who + " crashed: "
			if n == l.Crashes && n > 0 {
				text = who + " crashed (further crashes are not listed while it keeps crashing): "
			}
			events = append(events, Event{At: c.At, Node: g.node.Name(), What: Crash, On: who, PID: c.PID,
				Text: text + c.Reason, Evidence: c.Stack})
		}
	}
	crashing := map[string]bool{}
	for who, r := range g.crashed.of {
		n, last := len(r.times), r.last
		if l.Crashes > 0 && n >= l.Crashes {
			crashing[last.Label] = true
		}
		if l.Crashes > 0 && now.Sub(last.At) < lastTime {
			list = append(list, Reading{Kind: Crashing, On: who, Over: n >= l.Crashes,
				evidence: func() string { return last.Stack },
				Text:     fmt.Sprintf("%s has crashed %d times in ten seconds: %s", who, n, last.Reason),
				Advice: "Its last message was " + cmp.Or(last.LastMessage, "none") +
					". If it has a supervisor, that gives up when the restart intensity is exceeded."})
		}
	}
	return append(list, g.supervisors.warnings(now, crashing)...), events
}
