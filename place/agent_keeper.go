// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/supervisor"
)

// keeper starts, watches and stops one of a node's children, with which it is linked. Whatever that does holds up no
// other.
type keeper struct {
	a        *agent
	turns    *turns
	pid      banyan.PID
	starting atomic.Pointer[activation] // whose constructor it waits for

	mu     sync.Mutex
	next   *planner.Order // the last one, if it was not seen yet
	closed bool           // the child is to stop for good

	c       *childProcess
	closing bool
}

// childProcess is what a keeper knows of a child. It belongs to the keeper's process.
type childProcess struct {
	*localChild
	order    planner.Order
	tenure   *tenure         // nil: nothing runs, and nothing is about to
	end      func()          // ends its token, and removes it from the agent
	run      *activation     // nil: no process runs, or is being saved
	left     []turn.Leftover // casts for the next process
	stopping bool
	lost     string // see tenure.takeLoss; of the last tenure
	last     planner.Status
	waiting  time.Time // since when its name is taken
	seen     *procinfo.Child
}

// startAgain is one more try to start a child. With turn it has its turn for that.
type startAgain struct {
	tenure *tenure
	turn   bool
}

// Immutable lets it pass as it is.
func (startAgain) Immutable() {}

// order has the child be as an order says. One before it that was not seen yet does not matter any more.
func (k *keeper) order(o planner.Order) {
	k.mu.Lock()
	k.next = &o
	k.mu.Unlock()
	k.wake()
	if !o.Run {
		k.abortStart()
	}
}

// close has the child stop for good.
func (k *keeper) close() {
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	k.wake()
	k.abortStart()
}

// abortStart stops a child whose constructor the keeper waits for. That of a shard returns soon, and the shard may
// have fetched casts already.
func (k *keeper) abortStart() {
	if a := k.starting.Load(); a != nil && !a.d.isShard {
		a.stop(time.Now().Add(saveTime))
	}
}

func (k *keeper) wake() {
	_ = banyan.Send(k.a.p.node.Context(context.Background()), k.pid, wakeUp{}) // when it has ended, so has the agent
}

// Info is what the keeper does.
func (k *keeper) Info(self *banyan.Self, m any) error {
	switch m := m.(type) {
	case wakeUp:
		k.mu.Lock()
		o := k.next
		k.next, k.closing = nil, k.closed
		k.mu.Unlock()
		if o != nil {
			k.c.order = *o
		}
		switch {
		case k.closing && k.c.run != nil:
			k.stop()
		case k.closing && k.c.tenure != nil: // it waits for its turn
			k.release()
		case o != nil:
			k.follow(self)
		}
	case banyan.Exit:
		if m.From == self.Parent() {
			return errors.Join(m.Reason, banyan.ErrShutdown)
		}
		if a := k.c.run; a != nil {
			if _, pid := a.status(); pid == m.From {
				a.Exit(m.Reason) // of a process without a gate
			}
		}
	case startAgain:
		switch c := k.c; {
		case c.tenure != m.tenure || c.run != nil:
			if m.turn {
				k.turns.leave()
			}
		case m.turn:
			k.begin(self)
		default:
			k.start(self)
		}
	}
	return nil
}

// Terminate stops the agent if the link does not, because only a new agent replaces a keeper.
func (k *keeper) Terminate(self *banyan.Self, reason error) {
	if errors.Is(reason, banyan.ErrNormal) {
		_ = banyan.SendExit(self, self.Parent(), banyan.ErrShutdown) // it may have exited
	}
}

// follow does what a child's last order says.
func (k *keeper) follow(self *banyan.Self) {
	c := k.c
	o := c.order
	if t := c.tenure; t != nil && (t.lost.Load() || !o.Run || o.Token != t.token.Value()) {
		if c.run != nil {
			k.stop()
			return // and goes on when it has ended
		}
		k.release()
	}
	switch {
	case c.stopping:
	case !o.Run || k.closing:
		k.say(planner.ChildStopped, nil)
	case c.tenure != nil: // it is started already, or about to be
		if c.run != nil {
			k.say(planner.ChildStarted, nil)
		}
	case c.last.Token == o.Token && c.last.State > planner.ChildStopped: // the planner has not heard of it, or another one plans
		c.tree.box.put(c.last)
	default:
		k.occupy(self)
	}
}

