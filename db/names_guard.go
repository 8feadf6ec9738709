// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

// nameGuard is the process that hears of the end of holders.
type nameGuard struct {
	n    *Names
	self *banyan.Self
	seen map[banyan.PID]bool
}

// startGuard starts a guard, which takes over the holders of an earlier one.
func (n *Names) startGuard() (banyan.PID, error) {
	ref, err := banyan.Spawn(n.node, func(_ context.Context, self *banyan.Self) (*nameGuard, error) {
		g := &nameGuard{n, self, map[banyan.PID]bool{}}
		n.mu.Lock() // each holder is in held by now, or will be passed to this guard
		defer n.mu.Unlock()
		n.guard = g
		for pid := range n.held {
			g.watch(pid)
		}
		return g, nil
	})
	return ref.PID(), err
}

// stopGuard stops the guard. Names.ctx must be done.
func (n *Names) stopGuard() {
	n.guardRestarts()
	_ = banyan.SendExit(n.node.Context(context.Background()), n.guard.self.PID(), banyan.ErrShutdown) // it may have exited
}

// watch has the guard monitor a holder. It does not block, and may be called from any goroutine.
func (g *nameGuard) watch(pid banyan.PID) {
	friend.Of[banyan.Node]().Do(g.self, func() {
		if !g.seen[pid] {
			g.seen[pid] = true
			g.self.Monitor(pid)
		}
	})
}

// Info takes in what is no call: that a process has ended.
func (g *nameGuard) Info(_ *banyan.Self, m any) error {
	if down, ok := m.(banyan.Down); ok {
		delete(g.seen, down.PID)
		g.n.ended(down.PID)
	}
	return nil
}
