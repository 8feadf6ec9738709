// SPDX-License-Identifier: Apache-2.0

package route

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// stopTimeout is how long a worker that was moved away may take for what it has queued, before it is told to end anyway.
const stopTimeout = 30 * time.Second

// balance starts the workers that wait for a node. Then it moves one, if that makes things more even, and looks again
// after the pace.
func (p *PoolServer) balance(self *banyan.Self) {
	p.fill(self)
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
		p.leaving[old] = true
		self.SendAfter(p.cfg.grace, retiring{pid: old})
		logqueue.Of(self.Node()).Info("worker moved", "pool", p.cfg.name, "slot", i, "from", old.String(), "to", p.slots[i].pid.String(), "why", why)
	} else if p.constructorFailed(self, to, err, 0) {
		p.restarts.setAside(to, time.Now())
	}
	p.soon(self, p.cfg.pace)
}

func (p *PoolServer) running(pid banyan.PID) bool {
	_, ok := p.byPID[pid]
	return ok
}

// retire ends a worker that was moved away: first behind what it has queued, later at once, at last by a kill. A step
// that finds the link full is tried again.
func (p *PoolServer) retire(self *banyan.Self, m retiring) {
	if !p.leaving[m.pid] {
		return
	}
	var err error
	switch m.step {
	case retireQueued:
		err = p.cfg.retire(self, m.pid)
	case retireNow:
		err = banyan.SendExit(banyan.NoWait(self), m.pid, banyan.ErrShutdown)
	default:
		logqueue.Of(self.Node()).Error("worker killed: it did not stop in time", "pool", p.cfg.name, "pid", m.pid.String())
		err = banyan.SendExit(banyan.NoWait(self), m.pid, banyan.ErrKill)
	}
	switch {
	case err != nil && m.step == retireQueued && !full(err):
		logqueue.Of(self.Node()).Warn("worker cannot be retired", "pool", p.cfg.name, "pid", m.pid.String(), "error", err.Error())
		m.step++
		self.SendAfter(0, m)
	case err != nil:
		self.SendAfter(look, m)
	default:
		m.step = min(m.step+1, retireKill)
		self.SendAfter(max(stopTimeout, p.cfg.patience), m)
	}
}

// full: a mailbox, a link or a node had no room for the moment.
func full(err error) bool {
	return errors.Is(err, banyan.ErrMailboxFull) || errors.Is(err, banyan.ErrLinkFull) || errors.Is(err, banyan.ErrNodeBusy)
}

type explain struct{}

func (explain) Call(p *PoolServer, _ *banyan.Self) (Placement, error) {
	e := Placement{
		Pool: p.cfg.name, Size: len(p.slots), Restarts: p.restarts.count(time.Now()),
		Nodes: p.cfg.plan.candidates(p.cfg.nodes.List(), p.count(), p.failures()),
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
