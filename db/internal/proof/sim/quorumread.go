// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"time"

	"github.com/banyan-go/banyan/db/internal/host"
)

// readQuorum is host.Host.ReadQuorum, with timeouts that are as wrong as a clock may be. It checks that each confirmed
// replica has all that any node knew as committed when the read began.
func (n *node) readQuorum(q host.QuorumRead, done func([]host.Confirmed)) {
	s := n.s
	committed := s.committed()
	n.do(func() {
		over := false
		seq := n.core.ReadQuorum(q, func(list []host.Confirmed) {
			over = true
			s.stats.Confirmed += len(list)
			for _, c := range list {
				n.checkConfirmed(c, committed[c.Group])
			}
			done(list)
		})
		unlessOver := func(after time.Duration, f func(seq uint64)) {
			n.in(s.between(0, 2*after), func() {
				if !over {
					n.do(func() { f(seq) })
				}
			})
		}
		unlessOver(host.WidenReadAfter, n.core.WidenRead)
		unlessOver(5*host.EndReadAfter, n.core.EndRead)
	})
}

func (n *node) checkConfirmed(c host.Confirmed, committed uint64) {
	st, ok := n.core.Status(c.Group)
	switch {
	case c.Index < committed:
		n.s.violate("%v confirms group %d at %d, and %d was committed before it asked", n, c.Group, c.Index, committed)
	case c.Current && c.Index > committed:
		n.s.violate("%v takes %d of group %d as current, which was committed after it asked", n, c.Index, c.Group)
	case ok && st.Refused == "" && st.Applied.Index < c.Index:
		n.s.violate("%v confirms group %d at %d, and has applied %d", n, c.Group, c.Index, st.Applied.Index)
	}
}

// committed returns the highest index of each group that is known as committed on any node.
func (s *Sim) committed() map[uint64]uint64 {
	all := map[uint64]uint64{}
	for _, g := range s.groups() {
		all[g] = s.check.highest[g].Index
		for _, n := range s.nodes {
			if st, ok := n.status(g); ok && st.Refused == "" {
				all[g] = max(all[g], st.Commit)
			}
		}
	}
	return all
}

func (s *Sim) groups() (list []uint64) {
	for g := range uint64(s.o.Groups) {
		list = append(list, g+1)
	}
	return list
}

// keepReading makes quorum reads on random nodes. One that is paused makes them all when it resumes.
func (l *load) keepReading() {
	s := l.s
	if l.stopped {
		return
	}
	n, groups := s.nodes[s.rng.IntN(len(s.nodes))], s.groups()
	q := host.QuorumRead{Needed: []uint64{groups[s.rng.IntN(len(groups))]}, Others: groups, AwaitOthers: s.chance(50)}
	n.in(0, func() { n.readQuorum(q, func([]host.Confirmed) {}) })
	s.after(s.between(0, 30*time.Millisecond), l.keepReading)
}
