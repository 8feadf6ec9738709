// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
	"github.com/banyan-go/banyan/supervisor"
)

// An activation is one run of a placed process, from loading its state to its last save. Singletons, children of
// trees and entities all go through this state machine; their owners (slot, keeper, shard) decide only when.
//
//	          Ready            stop            between turns           Exit           all saved
//	starting ───────▶ running ──────▶ stopping ─────────────▶ terminating ───▶ flushing ────────▶ stopped
//	   │                 │                                        ▲              ▲
//	   │                 └──── crash, failed commit, self.Stop ───┘              │
//	   └────────── start error; stop or kill. Kill also leads here from every state ──┘
//
// Invariants:
//
//   - The owner starts the next activation of a name only when this one is stopped, so its saves are ordered.
//   - Only the state between two completed turns is saved. After a turn that was cut short, nothing more is.
//   - A stop interrupts nothing until its deadline: see stop.
//
// The activation is the process's turn.Gate. activation_turn.go has the turns, activation_commit.go the output gate.
//
// A node may have a million activations. So a feature keeps its state in a type of its own, which is allocated when it
// is used, and adds no more than a pointer here.
type activation struct {
	*activator
	key   string       // "" unless it is an entity
	name  string       // for logs and errors
	entry *store.Entry // set by load; nil if the state is not saved
	start *startup     // nil from Ready on
	turnState

	cause  atomic.Pointer[cause]    // of the open turn; nil unless that may run again
	claims atomic.Pointer[claimSet] // nil until it takes a unique value
	defers atomic.Bool              // it has deferred the reply to a user's call: see linger.go

	visiting atomic.Bool // it may stop after a read-only call: see endVisit

	mu       sync.Mutex
	self     *banyan.Self    // from Attach on; nil for a process without a gate
	pid      banyan.PID      // zero until there is a process
	reason   error           // why it exits; set early by abort, and always from flushing on
	left     []turn.Leftover // starting: casts to inherit; from flushing on: casts that it did not handle
	timer    *time.Timer     // the next deadline of starting, stopping or terminating
	exit     *exitState      // nil until a stop or a failure; never nil from flushing on
	calls    callLedger
	backoffs *reminderBackoffs // nil until a reminder fires or has failed
	commitState
	phase   phase
	started bool // it has reached running
	asked   bool // stop was called

	awaitedBy []startWaiter // starting: processes that wait for that; see read_defaults_cycle.go

	// These two are set before the start, and do not change.
	purpose  purpose
	admitted bool // a leaving shard has started it for the calls that wait
}

// activator is what the activations of one owner have in common. It does not change.
type activator struct {
	tenure *tenure
	d      *declaration
	format *format // nil if the state is not saved
	// onStopped is called once for each activation, on any goroutine, and must not block.
	onStopped func(*activation)
	// signal asks a process that has no gate to stop. Only children of trees can be without one.
	signal  func(banyan.PID)
	standIn *standIn // nil unless it is the activator of a stand-in

	// These are nil unless the owner is a shard.
	kind    *localKind
	watched *watchedKeys
	wakeups *wakeups
}

// activate returns an activation in state starting. The caller spawns its process, or calls Exit.
func (o *activator) activate(name string, left []turn.Leftover) *activation {
	a := &activation{activator: o, name: name, left: left}
	a.start = &startup{a: a, began: o.tenure.p.latency.Start()}
	a.record, a.staged.Record, a.durable.Record = noRecord, noRecord, noRecord
	a.calls.a = a
	o.tenure.add(a)
	return a
}

type phase uint8

const (
	starting    phase = iota // the state is being loaded, or the constructor runs
	running                  //
	stopping                 // new calls are refused; the current turn and deferred replies may finish
	terminating              // Terminate runs, or its output is being committed
	flushing                 // the process is gone; a save is under way
	stopped
)

// purpose is why an entity is activated. Those from forDelete on carry out a deletion, or a request like it.
type purpose uint8

const (
	forMessage  purpose = iota
	forReminder         // starts a process only if a reminder is due
	forDelete           // starts no process
	forReplace          // likewise
	forPrune            // runs the constructor to compare its state with the stored one
	forDefaults         // runs the constructor only if the record lacks fields: see read_defaults.go
)

// onlyConstructs reports whether the process stops when its constructor has returned.
func (p purpose) onlyConstructs() bool { return p == forPrune || p == forDefaults }

const (
	replyGrace = time.Second      // how long a stop waits for any deferred reply; see awaitReplies for more
	stopTime   = 5 * time.Second  // how long it then waits for the current turn, and again for Terminate
	saveTime   = 10 * time.Second // how long a process that leaves its node retries a failed save
	// leaveTime bounds a whole stop.
	leaveTime = replyGrace + 3*stopTime + saveTime + store.Timeout

	defaultStartTimeout = 30 * time.Second // of entities
)

