// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// Member is a node whose life is not over.
type Member struct {
	Name     banyan.Atom
	Zone     string
	Roles    []string
	Weight   float64 // how much work it wants, relative to others; 0 counts as 1
	Capacity int     // how much its processes may take together, see Process.Size; 0: no limit
	Load     float64 // goroutines that wait, per processor; 0 if it is idle or has not said
	Usable   bool    // it may be given more; one that is not keeps what it has
	Draining bool    // what it has goes elsewhere
}

// Domain is what the processes of a group are spread over, or kept apart in.
type Domain uint8

const (
	Anywhere Domain = iota // they may all be on one node
	Node
	Zone // zones first, and nodes within each
)

// Process is one that is to run somewhere. A subtree that moves as a whole is one Process, with the size of all.
type Process struct {
	Name  string
	Group string // those of one group are alike: they are spread, and others are near to any of them; "": Name
	Size  int    // what it takes of a node's capacity; 0 counts as 1
	First int    // higher ones get their place first

	// Hard.

	Roles []string // the node has all of them
	Zones []string // the node is in one of them; none: any
	Apart Domain   // no other one of its group is on the node, or in the zone

	// Soft, the more important first.

	Avoid  []banyan.Atom   // it has failed there
	Prefer [][]banyan.Atom // those of the first list, then of the second; within one they are alike
	Spread Domain          // where the fewest of its group are
	Near   []string        // on a node with one of these groups, or in its zone

	// On is where it runs; "": nowhere. With Takeover it leaves that for one of an earlier list of Prefer.
	On       banyan.Atom
	Takeover bool
}

func (p *Process) group() string { return cmp.Or(p.Group, p.Name) }
func (p *Process) size() int     { return max(p.Size, 1) }

// Plan gives the node of each process, in their order; "" if no node may have it now.
func Plan(members []Member, processes []Process) []banyan.Atom {
	t := newTable(members, processes)
	places := make([]banyan.Atom, len(processes))
	order := t.order()
	for _, i := range order {
		if m, ok := t.keeps(i); ok {
			t.put(i, m, 1)
			places[i] = members[m].Name
		}
	}
	for _, i := range order {
		p := &processes[i]
		if places[i] != "" && !p.Takeover {
			continue
		}
		now := -1
		if places[i] != "" {
			now = t.byName[p.On]
			t.put(i, now, -1)
		}
		m := t.best(i)
		if now >= 0 && (m < 0 || class(p, members[m].Name) >= class(p, p.On)) {
			m = now
		}
		if m >= 0 {
			t.put(i, m, 1)
			places[i] = members[m].Name
		}
	}
	return places
}

// table has what is on each node so far.
type table struct {
	members   []Member
	processes []Process
	byName    map[banyan.Atom]int
	zone      []int // of each member
	zones     int
	used      []int          // of each member's capacity
	groups    map[string]int // their numbers
	group     []int          // of each process
	near      [][]int        // the groups that each process wants to be near to; one that has no process is -1
	count     []int32        // of each group, how many are on each node, then how many in each zone
}

func newTable(members []Member, processes []Process) *table {
	t := &table{members: members, processes: processes, byName: make(map[banyan.Atom]int, len(members)),
		zone: make([]int, len(members)), used: make([]int, len(members)), groups: map[string]int{},
		group: make([]int, len(processes)), near: make([][]int, len(processes))}
	zones := map[string]int{}
	for i := range members {
		t.byName[members[i].Name] = i
		t.zone[i] = number(zones, members[i].Zone)
	}
	t.zones = len(zones)
	for i := range processes {
		t.group[i] = number(t.groups, processes[i].group())
	}
	for i := range processes {
		for _, name := range processes[i].Near {
			g, ok := t.groups[name]
			if !ok {
				g = -1
			}
			t.near[i] = append(t.near[i], g)
		}
	}
	t.count = make([]int32, len(t.groups)*(len(members)+t.zones))
	return t
}

// number gives a name its number: the next one if it has none.
func number(of map[string]int, name string) int {
	n, ok := of[name]
	if !ok {
		n = len(of)
		of[name] = n
	}
	return n
}

func (t *table) onNode(group, member int) *int32 {
	return &t.count[group*(len(t.members)+t.zones)+member]
}

func (t *table) inZone(group, member int) *int32 {
	return t.onNode(group, len(t.members)+t.zone[member])
}

// put counts a process on a node, or takes it away.
func (t *table) put(process, member, sign int) {
	t.used[member] += sign * t.processes[process].size()
	*t.onNode(t.group[process], member) += int32(sign)
	*t.inZone(t.group[process], member) += int32(sign)
}

// order is that in which processes get their places: those that others want to be near to come before these.
func (t *table) order() []int {
	list := make([]int, len(t.processes))
	for i := range list {
		list[i] = i
	}
	coldsort.Sort(list, func(a, b int) int { return cmp.Compare(t.processes[a].Name, t.processes[b].Name) })
	wants := make([][]int, len(t.groups)) // of the first of each group
	for _, i := range list {
		if g := t.group[i]; wants[g] == nil {
			wants[g] = t.near[i]
		}
	}
	depth := make([]int, len(t.groups)) // 0: not known yet
	var look func(g int) int
	look = func(g int) int {
		if depth[g] == 0 {
			depth[g] = 1 // in a circle somebody has to be first
			d := 1
			for _, other := range wants[g] {
				if other >= 0 {
					d = max(d, 1+look(other))
				}
			}
			depth[g] = d
		}
		return depth[g]
	}
	for _, i := range list {
		look(t.group[i])
	}
	coldsort.Stable(list, func(a, b int) int {
		return cmp.Or(cmp.Compare(t.processes[b].First, t.processes[a].First),
			cmp.Compare(depth[t.group[a]], depth[t.group[b]]))
	})
	return list
}

// keeps says where a process runs and may stay.
func (t *table) keeps(process int) (member int, ok bool) {
	m, ok := t.byName[t.processes[process].On]
	return m, ok && !t.members[m].Draining && t.unfit(process, m) == fits
}

// best is the node that a process would be started on; -1 if there is none.
func (t *table) best(process int) int {
	best, first := -1, score{}
	for m := range t.members {
		if !t.members[m].Usable || t.members[m].Draining || t.unfit(process, m) != fits {
			continue
		}
		if s := t.score(process, m); best < 0 || t.compare(process, m, best, s, first) < 0 {
			best, first = m, s
		}
	}
	return best
}
