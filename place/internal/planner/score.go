// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"errors"
	"hash/fnv"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// obstacle is why a node must not have a process.
type obstacle uint8

const (
	fits obstacle = iota
	wrongZone
	noRole
	notApart
	full
)

// bars looks at what is hard, and depends on nothing but the two.
func (p *Process) bars(m *Member) obstacle {
	if len(p.Zones) > 0 && !slices.Contains(p.Zones, m.Zone) {
		return wrongZone
	}
	for _, role := range p.Roles {
		if !slices.Contains(m.Roles, role) {
			return noRole
		}
	}
	return fits
}

// Suits says why a process must not be on a node, whatever else is there; nil if it may.
func (p *Process) Suits(m Member) error {
	if o := p.bars(&m); o != fits {
		return errors.New(p.words(&m, o))
	}
	return nil
}

// unfit looks at all that is hard, but for whether the node takes anything at all.
func (t *table) unfit(process, member int) obstacle {
	p, m := &t.processes[process], &t.members[member]
	if o := p.bars(m); o != fits {
		return o
	}
	if p.Apart == Node && *t.onNode(t.group[process], member) > 0 ||
		p.Apart == Zone && *t.inZone(t.group[process], member) > 0 {
		return notApart
	}
	if m.Capacity > 0 && t.used[member]+p.size() > m.Capacity {
		return full
	}
	return fits
}

// class is the number of the list of Prefer that has the node.
func class(p *Process, node banyan.Atom) int {
	for i, list := range p.Prefer {
		if slices.Contains(list, node) {
			return i
		}
	}
	return len(p.Prefer)
}

// score is how well a node suits a process: the lower the better, the first difference decides.
type score struct {
	failed int // 1: it has failed there
	class  int
	zone   int32 // how many of the group are in the zone, if they are spread over zones
	node   int32 // how many of the group are on the node, if they are spread
	far    int   // 0: on a node with one that it wants to be near to; 1: in the zone of one; 2
	busy   float64
}

func (t *table) score(process, member int) (s score) {
	p, m := &t.processes[process], &t.members[member]
	if slices.Contains(p.Avoid, m.Name) {
		s.failed = 1
	}
	if len(p.Prefer) > 0 {
		s.class = class(p, m.Name)
	}
	if p.Spread == Zone {
		s.zone = *t.inZone(t.group[process], member)
	}
	if p.Spread != Anywhere {
		s.node = *t.onNode(t.group[process], member)
	}
	if len(p.Near) > 0 {
		s.far = 2
		for _, g := range t.near[process] {
			switch {
			case g < 0:
			case *t.onNode(g, member) > 0:
				s.far = 0
			case *t.inZone(g, member) > 0:
				s.far = min(s.far, 1)
			}
		}
	}
	s.busy = float64(t.used[member]+p.size()) * (1 + max(m.Load, 0))
	if m.Weight > 0 {
		s.busy /= m.Weight
	}
	return s
}

// compare is negative if the first node suits better. Where all is equal a hash decides, another way for each process.
func (t *table) compare(process, a, b int, x, y score) int {
	switch {
	case x.failed != y.failed:
		return x.failed - y.failed
	case x.class != y.class:
		return x.class - y.class
	case x.zone != y.zone:
		return int(x.zone - y.zone)
	case x.node != y.node:
		return int(x.node - y.node)
	case x.far != y.far:
		return x.far - y.far
	case x.busy != y.busy:
		return cmp.Compare(x.busy, y.busy)
	}
	name, m, n := t.processes[process].Name, t.members[a].Name, t.members[b].Name
	return cmp.Or(cmp.Compare(Hash(name, n), Hash(name, m)), cmp.Compare(m, n))
}

// Hash is the weight of rendezvous hashing: the node with the highest one has the process.
func Hash(process string, node banyan.Atom) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(process)) // never fails
	_, _ = h.Write([]byte{0})
	_, _ = h.Write([]byte(node))
	return store.Mix(h.Sum64())
}