var hooks = friend.Of[banyan.Node]()

// errStartAborted is the reason of an activation that was stopped before its constructor returned.
var errStartAborted = errors.New("stopped while starting")

// errRestart is the reason of an activation that rolls back a turn by restarting. It does not count as a crash.
var errRestart = errors.New("restarting from the stored state to roll back a turn")

// activationOf returns nil for a process that is not placed.
func activationOf(self *banyan.Self) *activation {
	a, _ := hooks.GateOf(self).(*activation)
	return a
}

// lastActivationOf is activationOf, also in a handler that continues after a kill, as when its node has lost its lease.
// Such a handler may still act on other systems, and must not do so with an empty key or id.
func lastActivationOf(self *banyan.Self) *activation {
	a, _ := hooks.LastGateOf(self).(*activation)
	return a
}

// spawnOptions makes the process that is spawned with them the activation's.
func (a *activation) spawnOptions(name string, more ...banyan.SpawnOption) []banyan.SpawnOption {
	own := []banyan.SpawnOption{banyan.Name(banyan.Atom(registeredName(name))), hooks.WithGate(a), hooks.Leftovers(a.keep)}
	return append(own, more...)
}

// logCrashes says in the record of a crash what happens next. Without it, the record would call the process
// unsupervised.
func logCrashes(node *banyan.Node, outcome string) banyan.SpawnOption {
	return banyan.OnCrash(func(r banyan.CrashReport) { r.Log(logqueue.Of(node), outcome) })
}

// Attach implements turn.Gate.
func (a *activation) Attach(self *banyan.Self) {
	pid := self.PID()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.self, a.pid = self, pid
	a.tenure.p.placed.put(a.pid, a)
	if limit := a.d.startTimeout; limit > 0 {
		a.after(limit, func() {
			a.abort(fmt.Errorf("the constructor did not return within %v (see place.StartTimeout): %w", limit, banyan.ErrTimeout))
		})
	}
}

// Enter implements turn.Gate. The constructor is the first turn.
func (a *activation) Enter() error {
	a.mu.Lock()
	err := a.reason
	a.open, a.turn = true, 1
	a.mu.Unlock()
	hooks.TakeExposed(a.self) // only what the user's code does counts
	if a.kind != nil && a.standIn == nil {
		a.turnBegan = a.tenure.p.workMeter.now()
	}
	switch {
	case err != nil:
		return withoutCrash(err)
	case !a.tenure.valid():
		return withoutCrash(ErrStale)
	case a.key != "" || a.d.saving == unsaved && len(a.start.sources) == 0: // an entity is loaded before it has a process
		return nil
	}
	return aside(a.self, func(ctx context.Context) error {
		left := a.tenure.p.collect(a.tenure, a.start.sources, leftover.For(a.self), nil)[""]
		a.mu.Lock()
		a.left = append(left, a.left...)
		a.mu.Unlock()
		return a.start.load(ctx)
	})
}

// withoutCrash returns the exit reason for a start that cannot continue. If a move or a lost lease has ended it, the
// process has not failed, and must not be reported as a crash.
func withoutCrash(reason error) error {
	if reason == errStartAborted || reason == banyan.ErrKilled || reason == ErrStale {
		return banyan.Shutdown(reason)
	}
	return reason
}

// Ready implements turn.Gate.
func (a *activation) Ready(state any) error {
	if a.standIn == nil { // a stand-in starts without a state
		if err := a.restore(state); err != nil {
			return err
		}
	}
	began := a.start.began
	a.start = nil
	a.mu.Lock()
	err, left := a.reason, a.left
	if err == nil {
		a.phase, a.started, a.left = running, true, nil
		a.awaitedBy = nil
		a.after(0, nil)
		if a.kind != nil {
			a.kind.figures.starts.Add(1)
			a.kind.figures.awake.Add(1)
			a.tenure.p.latency.Observe(latency.Labels{Operation: latency.WakeUp, Name: a.d.name}, began)
		}
	}
	a.mu.Unlock()
	if err != nil {
		return withoutCrash(err)
	}
	hooks.Inherit(a.self, left)
	if a.machine.startsInConstructor() {
		return nil
	}
	if err := a.End(turn.Outcome{}); err != nil {
		hooks.Interrupt(a.self, err)
	}
	if a.purpose.onlyConstructs() {
		a.stop(time.Time{})
	}
	return nil
}

