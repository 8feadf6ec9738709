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
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

const (
	// flushTime is how long a process may handle its mailbox after its connection has ended.
	flushTime = 5 * time.Second
	// closeGrace is how long a process that is told to stop keeps its connection, on which it may be blocked.
	closeGrace = time.Second
	// readTime is the first part of closeGrace, in which the process is not stopped while read may pass it what has
	// arrived. Terminate needs the rest, and only the close ends a read that blocks.
	readTime = closeGrace / 4
	// killAfter is how long it may take to exit after flushTime.
	killAfter = 5 * time.Second
	// checkEvery is how often a connection looks whether it still holds its key.
	checkEvery = time.Minute
)

var (
	nodeHooks  = friend.Of[banyan.Node]()
	placeHooks = friend.Of[place.Placer]()
)

// Serve starts a server with the given state as the process of a connection, and gives it a key of 1 to 200 bytes of
// UTF-8. It then calls read, which should read from the connection until that fails. ctx is that of a service.TCP or
// HTTP handler. If the connection ends before it has the key, read is not called.
//
// The connection ends when read returns, the process exits, a newer connection takes the key, the node drains, or ctx
// is done. Its key is offline from then on. The process gets five seconds to handle its mailbox, and is then stopped;
// messages that it has not handled are counted in the log. Serve closes conn and cancels the context of read. It
// returns the first cause: the result of read, the reason of the exit, [ErrReplaced], or the cause of the context.
//
// The state's Terminate method has one second to write to conn before conn is closed. If read is still running, or a
// newer connection waits, read and the handlers share that second. A process that has not exited after ten seconds is
// killed.
//
// At a reconnect or a drain, read has 250 ms to pass on what has arrived. If clients send bursts that they cannot
// repeat, let read cast each frame to the process, and make calls in its handler. Terminate also runs for a connection
// that never got the key.
//
// TCP resets a connection that is closed with unread input, and may discard what was written last. If the client must
// get a last reply, let it close first.
//
// conn may be nil if canceling the context of read closes the connection.
func (r *Registry[S]) Serve(ctx context.Context, key string, conn io.Closer, state S,
	read func(ctx context.Context, process banyan.Ref[S]) error,
) error {
	var process banyan.Ref[S]
	c := &connection{keys: r.keys, key: key, opened: pressure.Arrival(ctx)}
	spawn := func(keeper *banyan.Self) (_ banyan.PID, err error) {
		child := nodeHooks.Supervised(&procinfo.Child{ID: r.keys.nameOf(key)})
		process, err = banyan.SpawnState(keeper, state, banyan.Linked(), child)
		return process.PID(), err
	}
	if err := c.serve(ctx, conn, spawn, func(ctx context.Context) error { return read(ctx, process) }); err != nil {
		return fmt.Errorf("registry: %s %.200q: %w", r.keys.name, key, err)
	}
	return nil
}

// connection is one call of Serve. It is also the state of the keeper: the parent of the user's process, which answers
// senders and newer connections while that is busy, and exits with it.
//
// A connection ends in these steps, which the exit of the process cuts short:
//
//  1. end marks it as closing, so that senders get ErrOffline.
//  2. The process handles its mailbox, and stops when that is empty, and read has returned or had readTime.
//  3. After flushTime it gets an exit signal, which interrupts its handler.
//  4. After killAfter more it is killed.
type connection struct {
	keys   directory
	key    string
	opened time.Time

	// These are set by start.
	node            *banyan.Node
	keeper, process banyan.PID
	life            context.Context // of the keeper
	hangUp          func()          // cancels the context of read

	ending  sync.Once
	cause   error // set by ending
	reason  error // for the exit of the process; only the keeper uses it
	closing atomic.Bool
	reading atomic.Bool // read has been called, and has not returned

	dropped    atomic.Int64          // messages that the process has left, and that have not been logged
	unfinished atomic.Pointer[error] // why it has not finished its mailbox, or nil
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
	unread := true
	defer func() { // also if read panics
		c.end(cause)
		<-c.life.Done()
		cause = c.cause
		c.logDropped()
		if !errors.Is(cause, ErrReplaced) {
			c.keys.free(context.WithoutCancel(ctx), c)
		} else if unread {
			logqueue.Of(c.node).Warn("connection replaced before it was read", "registry", c.keys.name, "key", c.key)
		}
	}()
	if err := c.keys.take(open, c); err != nil {
		return err
	}
	c.reading.Store(true) // before the check, so that a keeper that closes after it waits for read
	defer c.endRead()
	if c.closing.Load() {
		return nil // end has the cause
	}
	placeHooks.AnnounceClient(c.node, c.keys.entries, failure.ClientNamed(c.keys.nameOf(c.key)))
	unread = false
	err := read(open)
	if _, ofMessage := errors.AsType[*banyan.OpError](err); ofMessage && open.Err() != nil {
		c.interruptedRead(err)
	}
	return err
}

// interruptedRead reports that the close has failed a call or a cast of read. Nobody can count what else has arrived.
func (c *connection) interruptedRead(err error) {
	logqueue.Of(c.node).Warn("connection closed with unread input", "registry", c.keys.name, "key", c.key,
		"error", guard.ErrorText(err))
}

func (c *connection) endRead() {
	c.reading.Store(false)
	if c.closing.Load() {
		_ = banyan.Send(c.node.Context(context.Background()), c.keeper, readOver{}) // it may have exited
	}
}

