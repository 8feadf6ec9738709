// SPDX-License-Identifier: Apache-2.0

package app

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// controller is the process that all applications belong to. It starts a master for each, one after the other.
type controller struct {
	run     *Running
	node    *banyan.Node
	apps    []*App
	masters []*master       // of those that have started, in order; nil for a library, and once one has ended
	stop    context.Context // ends when the applications are to stop
	ready   chan error
	claimed atomic.Bool // by the process when it begins, or by Start if it was killed before that
}

// main is the process. When it returns all that it has started is gone.
func (c *controller) main(self *banyan.Self, start context.Context) error {
	if c.claimed.Swap(true) {
		return nil
	}
	defer c.finish(self)
	err := c.startAll(self, start)
	if err != nil {
		c.stopAll(self)
		c.run.err = err
		c.ready <- err
		return banyan.Shutdown(err) // which is no crash: the caller has the error
	}
	c.ready <- nil
	err = c.watch(self)
	c.stopAll(self)
	if c.run.err = err; err != nil {
		return banyan.Shutdown(err)
	}
	return nil
}

// awaitStart waits until the applications have started, or have not. A process that is killed before it begins never
// runs, and so tells nobody.
func (c *controller) awaitStart() error {
	for !c.claimed.Load() {
		select {
		case err := <-c.ready:
			return err
		case <-time.After(50 * time.Millisecond):
		}
		if _, alive := c.node.Info(c.run.pid); !alive && !c.claimed.Swap(true) {
			c.run.cancel(nil)
			close(c.run.done)
			return &EndError{string(ControllerName), banyan.ErrKilled}
		}
	}
	return <-c.ready
}

// finish gives the name back before it tells that all have stopped, so that another set may be started at once.
func (c *controller) finish(self *banyan.Self) {
	if pid, ok := c.node.Whereis(ControllerName); ok && pid == self.PID() {
		c.node.Unregister(ControllerName)
	}
	c.run.cancel(nil)
	close(c.run.done)
}

// startAll starts the applications, and gives up when start ends or the applications are to stop.
func (c *controller) startAll(self *banyan.Self, start context.Context) error {
	start, cancel := context.WithCancelCause(start)
	defer cancel(nil)
	defer context.AfterFunc(c.stop, func() { cancel(context.Cause(c.stop)) })()
	for _, a := range c.apps {
		if err := context.Cause(start); err != nil {
			return &StartError{a.name, err}
		}
		m, err := c.startOne(self, start, a)
		if err != nil {
			return &StartError{a.name, err}
		}
		info := Info{Name: a.name, Description: a.description, Mode: a.mode}
		if m != nil {
			info.PID = m.top
		}
		c.masters = append(c.masters, m)
		c.run.mu.Lock()
		c.run.list = append(c.run.list, info)
		c.run.mu.Unlock()
	}
	return nil
}

func (c *controller) startOne(self *banyan.Self, start context.Context, a *App) (*master, error) {
	if a.start == nil {
		return nil, nil
	}
	m := &master{app: a, node: c.node, controller: self.PID(), ended: make(chan struct{})}
	var err error
	if m.pid, err = banyan.Go(self, m.main, banyan.Linked(), banyan.TrapExits()); err != nil {
		return nil, err
	}
	msg, err := self.Receive(start, banyan.When(func(s started) bool { return s.Master == m.pid }),
		banyan.When(func(e banyan.Exit) bool { return e.From == m.pid })) // what becomes of the others is for watch
	if err == nil {
		exit, ended := msg.(banyan.Exit)
		if !ended {
			return m, nil
		}
		if !m.claimed.Swap(true) {
			return nil, exit.Reason
		}
		select {
		case <-m.ended:
			return nil, m.failed
		case <-start.Done(): // somebody has killed it, and its start function hangs
			err = exit.Reason
		}
	}
	if cause := context.Cause(start); cause != nil {
		err = cause
	}
	c.giveUp(m)
	return nil, err
}

