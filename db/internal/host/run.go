// SPDX-License-Identifier: Apache-2.0

package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/db/internal/state"
)

// Transport carries frames to other nodes.
type Transport interface {
	// Send sends a frame, or drops it. It must not block. The frame belongs to the transport.
	Send(f *Frame)
}

// Host is a Core with goroutines: one runs it, one writes its log, one applies. Its methods may be called from anywhere.
type Host struct {
	core      *Core
	transport Transport

	// turn is held by the goroutine that runs the core. It is taken before mu.
	turn sync.Mutex
	hold *time.Timer
	held uint64 // what hold is for; 0: it does not run
	// overdue runs while the commit that awaited names waits for eager followers.
	overdue *time.Timer
	awaited uint64

	mu      sync.Mutex
	inbox   []func(*Core)
	pieces  []*Apply
	stopped bool

	resting    atomic.Bool  // the core is idle, and gets no ticks
	writeTicks atomic.Int64 // for how long the write of the log has been under way

	syncs, frames atomic.Uint64 // see Counts

	wake    chan struct{} // the core has something to do
	apply   chan struct{} // pieces has something
	appends chan *Append
	done    chan struct{}
	lanes   sync.WaitGroup
	err     error // why it stopped; set before done is closed
}

// Start runs a core that New gave, with ticks of the given length. transport may be nil: then the node is alone.
// Stop it, and close its stores afterwards.
func Start(core *Core, tick time.Duration, transport Transport) *Host {
	h := &Host{core: core, transport: transport, wake: make(chan struct{}, 1), apply: make(chan struct{}, 1),
		appends: make(chan *Append, 1), done: make(chan struct{}), hold: time.NewTimer(holdFor), held: 1,
		overdue: time.NewTimer(overdueAfter)}
	h.lanes.Add(2)
	go h.write()
	go h.applier()
	go h.run(tick)
	return h
}

// Do runs f on the core's goroutine, soon. After the host has stopped, f does not run and Do returns false.
func (h *Host) Do(f func(*Core)) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped {
		return false
	}
	h.inbox = append(h.inbox, f)
	nudge(h.wake)
	return true
}

// Run is Do. With single, f is all that there is to do for now: then the caller runs the core itself if that is idle,
// which saves waking its goroutine. It may wait for the disk then, and must hold no lock. Under load the core's own
// goroutine is faster, since it takes many things in one turn.
func (h *Host) Run(single bool, f func(*Core)) {
	if !single || !h.runIdle(f) {
		h.Do(f)
	}
}

// runIdle runs f and what follows from it, unless the core is busy, has stopped, or has something to do first.
func (h *Host) runIdle(f func(*Core)) (ran bool) {
	if !h.turn.TryLock() {
		return false
	}
	defer h.turn.Unlock()
	h.mu.Lock()
	idle := !h.stopped && len(h.inbox) == 0
	h.mu.Unlock()
	if !idle || h.core.Err() != nil {
		return false
	}
	defer func() {
		if v := recover(); v != nil { // the caller may survive it; a core that is half done must not
			stack := debug.Stack()
			ran = h.Do(func(*Core) { panic(fmt.Sprintf("%v\n%s", v, stack)) })
		}
	}()
	f(h.core)
	h.work()
	if h.core.Err() != nil || h.resting.Load() && !h.core.Idle() {
		nudge(h.wake)
	}
	return true
}

