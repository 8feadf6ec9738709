// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/clockguard"
)

// membership is the cluster as placement sees it: a node that is excluded for its wall clock is Draining.
type membership struct {
	*cluster.Cluster
	guard *clockguard.Guard
}

func (c membership) standing(m cluster.Member) clockguard.Standing {
	return c.guard.Standing(clockguard.Member{Name: m.Name, Instance: m.Instance})
}

func (c membership) judged(m cluster.Member) cluster.Member {
	if m.State == cluster.Up && c.standing(m) == clockguard.Excluded {
		m.State = cluster.Draining
	}
	return m
}

// Self replaces Cluster.Self. The node is Joining until it has compared its clock.
func (c membership) Self() cluster.Member {
	me := c.Cluster.Self()
	if me.State == cluster.Up && c.standing(me) == clockguard.Pending {
		me.State = cluster.Joining
	}
	return c.judged(me)
}

// Members replaces Cluster.Members.
func (c membership) Members() iter.Seq[cluster.Member] {
	list := slices.Collect(c.Cluster.Members())
	for i, m := range list {
		list[i] = c.judged(m)
	}
	return slices.Values(list)
}

// clockHost implements clockguard.Host.
type clockHost struct {
	p     *Placer
	began time.Time
}

func (h clockHost) Members() (list []clockguard.Member) {
	for m := range h.p.cluster.Cluster.Members() {
		if m.Name != h.p.node.Name() && !m.State.Over() && (m.Reach == cluster.Reachable || m.Reach == cluster.Indirect) {
			list = append(list, clockguard.Member{Name: m.Name, Instance: m.Instance})
		}
	}
	return list
}

func (h clockHost) HasLease() bool { return h.p.names.Held() }

func (h clockHost) Changed() { h.p.wake() }

// Stepped sets the timers of reminders again. They run on the monotonic clock, and may be months long.
func (h clockHost) Stepped() {
	for _, a := range h.p.placed.all() {
		a.mu.Lock()
		self, waiting := a.self, a.phase == running && len(a.staged.Reminders) > 0
		a.mu.Unlock()
		if waiting {
			hooks.Do(self, func() { a.reminderSet().arm() })
		}
	}
}

// Replaceable asks nodes what they have declared until all is covered, so it usually asks one.
func (h clockHost) Replaceable(ctx context.Context, by []banyan.Atom) bool {
	open := h.p.duties()
	for _, node := range by {
		m, _ := h.p.cluster.Member(node)
		if !m.Usable() || !slices.ContainsFunc(open, func(d duty) bool { return d.suits(m) == nil }) {
			continue
		}
		ask, cancel := context.WithTimeout(ctx, askTime)
		list, err := At(node).List(ask)
		cancel()
		// A node that is slow may take anything. So may one that is starting together with this one.
		unknown := err != nil && (!errors.Is(err, ErrNotStarted) || time.Since(h.began) < shyTime)
		declared := map[string]bool{}
		for _, placed := range list {
			declared[placed.Name] = true
		}
		open = slices.DeleteFunc(open, func(d duty) bool { return d.suits(m) == nil && (unknown || declared[d.listed]) })
	}
	return len(open) == 0
}

// duty is a process that this node may run.
type duty struct {
	*declaration
	listed string // the name by which Placer.List shows that a node declares it
}

func (p *Placer) duties() (list []duty) {
	for d := range p.slots {
		list = append(list, duty{d, d.name})
	}
	for t, l := range p.trees {
		if len(l.shards) > 0 { // they are alike, and a split changes their names
			list = append(list, duty{l.shards[0].d, t.Name()})
			continue
		}
		for _, c := range l.children {
			list = append(list, duty{c.d, c.d.name})
		}
	}
	me := p.cluster.Self()
	return slices.DeleteFunc(list, func(d duty) bool { return d.suits(me) != nil })
}