// launched is called when a start function has returned a process. One that has no constructor, or no gate, is running
// from now on.
func (a *activation) launched(pid banyan.PID) {
	a.mu.Lock()
	aborted := a.phase == starting && a.reason != nil
	if a.phase == starting {
		a.pid, a.open = pid, false
		a.tenure.p.placed.put(pid, a)
		a.after(0, nil)
		if !aborted {
			a.phase, a.started = running, true
		}
	}
	a.mu.Unlock()
	if aborted {
		a.kill()
	}
}

// after replaces the deadline. With mu held.
func (a *activation) after(d time.Duration, f func()) {
	if a.timer != nil {
		a.timer.Stop()
		a.timer = nil
	}
	if f != nil && d != supervisor.Infinity {
		a.timer = time.AfterFunc(d, f)
	}
}

// stop stops the activation between two turns. It does not block. A failed save is retried until saveBy, or without
// limit if that is zero.
//
// The open turn, each deferred reply and Terminate get the process's shutdown time. After that a turn is interrupted by
// an exit signal, a reply is given up, and Terminate is killed.
func (a *activation) stop(saveBy time.Time) {
	a.mu.Lock()
	if x := a.exiting(); x.saveBy.IsZero() {
		x.saveBy = saveBy
	}
	first := !a.asked
	was := a.phase
	gated := a.self != nil
	pid := a.pid
	a.asked = true
	switch {
	case !first:
	case was == running && gated:
		a.phase = stopping
		grace := a.replyGrace()
		last := lastTurn{number: a.turn, by: time.Now().Add(grace + a.stepTime())}
		a.after(grace, func() { a.awaitReplies(last) })
	case was == running:
		a.phase = terminating
		fallthrough
	case was == terminating:
		a.after(a.d.shutdown, a.overdue)
	case was == starting && a.reason == nil:
		a.reason = errStartAborted // with the phase, so that Ready cannot come in between
	}
	a.mu.Unlock()
	switch {
	case !first || was > running:
	case was == starting || a.d.shutdown == supervisor.Kill:
		a.kill()
	case gated:
		a.stopAfterTurn(false)
		if m := a.machine; m != nil { // their replies are owed, but there is nothing to wait for
			hooks.Do(a.self, func() {
				a.readOnly = true
				m.dismissCallers()
			})
		}
	default:
		a.signal(pid)
	}
}

// stepTime is how long a stop waits for a turn, or for a deferred reply. It is finite, because a handler may wait for
// its context, and a long poll for a call that the stop refuses.
func (a *activation) stepTime() time.Duration {
	if a.d.shutdown == supervisor.Infinity {
		return stopTime
	}
	return a.d.shutdown
}

// lastTurn is the latest turn that had begun before a stop, and when that interrupts it.
type lastTurn struct {
	number uint64
	by     time.Time
}

// awaitReplies continues a stop whose grace is over. It waits for the last turn, which may yet defer its reply, and for
// the replies that have time left. If they come earlier, stopAfterTurn does not wait for it.
func (a *activation) awaitReplies(last lastTurn) {
	a.mu.Lock()
	inLastTurn := a.open && a.turn == last.number
	wait := a.replyTimeLeft()
	if inLastTurn {
		wait = min(time.Until(last.by), lingerPoll)
	}
	if wait > 0 && a.phase == stopping {
		a.after(wait, func() { a.awaitReplies(last) })
	}
	a.mu.Unlock()
	switch {
	case wait > 0:
	case inLastTurn:
		hooks.StopAfterTurn(a.self)
		a.interrupt(banyan.ErrShutdown)
	default:
		a.stopAfterTurn(true)
	}
}

// stopAfterTurn tells the runtime to stop the process, once no turn is open and no reply is owed, or if force is set.
func (a *activation) stopAfterTurn(force bool) {
	a.mu.Lock()
	ready := a.phase == stopping && (force || !a.open)
	a.mu.Unlock()
	if !ready || !force && hooks.Owed(a.self) > 0 {
		return
	}
	a.mu.Lock()
	if a.phase == stopping {
		a.after(a.stepTime(), func() { a.interrupt(banyan.ErrShutdown) })
	}
	a.mu.Unlock()
	hooks.StopAfterTurn(a.self)
}

// interrupt sends an exit signal, and kills the process if that has no effect.
func (a *activation) interrupt(reason error) {
	a.mu.Lock()
	live := a.phase == running || a.phase == stopping
	if live {
		a.phase, a.asked = stopping, true
		a.after(a.d.shutdown, a.overdue)
	}
	a.mu.Unlock()
	if live {
		hooks.Interrupt(a.self, reason)
	}
}

