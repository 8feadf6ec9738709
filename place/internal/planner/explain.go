// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// Row says how one node stands as a place for a process.
type Row struct {
	Node banyan.Atom
	Here bool // it runs there
	Fits bool // it may be started there now
	Why  string
}

// Explain compares the nodes as places for one of the processes, all others being where they are. The node on which it
// runs comes first, then those on which it would be started, in order, then those that must not have it.
func Explain(members []Member, processes []Process, name string) []Row {
	process := slices.IndexFunc(processes, func(p Process) bool { return p.Name == name })
	if process < 0 {
		return nil
	}
	t := newTable(members, processes)
	for i := range processes {
		if m, ok := t.byName[processes[i].On]; ok && i != process {
			t.put(i, m, 1)
		}
	}
	p := &processes[process]
	list := make([]int, len(members))
	scores := make([]score, len(members))
	rows := make([]Row, len(members))
	for m := range members {
		why := t.against(process, m)
		list[m], scores[m] = m, t.score(process, m)
		rows[m] = Row{Node: members[m].Name, Here: members[m].Name == p.On, Fits: why == "", Why: why}
	}
	better := func(a, b int) int { return t.compare(process, a, b, scores[a], scores[b]) }
	coldsort.Sort(list, func(a, b int) int {
		for _, is := range []func(Row) bool{func(r Row) bool { return r.Here }, func(r Row) bool { return r.Fits }} {
			if x, y := is(rows[a]), is(rows[b]); x != y {
				if x {
					return -1
				}
				return 1
			}
		}
		return better(a, b)
	})
	sorted := make([]Row, 0, len(list))
	for i, m := range list {
		r := rows[m]
		first := list[0]
		switch {
		case r.Here && r.Fits:
			r.Why = "it runs here, and stays"
		case r.Here:
			r.Why = "it runs here, but would not be started here: " + r.Why
		case !r.Fits:
		case i == 0 && len(list) > 1 && rows[list[1]].Fits:
			r.Why = "it comes first: " + t.difference(process, list[1], m, scores)
		case i == 0:
			r.Why = "no other node is eligible"
		case better(m, first) < 0:
			r.Why = fmt.Sprintf("it would come before %s: %s", members[first].Name, t.difference(process, first, m, scores))
		default:
			r.Why = t.difference(process, m, first, scores)
		}
		sorted = append(sorted, r)
	}
	return sorted
}

// against says why a process must not be started on a node; "" if it may.
func (t *table) against(process, member int) string {
	p, m := &t.processes[process], &t.members[member]
	switch {
	case m.Draining:
		return "it is draining"
	case !m.Usable:
		return "it is not up, or is unreachable"
	}
	switch o := t.unfit(process, member); o {
	case fits:
		return ""
	case full:
		return fmt.Sprintf("it is full: %d of %d are taken, and this takes %d", t.used[member], m.Capacity, p.size())
	default:
		return p.words(m, o)
	}
}

// words say what an obstacle is.
func (p *Process) words(m *Member, o obstacle) string {
	switch o {
	case wrongZone:
		return fmt.Sprintf("its zone is %q, not %s", m.Zone, strings.Join(p.Zones, " or "))
	case noRole:
		i := slices.IndexFunc(p.Roles, func(r string) bool { return !slices.Contains(m.Roles, r) })
		return fmt.Sprintf("it does not have the role %q", p.Roles[i])
	case notApart:
		if p.Apart == Zone {
			return fmt.Sprintf("another %s is in its zone", p.group())
		}
		return fmt.Sprintf("it has another %s", p.group())
	}
	return ""
}

// difference says in what a node suits less than another.
func (t *table) difference(process, less, more int, scores []score) string {
	p := &t.processes[process]
	a := &t.members[less]
	b := &t.members[more]
	x := scores[less]
	y := scores[more]
	switch {
	case x.failed != y.failed:
		return fmt.Sprintf("it has failed on %s", a.Name)
	case x.class != y.class:
		return fmt.Sprintf("%s is preferred to %s", b.Name, a.Name)
	case x.zone != y.zone:
		return fmt.Sprintf("the zone of %s has %d other %s, that of %s %d", a.Name, x.zone, p.group(), b.Name, y.zone)
	case x.node != y.node:
		return fmt.Sprintf("%s has %d other %s, %s %d", a.Name, x.node, p.group(), b.Name, y.node)
	case x.far != y.far:
		return fmt.Sprintf("%s is nearer to %s than %s", b.Name, strings.Join(p.Near, ", "), a.Name)
	case x.busy != y.busy:
		return fmt.Sprintf("%s has less to do than %s (%.1f, %.1f)", b.Name, a.Name, y.busy, x.busy)
	}
	return fmt.Sprintf("%s and %s are alike, and a hash of the names decides", b.Name, a.Name)
}
