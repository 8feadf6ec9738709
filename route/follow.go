// SPDX-License-Identifier: Apache-2.0

package route

import (
	"fmt"
	"runtime/debug"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
)

// Follow lets a process hear of each worker of a pool that is started, restarted or moved, as Moved messages, until it
// ends. What it returns is how the pool is now: no change between it and the first message is missed. The process may
// be on any node; when the pool ends nothing more comes, so monitor it. While its mailbox is full, or the link to it,
// the moves of a slot are kept as one, and come later; if one is lost on the way to another node, the next of that slot
// shows it: its From is not the last To.
func Follow(self *banyan.Self, pool banyan.Dest[*PoolServer], opts ...banyan.CallOption) (Placement, error) {
	return banyan.Call(self, pool, follow{self.PID()}, opts...)
}

// maxFollowers bounds who is told.
const maxFollowers = 1000

type follow struct{ PID banyan.PID }

// follower is a process that hears of moves.
type follower struct {
	pid      banyan.PID
	standsBy bool // it is a supervised server of the pool
	// owed is what could not be sent because its mailbox, or the link to it, was full: the moves of a slot as one. So
	// it is never more than the pool has slots.
	owed map[int]Moved
}

func (m follow) Call(p *PoolServer, self *banyan.Self) (Placement, error) {
	for _, f := range p.followers {
		if f.pid == m.PID {
			f.owed = nil // what is told now holds it
			return explain{}.Call(p, self)
		}
	}
	if len(p.followers) >= maxFollowers {
		return Placement{}, ErrFollowers
	}
	p.followers[self.Monitor(m.PID)] = &follower{pid: m.PID}
	return explain{}.Call(p, self)
}

// tell tells that a slot has another process.
func (p *PoolServer) tell(self *banyan.Self, m Moved) {
	for _, f := range p.followers {
		if old, waits := f.owed[m.Slot]; waits {
			f.owe(Moved{m.Pool, m.Slot, old.From, m.To, m.Why})
		} else {
			p.send(self, f, m)
		}
	}
}

// toldUser calls the user's function. Its panic is none of the pool's, nor of the workers'.
func (p *PoolServer) toldUser(self *banyan.Self, m Moved) {
	if p.cfg.onMove == nil {
		return
	}
	defer func() {
		if v := recover(); v != nil {
			logqueue.Of(self.Node()).Error("OnMove function panicked", "pool", p.cfg.name, "panic", fmt.Sprint(v), "stack", string(debug.Stack()))
		}
	}()
	p.cfg.onMove(m)
}

// send sends a move, or notes that it is owed.
func (p *PoolServer) send(self *banyan.Self, f *follower, m Moved) {
	switch err := banyan.Send(banyan.NoWait(self), f.pid, m); {
	case err == nil:
	case pace.Full(err):
		f.owe(m)
		p.remindSoon(self)
	default: // its end is on its way to us, or it is of no kind that understands
		logqueue.Of(self.Node()).Warn("notifying a pool follower failed", "pool", p.cfg.name, "follower", f.pid.String(), "error", err.Error())
	}
}

func (f *follower) owe(m Moved) {
	if f.owed == nil {
		f.owed = map[int]Moved{}
	}
	f.owed[m.Slot] = m
}

// remindAfter is when followers whose mailbox was full are told again.
const remindAfter = 100 * time.Millisecond

func (p *PoolServer) remindSoon(self *banyan.Self) {
	if !p.reminding {
		p.reminding = true
		self.SendAfter(remindAfter, remind{})
	}
}

// remind sends what is owed.
func (p *PoolServer) remind(self *banyan.Self) {
	p.reminding = false
	for _, f := range p.followers {
		owed := f.owed
		f.owed = nil
		for _, m := range owed {
			p.send(self, f, m)
		}
	}
}
