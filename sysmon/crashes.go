// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/procinfo"
)

// crashed counts crashes over several looks. The node remembers only the last few: when many children crash, those
// are of as many different ones.
type crashed struct {
	newest procinfo.Crash // of those that were counted
	of     map[string]*repeats
}

// repeats are the crashes of one child within crashTime.
type repeats struct {
	times []time.Time
	last  procinfo.Crash
}

// unseen are those of the node's crashes that are new. Their times do not tell: two may be equal, or out of order.
func (c *crashed) unseen(list []procinfo.Crash) []procinfo.Crash {
	seen := slices.IndexFunc(list, func(x procinfo.Crash) bool { return x.PID == c.newest.PID && x.At.Equal(c.newest.At) })
	if len(list) > 0 {
		c.newest = list[len(list)-1]
	}
	return list[seen+1:]
}

// add gives how often the child has crashed within crashTime.
func (c *crashed) add(now time.Time, who string, x procinfo.Crash) int {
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

// entityKind returns "place/KIND" for the crash of an entity, and otherwise "". A bug in a kind crashes many keys, so
// they count as one.
func entityKind(c procinfo.Crash) string {
	if kind, _, keyed := strings.Cut(string(c.Name), ":"); keyed && c.Label == "" && strings.HasPrefix(kind, "place/") {
		return kind
	}
	return ""
}

func (g *gauges) crashes(now time.Time, l *Limits) (list []Reading, events []Event) {
	g.crashed.forgetOld(now)
	for _, c := range g.crashed.unseen(nodeHooks.Crashes(g.node)) {
		who := cmp.Or(string(c.Name), c.Label, c.Kind)
		if n := g.crashed.add(now, cmp.Or(entityKind(c), who), c); l.Crashes <= 0 || n <= l.Crashes { // after that the alarm says it all
			text := who + " crashed: "
			if n == l.Crashes && n > 0 {
				text = who + " crashed (further crashes are not listed while it keeps crashing): "
				if entityKind(c) != "" {
					text = who + " crashed (further crashes of its kind are not listed while they continue): "
				}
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
			text := fmt.Sprintf("%s has crashed %d times in ten seconds: %s", who, n, last.Reason)
			advice := "If it has a supervisor, that gives up when the restart intensity is exceeded."
			if entityKind(last) != "" {
				text = fmt.Sprintf("entities of one kind have crashed at least %d times in ten seconds, last %s: %s", n, last.Name, last.Reason)
				advice = "If the crashes began with a release, roll it back."
			}
			list = append(list, Reading{Kind: Crashing, On: who, Over: n >= l.Crashes, Text: text,
				evidence: func() string { return last.Stack },
				Advice:   "Its last message was " + cmp.Or(last.LastMessage, "none") + ". " + advice})
		}
	}
	return append(list, g.supervisors.warnings(now, crashing)...), events
}
