// SPDX-License-Identifier: Apache-2.0

package app

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/guard"
)

// master is the process that one application belongs to: the parent of its top process, and of what its start
// function starts besides. It is a process of its own so that a start function which hangs can be given up: when its
// master is killed it can start nothing more.
type master struct {
	app        *App
	node       *banyan.Node
	controller banyan.PID
	pid        banyan.PID    // its own
	ended      chan struct{} // closed when the application has ended; never if its start function hangs
	claimed    atomic.Bool   // by the process when it begins, or by the controller if it was killed before that

	// Written by the master, to be read when it has said that it started, or when ended is closed.
	top    banyan.PID // zero for an application that runs no process
	failed error      // why it did not start
	reason error      // why it has ended
}

// started is what a master tells the controller.
type started struct{ Master banyan.PID }

// killTimeout is how long to wait for the end of a process that was killed, or whose start was given up.
const killTimeout = 5 * time.Second

// main is the process.
func (m *master) main(self *banyan.Self) error {
	if m.claimed.Swap(true) {
		return nil
	}
	defer func() { // deferred, because a start function may call runtime.Goexit
		if m.failed != nil {
			endChildren(self, m.app.stop)
		}
		close(m.ended)
	}()
	m.failed = banyan.ErrGoexit // unless it gets any further
	if p := guard.Call(func() { m.top, m.failed = m.app.Launch(self, banyan.Linked()) }); p != nil {
		m.failed = (*banyan.PanicError)(p)
	}
	if m.failed == nil && !m.top.IsZero() {
		m.failed = self.Link(m.top) // for start functions that did not hand the options on
	}
	if m.failed == nil {
		m.failed = banyan.Send(self, m.controller, started{self.PID()}) // fails if the start was given up
	}
	if m.failed != nil {
		return banyan.ErrShutdown // which is no crash: the caller of Start has the error
	}
	m.reason = m.watch(self)
	return banyan.ErrShutdown
}

// watch waits for the end of the top process, and stops it when the controller says so or has ended.
func (m *master) watch(self *banyan.Self) error {
	for {
		msg, err := self.Receive(self)
		if err != nil { // this process is to end, and all that is linked with it
			return m.stop(self)
		}
		switch exit, ok := msg.(banyan.Exit); {
		case !ok:
		case exit.From == m.controller:
			return m.stop(self)
		case exit.From == m.top && !m.top.IsZero():
			return orNormal(exit.Reason)
		}
	}
}

// stop ends the top process, by force if it takes too long.
func (m *master) stop(self *banyan.Self) error {
	if m.top.IsZero() {
		return banyan.ErrShutdown
	}
	if m.app.stop > 0 {
		if reason, ok := end(self, m.top, banyan.ErrShutdown, m.app.stop); ok {
			return reason
		}
		say(m.node, slog.LevelError, "application killed", "application", m.app.name, "pid", m.top.String(),
			"reason", fmt.Sprintf("it did not stop within %s", m.app.stop))
	}
	reason, ok := end(self, m.top, banyan.ErrKill, killTimeout)
	if !ok {
		say(m.node, slog.LevelError, "application cannot be stopped", "application", m.app.name, "pid", m.top.String(),
			"outcome", "abandoned: it was killed, but its exit was not confirmed")
		return banyan.ErrKilled
	}
	return reason
}

// end sends an exit signal to a process that is linked with self, and waits for its end. false: the time is over.
func end(self *banyan.Self, pid banyan.PID, signal error, limit time.Duration) (reason error, ok bool) {
	began := time.Now()
	_ = banyan.SendExit(self, pid, signal) // fails when self has ended; then the link has told it
	ctx := banyan.Within(self, limit)
	if limit == Infinity {
		ctx = self
	}
	msg, err := self.Receive(ctx, banyan.When(func(e banyan.Exit) bool { return e.From == pid }))
	if err == nil {
		return orNormal(msg.(banyan.Exit).Reason), true
	}
	if self.Err() == nil {
		return nil, false
	}
	return banyan.ErrKilled, gone(self.Node(), pid, limit-time.Since(began))
}

// gone waits for the end of a process without being told of it. false: the time is over.
func gone(n *banyan.Node, pid banyan.PID, limit time.Duration) bool {
	began := time.Now()
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		if _, ok := n.Info(pid); !ok {
			return true
		}
		if time.Since(began) >= limit {
			return false
		}
		<-time.After(pause)
	}
}

// endChildren ends what a process has started, the newest first.
func endChildren(self *banyan.Self, limit time.Duration) {
	for _, pid := range childrenOf(self.Node(), self.PID()) {
		_ = self.Link(pid) // so that its end is told; fails if this process is to end itself
		if limit > 0 {
			if _, ok := end(self, pid, banyan.ErrShutdown, limit); ok {
				continue
			}
		}
		end(self, pid, banyan.ErrKill, killTimeout)
	}
}

// childrenOf are the processes that another one has started, the newest first.
func childrenOf(n *banyan.Node, parent banyan.PID) (list []banyan.PID) {
	n.Processes(func(p banyan.ProcessInfo) bool {
		if p.Parent == parent {
			list = append(list, p.PID)
		}
		return true
	})
	coldsort.Sort(list, func(a, b banyan.PID) int { return cmp.Or(cmp.Compare(b.Serial, a.Serial), cmp.Compare(b.ID, a.ID)) })
	return list
}