// occupy begins to run a child by the token of its order.
func (k *keeper) occupy(self *banyan.Self) {
	c := k.c
	token := k.a.token()
	if token.Value() != c.order.Agent || !token.Valid() {
		return // the planner hears that by another way
	}
	part, end := token.Part(c.d.key(), c.order.Token)
	t := k.a.p.newTenure(c.d.name, part, c.storedFormat(), c.space, c.part)
	t.tree = c.tree.t
	k.a.enter(t)
	// A keeper that exits cannot release the tenure, and a drain would wait for it.
	disarm := context.AfterFunc(self.Context(), func() {
		t.kill()
		end()
		k.a.leave(t)
	})
	c.tenure, c.lost = t, ""
	c.end = func() {
		disarm()
		end()
		k.a.leave(t)
	}
	k.start(self)
}

// release ends a child's token.
func (k *keeper) release() {
	c := k.c
	if c.tenure.valid() {
		if outbox := c.tenure.outbox; outbox != nil && !c.d.isShard { // a shard does that while its entities stop
			outbox.Finish(context.Background())
		}
		k.a.p.leaveCasts(c.tenure, map[string][]turn.Leftover{"": c.left})
	}
	c.left, c.lost = nil, c.tenure.takeLoss()
	c.tenure.outbox.stop()
	c.end()
	c.tenure, c.end = nil, nil
}

// start starts the process when it is its turn.
func (k *keeper) start(self *banyan.Self) {
	m := startAgain{k.c.tenure, true}
	if k.turns.enter(func() bool { return banyan.Send(k.a.p.node.Context(context.Background()), k.pid, m) == nil }) {
		k.begin(self)
	}
}

// begin activates the child.
func (k *keeper) begin(self *banyan.Self) {
	c := k.c
	t := c.tenure
	owner := &activator{tenure: t, d: c.d, format: c.format}
	owner.onStopped = func(a *activation) { hooks.Do(self, func() { k.stopped(self, a) }) }
	owner.signal = func(pid banyan.PID) { _ = banyan.SendExit(self, pid, banyan.ErrShutdown) } // it may have exited
	a := owner.activate(c.d.name, c.left)
	if !c.d.isShard {
		a.start.sources = c.sources()
	}
	k.starting.Store(a)
	var once sync.Once
	leave := func() { once.Do(k.turns.leave) }
	slow := time.AfterFunc(longStart, leave)
	pid, err := k.launch(self, a)
	slow.Stop()
	leave()
	k.starting.Store(nil)
	if err == nil && !pid.IsZero() {
		c.run, c.left, c.waiting = a, nil, time.Time{}
		c.failure.set(nil)
		a.launched(pid)
		if t.valid() {
			k.say(planner.ChildStarted, nil)
		} else {
			t.kill()
		}
		return
	}
	a.Exit(cmp.Or(err, banyan.ErrNormal))
	c.left = a.leftovers()
	switch {
	case !t.valid() || a.reason == errStartAborted:
		k.release()
	case err == nil || errors.Is(err, supervisor.ErrIgnore):
		k.release()
		k.say(planner.ChildEnded, nil)
	case errors.Is(err, banyan.ErrNameTaken) && (c.waiting.IsZero() || time.Since(c.waiting) < patience):
		if c.waiting.IsZero() {
			c.waiting = time.Now()
		}
		self.SendAfter(lastPause, startAgain{tenure: t})
	default:
		c.waiting = time.Time{}
		c.failure.set(a.reason)
		logqueue.Of(k.a.p.node).Error("place: process failed to start", "name", c.d.name, "error", a.reason)
		k.again(self, a.reason)
	}
}