// overdue kills a process that does not stop.
func (a *activation) overdue() {
	a.mu.Lock()
	live, pid := a.phase < flushing, a.pid
	a.mu.Unlock()
	if live {
		logqueue.Of(a.tenure.p.node).Error("placed process did not stop in time and is killed", "name", a.name, "pid", pid.String())
		a.kill()
	}
}

// abort fails a start that is under way.
func (a *activation) abort(reason error) {
	a.mu.Lock()
	doit := a.phase == starting && a.reason == nil
	if doit {
		a.reason = reason
	}
	a.mu.Unlock()
	if doit {
		a.kill()
	}
}

// kill kills the process, now or as soon as there is one. Exit has been called when kill returns, unless there is no
// process yet or it has no gate.
func (a *activation) kill() {
	node := a.tenure.p.node
	a.mu.Lock()
	if a.phase == starting && a.reason == nil {
		a.reason = banyan.ErrKilled
	}
	pid, early := a.pid, a.phase == starting
	a.mu.Unlock()
	if pid.IsZero() && early && a.signal != nil { // a start function may be waiting for a process without a gate
		pid, _ = node.Whereis(banyan.Atom(registeredName(a.name)))
	}
	if !pid.IsZero() {
		_ = banyan.SendExit(node.Context(context.Background()), pid, banyan.ErrKill) // it may have exited
	}
}

// keep takes the casts that the process leaves.
func (a *activation) keep(list []turn.Leftover) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, l := range list {
		_, own := l.Note.(ofProcess)
		ends := !l.Due.IsZero() && a.key == "" || hooks.FromTimer(l) && (a.erased || a.purpose.onlyConstructs())
		if !own && !ends {
			a.left = append(a.left, l)
		}
	}
}

// Exit implements turn.Gate. The owner calls it if no process was spawned, or if the process has no gate.
func (a *activation) Exit(reason error) {
	a.mu.Lock()
	if a.phase >= flushing {
		a.mu.Unlock()
		return
	}
	if a.reason == nil {
		a.reason = reason
	}
	a.phase = flushing
	a.after(0, nil)
	x := a.exiting()
	x.exited = time.Now()
	if x.saveBy.IsZero() && banyan.Abnormal(reason) {
		x.saveBy = time.Now().Add(saveTime)
	}
	if errors.Is(reason, banyan.ErrKilled) && a.asked && a.started && a.d.shutdown != supervisor.Kill {
		a.fallBack(errors.New("it did not stop in time and was killed"))
	}
	dropped, completed := a.pending, a.calls.waiting()
	a.queue = slices.DeleteFunc(a.queue, func(o output) bool { // the casts of completed turns still leave
		if o.reply != nil {
			completed = append(completed, o)
		}
		return o.reply != nil
	})
	a.pending = nil
	pid := a.pid
	if a.started && a.kind != nil {
		a.kind.figures.awake.Add(-1)
	}
	a.mu.Unlock()
	for _, o := range dropped {
		o.fail(reason)
	}
	for _, o := range completed {
		o.failBystander(reason)
	}
	if !pid.IsZero() && a.kind != nil {
		recentOf(a.tenure.p).former.put(pid, entityID{a.kind.kind, a.key}, maxFormer) // first: a late cast must find it in one of the two
		a.kind.known.remove(a.key, pid)
	}
	a.tenure.p.placed.remove(pid)
	if a.d.isShard {
		a.tenure.killActivations()
	}
	a.advance()
}

// finish reports the activation as stopped.
func (a *activation) finish() {
	a.mu.Lock()
	unsaved, lost := a.batches, a.exit.lost
	a.mu.Unlock()
	a.tenure.registrar.leave(a)
	a.releaseNumbers()
	for _, b := range unsaved {
		a.tenure.logbook.Committed(b.Log)
		if len(b.Items) > 0 {
			a.tenure.outbox.Committed(b.Items, b.parcels, ErrNotSaved)
		}
	}
	if lost != nil {
		a.tenure.reportLoss(a.name, lost)
	}
	a.forgetReplies()
	a.tenure.remove(a)
	a.onStopped(a)
}

// leftovers returns the casts that the next activation of a singleton or child inherits. After a crash that is only
// so if the state survives, too.
func (a *activation) leftovers() []turn.Leftover {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.started && banyan.Abnormal(a.reason) && a.d.saving == unsaved {
		return nil
	}
	return a.left
}

// status returns the phase, and the process if there is one.
func (a *activation) status() (phase, banyan.PID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.phase, a.pid
}

// urgent reports whether a stop is waiting for what this activation does.
func (a *activation) urgent() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.phase > running || a.admitted
}

// admit lets a running activation take n more calls and then stop. It reports false if it is not running.
func (a *activation) admit(n int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.phase == running {
		a.exiting().callsLeft += n
	}
	return a.phase == running
}