func nudge(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Done is closed when the host has stopped, by Stop or because a store has died.
func (h *Host) Done() <-chan struct{} { return h.done }

// Err says why the host stopped; valid once Done is closed.
func (h *Host) Err() error { return h.err }

// Counts returns how many entries the host has proposed, how often it has synced its log, and how many frames it has sent.
func (h *Host) Counts() (entries, syncs, frames uint64) {
	return h.core.proposals.Load(), h.syncs.Load(), h.frames.Load()
}

// stallTicks is how long a write of the log may take until the disk counts as stalled.
const stallTicks = 50

// Stalled reports whether a write of the log hangs. The host sends nothing meanwhile, so that others take over:
// heartbeats need no disk, and would keep a leader in office that applies nothing.
func (h *Host) Stalled() bool { return h.writeTicks.Load() >= stallTicks }

// WriteTicks returns how many ticks have come during the write of the log that is under way.
func (h *Host) WriteTicks() int64 { return h.writeTicks.Load() }

// Stop stops the host and waits for its goroutines. Proposals under way end with ErrUnknown. If a store has died, one of its goroutines may be
// stuck in it, and is left.
func (h *Host) Stop() {
	h.Do(func(c *Core) { c.Close() })
	<-h.done
}

// holdFor is how long messages wait that nobody waits for. Who writes one row after the other has the next one by then.
const holdFor = 2 * time.Millisecond

// overdueAfter is how long a commit waits for the eager followers alone.
const overdueAfter = 10 * time.Millisecond

// restTicks is how many ticks apart an idle core is given its time.
const restTicks = 10

// Idle reports whether the core has nothing to do.
func (h *Host) Idle() bool { return h.resting.Load() }

// run is the core's goroutine.
func (h *Host) run(tick time.Duration) {
	t := time.NewTicker(tick)
	defer t.Stop()
	defer h.hold.Stop()
	defer h.overdue.Stop()
	var since time.Time // up to when a resting core has been given its time
	c, clock := h.core, h.core.cfg.Doze
	rest := clock.NewTimer(restTicks * tick) // runs instead of t while the core is idle
	rest.Stop()
	clock.Hold()
	defer func() {
		if rest.Stop(); !h.resting.Load() {
			clock.Release()
		}
	}()
	h.turn.Lock()
	defer h.turn.Unlock()
	for c.Err() == nil {
		switch idle := c.Idle(); {
		case idle == h.resting.Swap(idle):
		case idle:
			t.Stop()
			since = clock.Now()
			clock.Release()
		default:
			clock.Hold()
			rest.Stop()
			t.Reset(tick)
			c.cfg.Awake()
		}
		if h.resting.Load() {
			rest.Reset(clock.Align(restTicks * tick))
		}
		h.wait(t.C, rest.C)
		if h.resting.Load() {
			ticks := clock.Since(since) / tick
			since = since.Add(ticks * tick)
			c.Rest(int(ticks))
		}
		h.mu.Lock()
		in := h.inbox
		h.inbox = nil
		h.mu.Unlock()
		for _, f := range in {
			f(c)
		}
		h.work()
	}
	h.end()
}

// wait lets go of the core until something happens, and tells it what.
func (h *Host) wait(ticks, rest <-chan time.Time) {
	c := h.core
	var ticked, due, overdue bool
	var dead error
	h.turn.Unlock()
	select {
	case <-h.wake:
		runtime.Gosched() // goroutines that are about to propose get into the same turn
	case <-ticks:
		ticked = true
	case <-rest:
	case <-h.hold.C:
		due = true
	case <-h.overdue.C:
		overdue = true
	case <-c.cfg.Log.Dead():
		dead = c.cfg.Log.Err()
	case <-c.cfg.State.Dead():
		dead = c.cfg.State.Err()
	}
	c.cfg.Doze.Lock(&h.turn) // its holder may be waiting for the disk
	switch {
	case ticked && !h.resting.Load():
		c.Tick()
		if c.writing {
			h.writeTicks.Add(1)
		}
	case due:
		c.Release(h.held)
		h.held = 0
	case overdue:
		c.Hurry()
	case dead != nil:
		c.Fail(dead)
	}
}

// work hands out all that the core wants done.
func (h *Host) work() {
	for h.carry(h.core.Work()) {
	}
	if h.held == 0 {
		if h.held = h.core.Held(); h.held != 0 {
			h.hold.Reset(holdFor)
		}
	}
	if awaited := h.core.Awaited(); awaited != h.awaited {
		if h.awaited = awaited; awaited == 0 {
			h.overdue.Stop()
		} else {
			h.overdue.Reset(overdueAfter)
		}
	}
}

// carry hands out work. True: it has carried some of it out itself, and there may be more.
func (h *Host) carry(w Work) bool {
	if h.transport != nil && !h.Stalled() {
		h.frames.Add(uint64(len(w.Frames)))
		for _, f := range w.Frames {
			h.transport.Send(f)
		}
	}
	if len(w.Apply) > 0 {
		h.mu.Lock()
		h.pieces = append(h.pieces, w.Apply...)
		h.mu.Unlock()
		nudge(h.apply)
	}
	switch {
	case w.Append == nil:
		return false
	case h.core.cfg.Log.Volatile(): // another goroutine would cost more than the write
		w.Append.Run()
		h.core.Appended(w.Append)
		return true
	}
	h.appends <- w.Append // there is never more than one
	return false
}

// end answers everything that still comes in, and ends the lanes.
func (h *Host) end() {
	h.mu.Lock()
	h.stopped = true
	in := h.inbox
	h.inbox = nil
	h.mu.Unlock()
	for _, f := range in {
		f(h.core) // they find a core that has failed, which answers at once
	}
	close(h.appends)
	close(h.apply)
	if h.core.cfg.Log.Err() == nil && h.core.cfg.State.Err() == nil {
		h.lanes.Wait()
	}
	h.err = h.core.Err()
	close(h.done)
}

func (h *Host) write() {
	defer h.lanes.Done()
	for a := range h.appends {
		began := time.Now()
		a.Run()
		if synced := h.core.cfg.Synced; synced != nil && a.synced {
			synced(began)
		}
		h.syncs.Add(1)
		h.Run(a.entries() == 1, func(c *Core) {
			h.writeTicks.Store(0)
			c.Appended(a)
		})
	}
}

func (h *Host) applier() {
	defer h.lanes.Done()
	for range h.apply {
		h.mu.Lock()
		pieces := h.pieces
		h.pieces = nil
		h.mu.Unlock()
		for _, a := range pieces {
			a.Run()
			h.Run(len(pieces) == 1 && len(a.entries) == 1, func(c *Core) { c.Applied(a) })
		}
	}
}

// answered waits for what f, on the core's goroutine, is to hand to done, once. late says what it means that ctx ends first.
func answered[T any](ctx context.Context, h *Host, late error, f func(c *Core, done func(T))) (v T, err error) {
	ch := make(chan T, 1)
	if !h.Do(func(c *Core) { f(c, func(v T) { ch <- v }) }) {
		return v, ErrStopped
	}
	select {
	case v = <-ch:
		return v, nil
	case <-ctx.Done():
		return v, errors.Join(late, ctx.Err())
	}
}

// Propose is Core.Propose from any goroutine. When ctx ends first, the outcome is unknown: the error is ErrUnknown and ctx's.
func (h *Host) Propose(ctx context.Context, group uint64, data []byte) (Result, error) {
	r, err := answered(ctx, h, ErrUnknown, func(c *Core, done func(Result)) { c.Propose(group, data, done) })
	return r, cmp.Or(err, r.Err)
}

// Change is Core.Change from any goroutine. When ctx ends first, the outcome is unknown.
func (h *Host) Change(ctx context.Context, group uint64, ch Change) error {
	r, err := answered(ctx, h, ErrUnknown, func(c *Core, done func(Result)) { c.Change(group, ch, done) })
	return cmp.Or(err, r.Err)
}

// Read is Core.Read from any goroutine.
func (h *Host) Read(ctx context.Context, group uint64) error {
	failed, err := answered(ctx, h, nil, func(c *Core, done func(error)) { c.Read(group, done) })
	return cmp.Or(err, failed)
}

// Await is Core.Await from any goroutine.
func (h *Host) Await(ctx context.Context, group uint64, at state.Applied) error {
	failed, err := answered(ctx, h, nil, func(c *Core, done func(error)) { c.Await(group, at, done) })
	return cmp.Or(err, failed)
}

// Status is Core.Status from any goroutine.
func (h *Host) Status(group uint64) (st Status, ok bool) {
	ch := make(chan struct{})
	if !h.Do(func(c *Core) { st, ok = c.Status(group); close(ch) }) {
		return Status{}, false
	}
	<-ch
	return st, ok
}
