// SPDX-License-Identifier: Apache-2.0

package route

import (
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// balance starts the workers that wait for a node. Then it moves one, if that makes things more even, and looks again
// after the pace.
func (p *PoolServer) balance(self *banyan.Self) {
	if !p.leads {
		p.takeLead(self)
		return
	}
	p.attachAll(self)
	p.fill(self)
	if !p.leads || self.Ending() {
		return
	}
	bad := p.failures()
	if len(bad) > 0 {
		p.soon(self, badFor) // they will be of use again
	}
	from, to, why, ok := p.nextMove(bad)
	if !ok {
		return
	}
	i := slices.IndexFunc(p.slots, func(s slot) bool { return p.running(s.pid) && s.pid.Node == from })
	old := p.slots[i].pid
	if err := p.startAt(self, i, to, why); err == nil {
		logqueue.Of(self.Node()).Info("worker moved", "pool", p.cfg.name, "slot", i, "from", old.String(), "to", p.slots[i].pid.String(), "why", why)
	} else if p.leads && p.constructorFailed(self, to, err, 0) {
		p.restarts.setAside(to, time.Now())
	}
	if p.isDraining(from) { // its time is limited
		self.SendAfter(0, balanceNow{})
		return
	}
	p.soon(self, p.cfg.pace)
}

func (p *PoolServer) running(pid banyan.PID) bool {
	_, ok := p.byPID[pid]
	return ok
}

func (p *PoolServer) isDraining(node banyan.Atom) bool {
	info, _ := stateOf(p.nodes(), node)
	return info.State == Draining
}

// dismissal is a worker that has been told to stop.
type dismissal struct {
	dismiss
	retires bool // it has no host and is fenced, but has yet to get the request to stop
}

// dismiss stops a worker that has no slot any more.
func (p *PoolServer) dismiss(self *banyan.Self, d dismiss) {
	m := dismissal{dismiss: d}
	p.leaving[m.PID] = m
	if !p.isHostless(m.PID) {
		p.sendDismissal(self, m)
		return
	}
	beginFence(self, p.cfg.name, []replacement{{m.PID, m.Successor}}, func() {
		if _, leaves := p.leaving[m.PID]; leaves {
			m.retires = true
			p.leaving[m.PID] = m
			p.sendDismissal(self, m)
		}
	})
}

// repeatDismissals makes up for a connection that was full, and reports a drain that has begun since.
func (p *PoolServer) repeatDismissals(self *banyan.Self) {
	for _, m := range p.leaving {
		p.sendDismissal(self, m)
	}
}

func (p *PoolServer) sendDismissal(self *banyan.Self, m dismissal) {
	switch {
	case !p.isHostless(m.PID):
		m.Urgent = p.isDraining(m.PID.Node)
		_ = banyan.Cast(banyan.NoWait(self), hostAt(p.cfg.name, m.PID.Node), m.dismiss) // it is repeated
	case m.retires && p.cfg.retire(self, m.PID) == nil:
		m.retires = false
		p.leaving[m.PID] = m
	}
}

type explain struct{}

func (m explain) Call(p *PoolServer, self *banyan.Self) (Placement, error) {
	if !p.leads {
		return callPool[Placement](self, p.leader, m)
	}
	e := Placement{
		Pool: p.cfg.name, Size: len(p.slots), Restarts: p.restarts.count(time.Now()),
		Nodes: p.cfg.plan.candidates(p.nodes(), p.count(), p.failures()),
	}
	for i, s := range p.slots {
		info := SlotInfo{Slot: i, Why: s.why}
		if p.running(s.pid) {
			info.PID = s.pid
		}
		if !s.due.IsZero() {
			left := max(time.Until(s.due), 0).Round(time.Millisecond)
			info.Why = fmt.Sprintf("it waits for its backoff, and restarts in %v; %s", left, s.why)
		}
		e.Slots = append(e.Slots, info)
	}
	for pid := range p.leaving {
		e.Leaving = append(e.Leaving, pid)
	}
	return e, nil
}
