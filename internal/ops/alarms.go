// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/sysmon"
)

// oneEach leaves one alarm for each trouble that several nodes have told of, so that nobody looks into it twice. Both
// nodes of a link raise the alarm about it. If one of them is slow, that is why, and its alarm names the link.
func oneEach(lists ...*[]sysmon.Alarm) {
	slow := map[banyan.Atom][]string{} // what the links of slow nodes lead to
	for _, l := range lists {
		for _, a := range *l {
			if a.Kind == sysmon.SlowNode {
				slow[a.Node] = nil
			}
		}
	}
	type link struct {
		kind sysmon.Kind
		a, b banyan.Atom
	}
	told := map[link]bool{}
	for _, l := range lists {
		*l = slices.DeleteFunc(*l, func(a sysmon.Alarm) bool {
			if a.Kind != sysmon.Flapping && a.Kind != sysmon.SilentLink {
				return false
			}
			ends := [2]banyan.Atom{a.Node, banyan.Atom(a.On)}
			k := link{a.Kind, min(ends[0], ends[1]), max(ends[0], ends[1])}
			if told[k] {
				return true
			}
			told[k] = true
			for i, n := range ends {
				if peers, yes := slow[n]; yes {
					slow[n] = append(peers, string(ends[1-i]))
					return true
				}
			}
			return false
		})
	}
	for _, l := range lists {
		for i := range *l {
			a := &(*l)[i]
			if peers := slow[a.Node]; a.Kind == sysmon.SlowNode && len(peers) > 0 {
				slices.Sort(peers)
				a.Text += "; this also affects its connections to: " + strings.Join(slices.Compact(peers), ", ")
			}
		}
	}
}

// alarmsOf are those of a monitor, with texts of bounded length: a source may be the program's own.
func alarmsOf(m *sysmon.Monitor) []sysmon.Alarm {
	list := m.Alarms()
	for i := range list {
		a := &list[i]
		a.On, a.Evidence = clip.Prefix(a.On, maxName), clip.Prefix(a.Evidence, maxStack)
		a.Text, a.Advice = clip.Prefix(a.Text, maxSentence), clip.Prefix(a.Advice, maxSentence)
	}
	return list
}

// stuckOn are the processes of a node that have the alarm LongHandler.
func stuckOn(n *banyan.Node) map[banyan.PID]bool {
	stuck := map[banyan.PID]bool{}
	if m := sysmon.Of(n); m != nil {
		for _, a := range m.Alarms() {
			if a.Kind == sysmon.LongHandler {
				stuck[a.PID] = true
			}
		}
	}
	return stuck
}