// launch calls the child's start function. A panic in it is the child's failure.
func (k *keeper) launch(self *banyan.Self, a *activation) (pid banyan.PID, err error) {
	c := k.c
	opts := a.spawnOptions(c.d.name, banyan.Linked(), hooks.Supervised(c.seen))
	if p := guard.Call(func() { pid, err = c.spec.Start(self, opts...) }); p != nil {
		return banyan.PID{}, &banyan.PanicError{Value: p.Value, Stack: p.Stack}
	}
	if err == nil && !pid.IsZero() {
		err = self.Link(pid) // of start functions that did not hand on the options; twice is once
	}
	return pid, guard.Sound(err)
}

// stop stops the child gracefully. A shard stops its entities first, and then itself.
func (k *keeper) stop() {
	c := k.c
	if c.stopping {
		return
	}
	c.stopping = true
	a := c.run
	leave := func() { a.stop(time.Now().Add(saveTime)) }
	if s, ok := a.state.(*shard); ok {
		leave = func() { s.do(s.leave) }
	}
	c.tenure.whenMayLeave(leave)
}

// stopped is called when an activation has exited and its state has been saved.
func (k *keeper) stopped(self *banyan.Self, a *activation) {
	c := k.c
	if c.run != a { // it did not start
		return
	}
	c.run, c.left = nil, a.leftovers()
	c.ref.Store(nil)
	switch {
	case c.stopping || c.tenure.lost.Load() || k.closing:
		c.stopping = false
		k.release()
		k.follow(self) // there may be a later order
	case errors.Is(a.reason, errRestart):
		self.SendAfter(0, startAgain{tenure: c.tenure})
	case c.spec.Restart == supervisor.Permanent || c.spec.Restart == supervisor.Transient && banyan.Abnormal(a.reason):
		k.again(self, a.reason)
	default:
		c.left = nil
		k.release()
		k.say(planner.ChildEnded, nil)
	}
}

// again restarts a child at once, if that is for this node to decide.
func (k *keeper) again(self *banyan.Self, reason error) {
	c := k.c
	state := planner.ChildCrashed
	switch tooMany := c.tree.restarted(); {
	case tooMany:
		state = planner.ChildFailed
	case c.tree.spec.RestartsAlone(c.number):
		c.seen.Restarts.Add(1)
		self.SendAfter(0, startAgain{tenure: c.tenure})
		return
	}
	k.release()
	k.say(state, reason)
}

// say tells the planner how a child is.
func (k *keeper) say(state int, why error) {
	c := k.c
	c.last = planner.Status{Child: c.id, Token: c.order.Token, State: state}
	if state == planner.ChildStopped {
		c.last.Lost = c.lost
	}
	if why != nil {
		c.last.Why = guard.ErrorText(why)
	}
	c.tree.box.put(c.last)
}

const (
	mostStarts = 32                     // children of a node whose constructors run at one time
	fewStarts  = 4                      // likewise, while the node is short of CPU
	longStart  = 200 * time.Millisecond // for which a constructor counts as one of them: it may hang
)

// turns bounds how many constructors run at one time, when a node gets thousands of children.
type turns struct {
	pressure *pressure.Gauge

	mu      sync.Mutex
	running int
	waiting []func() bool
}

// enter reports whether it is the caller's turn. If not, next is called when it is; false says that it cannot be told.
// Whoever has had his turn must leave.
func (t *turns) enter(next func() bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hasCapacity() && len(t.waiting) == 0 {
		t.running++
		return true
	}
	t.waiting = append(t.waiting, next)
	t.pressure.Measure()
	return false
}

// hasCapacity is called with mu held.
func (t *turns) hasCapacity() bool {
	return t.running < fewStarts || t.running < mostStarts && !t.pressure.High()
}

// leave gives turns to those that have waited longest, as far as the capacity allows.
func (t *turns) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	for len(t.waiting) > 0 && t.hasCapacity() {
		next := t.waiting[0]
		t.waiting = t.waiting[1:]
		t.running++
		t.mu.Unlock()
		told := next()
		t.mu.Lock()
		if !told {
			t.running--
		}
	}
	if len(t.waiting) == 0 {
		t.waiting = nil
	} else {
		t.pressure.Measure()
	}
}