func (c *connection) start(spawn spawnFunc) error {
	if c.node == nil {
		return banyan.ErrNoNode
	}
	_, err := banyan.Spawn(c.node, func(_ context.Context, self *banyan.Self) (_ *connection, err error) {
		c.keeper = self.PID()
		c.life = self.Context()
		c.process, err = spawn(self)
		nodeHooks.WatchStop(c.node, c.process, c.stopping, c.countDropped)
		c.checkAfter(self, checkEvery+rand.N(checkEvery/4), check{Renewed: c.opened})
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
		c.closing.Store(true)
		c.signal(c.keeper, banyan.Shutdown(cmp.Or(cause, io.EOF)))
	})
}

// isClosing reports whether the connection takes no further messages.
func (c *connection) isClosing() bool {
	return c.closing.Load() || nodeHooks.Exiting(c.node, c.process)
}

// countDropped is called when the process exits, and when a handler returns that has outlasted a kill.
func (c *connection) countDropped(n int) {
	c.dropped.Add(int64(n))
	if n > 0 && c.life.Err() != nil {
		c.logDropped()
	}
}

var (
	errFlushTime = errors.New("the process has not handled its mailbox within " + flushTime.String())
	errStopping  = errors.New("the process was stopping")
)

func (c *connection) cutShort(why error) { c.unfinished.CompareAndSwap(nil, &why) }

// stopping is called before Terminate, with the error of a handler or nil.
func (c *connection) stopping(err error) {
	if err != nil {
		c.cutShort(err)
	}
	_ = banyan.Send(c.node.Context(context.Background()), c.keeper, terminating{}) // it may have been killed
}

// logDropped is called when the keeper has exited.
func (c *connection) logDropped() {
	dropped, why := c.dropped.Swap(0), c.unfinished.Load()
	if dropped == 0 && why == nil {
		return
	}
	logqueue.Of(c.node).Warn("connection closed with unhandled messages", "registry", c.keys.name, "key", c.key,
		"dropped", dropped, "reason", guard.ErrorText(*cmp.Or(why, &errStopping)))
}

func (c *connection) signal(to banyan.PID, reason error) {
	_ = banyan.SendExit(c.node.Context(context.Background()), to, reason) // it may have exited
}

// The timers and events of the keeper.
type (
	check       struct{ Renewed time.Time }
	readOver    struct{}
	terminating struct{}
	flushOver   struct{}
	graceOver   struct{}
	overdue     struct{}
)

// Info handles the timers, the exit of the process, and the signal of end.
func (c *connection) Info(self *banyan.Self, m any) error {
	switch m := m.(type) {
	case banyan.Exit:
		c.ending.Do(func() { c.cause = m.Reason })
		c.closing.Store(true)
		if m.From == c.process {
			if banyan.Abnormal(m.Reason) && c.dropped.Load() > 0 {
				c.cutShort(m.Reason)
			}
			self.Stop(nil)
			return nil
		}
		if c.reason != nil {
			return nil
		}
		c.reason = m.Reason
		self.SendAfter(flushTime, flushOver{})
		reading := c.reading.Load()
		if reading {
			self.SendAfter(readTime, readOver{})
		} else {
			nodeHooks.StopWhenIdle(c.node, c.process, c.reason)
		}
		// Only the close ends read, which may keep filling the mailbox.
		if reading || nodeHooks.Exiting(c.node, c.process) {
			self.SendAfter(closeGrace, graceOver{})
		}
	case readOver:
		if c.reason != nil { // else the signal of end follows
			nodeHooks.StopWhenIdle(c.node, c.process, c.reason)
		}
	case terminating:
		self.SendAfter(closeGrace, graceOver{})
	case flushOver:
		if !nodeHooks.Exiting(c.node, c.process) {
			c.cutShort(errFlushTime)
		}
		_ = banyan.SendExit(self, c.process, c.reason) // from its parent, so that it cannot be trapped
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
	c.checkAfter(keeper, checkEvery, m)
	return nil
}

// checkAfter schedules a check. A simulation that skips idle time skips checks too, except those that renew the entry.
func (c *connection) checkAfter(keeper *banyan.Self, d time.Duration, m check) {
	clock := doze.Of(c.node)
	if clock == nil {
		keeper.SendAfter(d, m)
		return
	}
	timer := clock.AfterFunc(d, func() { keeper.SendAfter(0, m) })
	timer.ResetDeadline(max(renewAfter-time.Since(m.Renewed), 0)+d, d)
}

// Inspect implements banyan.Inspector. Other goroutines use the remaining fields.
func (c *connection) Inspect() any { return c.keys.nameOf(c.key) }

// yield asks a keeper to give its key to a connection that has been open for Age. It replies only to refuse.
type yield struct{ Age time.Duration }

func (m yield) Call(c *connection, self *banyan.Self) (refused bool, _ error) {
	// Ages need no common clock. The caller has measured its own first, so it is older at least by the difference.
	// A holder that is closing has nothing to keep, and its refusal would leave the client without a connection.
	if m.Age > time.Since(c.opened) && !c.isClosing() {
		return true, nil
	}
	c.end(ErrReplaced)
	self.SendAfter(closeGrace, graceOver{}) // also if read has returned
	banyan.Defer[bool](self)
	return false, nil
}

// askAge asks a keeper how long its connection has been open. It fails with ErrOffline if that is closing.
type askAge struct{}

func (askAge) Call(c *connection, _ *banyan.Self) (time.Duration, error) {
	if c.isClosing() {
		return 0, ErrOffline
	}
	return time.Since(c.opened), nil
}