// giveUp ends an application whose start function has not returned. It can start nothing more; what it had started is
// told so by its links.
func (c *controller) giveUp(m *master) {
	ctx := c.node.Context(context.Background())
	_ = banyan.SendExit(ctx, m.pid, banyan.ErrKill) // it may have ended
	limit := killTimeout
	for _, pid := range childrenOf(c.node, m.pid) {
		_ = banyan.SendExit(ctx, pid, banyan.ErrShutdown) // for start functions that did not hand the options on
		if !gone(c.node, pid, min(limit, m.app.stop)) {
			_ = banyan.SendExit(ctx, pid, banyan.ErrKill)
			gone(c.node, pid, killTimeout)
		}
	}
}

// watch waits until the applications are to stop. The error is the end of one that the others cannot do without, or
// of this process.
func (c *controller) watch(self *banyan.Self) error {
	for {
		msg, err := self.Receive(c.stop)
		if c.stop.Err() != nil {
			return nil // stopped by Stop, or the node is ending
		}
		if err != nil {
			say(c.node, slog.LevelError, "the application controller was stopped", "reason", err.Error(),
				"outcome", "all applications are stopped")
			return &EndError{string(ControllerName), err}
		}
		exit, ok := msg.(banyan.Exit)
		if !ok {
			continue
		}
		i := c.masterOf(exit.From)
		if i < 0 {
			continue
		}
		a, reason := c.apps[i], c.ended(i, exit.Reason)
		if a.mode == Permanent || a.mode == Transient && reason != banyan.ErrNormal {
			say(c.node, slog.LevelError, "application ended", "application", a.name, "mode", a.mode.String(),
				"reason", textOf(reason), "outcome", "all applications are stopped")
			return &EndError{a.name, reason}
		}
		say(c.node, slog.LevelWarn, "application ended", "application", a.name, "mode", a.mode.String(),
			"reason", textOf(reason), "outcome", "the others go on")
	}
}

// masterOf finds the application of a master; negative if it is none's.
func (c *controller) masterOf(pid banyan.PID) int {
	for i, m := range c.masters {
		if m != nil && m.pid == pid {
			return i
		}
	}
	return -1
}

// ended waits until nothing is left of an application whose master ends, and notes why it has ended.
func (c *controller) ended(i int, ofMaster error) error {
	m := c.masters[i]
	<-m.ended
	reason := m.reason
	if ofMaster != nil && ofMaster != banyan.ErrShutdown { // it did not end by itself
		reason = ofMaster
	}
	c.masters[i] = nil
	c.run.mu.Lock()
	defer c.run.mu.Unlock()
	c.run.list[i].PID, c.run.list[i].Ended = banyan.PID{}, reason
	return reason
}

// stopAll stops the applications that run, in reverse order. If this process was killed their masters know, and stop
// them all at once.
func (c *controller) stopAll(self *banyan.Self) {
	for i := len(c.masters) - 1; i >= 0; i-- {
		if m := c.masters[i]; m != nil {
			_ = banyan.SendExit(self, m.pid, banyan.ErrShutdown)
			// The wait by Receive lets others run; it fails when this process is to end itself, and then ended waits.
			_, _ = self.Receive(self, banyan.When(func(e banyan.Exit) bool { return e.From == m.pid }))
			c.ended(i, nil)
		}
	}
}

func orNormal(reason error) error {
	if reason == nil {
		return banyan.ErrNormal
	}
	return reason
}

// say logs. A log handler that panics is no reason to stop, or not to stop, an application.
func say(n *banyan.Node, level slog.Level, text string, args ...any) {
	_ = guard.Call(func() { logqueue.Of(n).Log(context.Background(), level, text, args...) }) // there is nowhere to tell it
}

// textOf is the text of an application's exit reason, whose method may panic.
func textOf(reason error) (text string) {
	if p := guard.Call(func() { text = reason.Error() }); p != nil {
		return p.Value
	}
	return text
}
