// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/service"
)

const (
	// closeGrace is how long a process that is told to stop keeps its connection, on which it may be blocked.
	closeGrace = time.Second
	killAfter  = 5 * time.Second
	// checkEvery is how often a connection looks whether it still holds its key.
	checkEvery = time.Minute
)

// Serve starts a server with the given state as the process of a connection, and gives it a key of 1 to 200 bytes. It
// then calls read, which should read from the connection until that fails. ctx is that of a service.TCP or HTTP
// handler.
//
// The connection ends when read returns, the process exits, a newer connection takes the key, the node drains, or ctx
// is done. Serve then stops the process, closes conn, and cancels the context of read. It returns the first cause: the
// result of read, the reason of the exit, [ErrReplaced], or the cause of the context.
//
// The running handler and Terminate have a second to write to conn before it is closed, and five until they are killed.
// conn may be nil if canceling the context of read closes the connection.
func (r *Registry[S]) Serve(ctx context.Context, key string, conn io.Closer, state S,
	read func(ctx context.Context, process banyan.Ref[S]) error,
) error {
	var process banyan.Ref[S]
	spawn := func(keeper *banyan.Self) (_ banyan.PID, err error) {
		process, err = banyan.SpawnState(keeper, state, banyan.Linked(), banyan.Supervised(&banyan.Child{ID: r.keys.name + "/" + key}))
		return process.PID(), err
	}
	c := &connection{keys: r.keys, key: key, opened: pressure.Arrival(ctx)}
	if err := c.serve(ctx, conn, spawn, func(ctx context.Context) error { return read(ctx, process) }); err != nil {
		return fmt.Errorf("registry: %s %.200q: %w", r.keys.name, key, err)
	}
	return nil
}

// connection is one call of Serve. It is also the state of the keeper: the parent of the user's process, which answers
// newer connections while that is busy, and exits with it.
type connection struct {
	keys   directory
	key    string
	opened time.Time

	// These are set by start.
	node            *banyan.Node
	keeper, process banyan.PID
	life            context.Context // of the keeper
	hangUp          func()          // cancels the context of read

	ending sync.Once
	cause  error // set by ending
}

type spawnFunc func(keeper *banyan.Self) (banyan.PID, error)

func (c *connection) serve(ctx context.Context, conn io.Closer, spawn spawnFunc, read func(context.Context) error) (cause error) {
	ctx, cancel := service.UntilDrain(ctx)
	defer cancel()
	open, hangUp := context.WithCancel(context.WithoutCancel(ctx)) // it outlasts ctx for Terminate
	defer hangUp()
	c.node, c.hangUp = banyan.NodeOf(ctx), hangUp
	closeConn := sync.OnceFunc(func() { c.close(conn) })
	defer closeConn()
	context.AfterFunc(open, closeConn)
	if err := c.start(spawn); err != nil {
		return err
	}
	context.AfterFunc(c.life, func() {
		c.end(banyan.ErrShutdown) // unless the keeper has seen a cause
		hangUp()
	})
	defer context.AfterFunc(ctx, func() { c.end(context.Cause(ctx)) })()
	defer func() { // also if read panics
		c.end(cause)
		<-c.life.Done()
		cause = c.cause
		if !errors.Is(cause, ErrReplaced) {
			c.keys.free(context.WithoutCancel(ctx), c)
		}
	}()
	if err := c.keys.take(open, c); err != nil {
		return err
	}
	return read(open)
}

func (c *connection) start(spawn spawnFunc) error {
	if c.node == nil {
		return banyan.ErrNoNode
	}
	_, err := banyan.Spawn(c.node, func(_ context.Context, self *banyan.Self) (_ *connection, err error) {
		c.keeper = self.PID()
		c.life = self.Context()
		c.process, err = spawn(self)
		self.SendAfter(checkEvery+rand.N(checkEvery/4), check{Renewed: c.opened})
		return c, err
	}, banyan.TrapExits())
	return err
}

func (c *connection) close(conn io.Closer) {
	if conn == nil {
		return
	}
	if p := guard.Call(func() { _ = conn.Close() }); p != nil && c.node != nil { // it may be closed already
		logqueue.Of(c.node).Error("closing a connection panicked", "registry", c.keys.name, "panic", p.Value, "stack", p.Stack)
	}
}

// end begins to stop the process. Any goroutine may call it, and the first cause counts.
func (c *connection) end(cause error) {
	c.ending.Do(func() {
		c.cause = cause
		c.signal(c.keeper, banyan.Shutdown(cmp.Or(cause, io.EOF)))
	})
}

func (c *connection) signal(to banyan.PID, reason error) {
	_ = banyan.SendExit(c.node.Context(context.Background()), to, reason) // it may have exited
}

// The timers of the keeper.
type (
	check     struct{ Renewed time.Time }
	graceOver struct{}
	overdue   struct{}
)

// Info handles the timers, the exit of the process, and the signal of end.
func (c *connection) Info(self *banyan.Self, m any) error { //lint:any of banyan.Informer
	switch m := m.(type) {
	case banyan.Exit:
		c.ending.Do(func() { c.cause = m.Reason })
		if m.From == c.process {
			self.Stop(nil)
			return nil
		}
		_ = banyan.SendExit(self, c.process, m.Reason) // from its parent, so that it cannot be trapped
		self.SendAfter(closeGrace, graceOver{})
		self.SendAfter(killAfter, overdue{})
	case graceOver:
		c.hangUp()
	case overdue:
		logqueue.Of(c.node).Error("process of a connection did not stop in time and is killed", "registry", c.keys.name, "key", c.key)
		c.signal(c.process, banyan.ErrKill)
	case check:
		self.Go(func(ctx context.Context) error { return c.check(ctx, self, m) })
	}
	return nil
}

// check closes a connection that has lost its key unnoticed: during a partition, or because an operator deleted it.
func (c *connection) check(ctx context.Context, keeper *banyan.Self, m check) error {
	if cause := c.keys.lost(ctx, c); cause != nil {
		c.end(cause)
		return nil
	}
	if time.Since(m.Renewed) > renewAfter && c.keys.renew(ctx, c) == nil {
		m.Renewed = time.Now()
	}
	keeper.SendAfter(checkEvery, m)
	return nil
}

// Inspect implements banyan.Inspector. Other goroutines use the remaining fields.
func (c *connection) Inspect() any { return c.keys.name + "/" + c.key } //lint:any of banyan.Inspector

// yield asks a keeper to give its key to a connection that has been open for Age. It replies only to refuse.
type yield struct{ Age time.Duration }

func (m yield) Call(c *connection, self *banyan.Self) (refused bool, _ error) {
	// Ages need no common clock. The caller has measured its own first, so it is older at least by the difference.
	if m.Age > time.Since(c.opened) {
		return true, nil
	}
	c.end(ErrReplaced)
	banyan.Defer[bool](self)
	return false, nil
}

// askAge asks a keeper how long its connection has been open.
type askAge struct{}

func (askAge) Call(c *connection, _ *banyan.Self) (time.Duration, error) {
	return time.Since(c.opened), nil
}
