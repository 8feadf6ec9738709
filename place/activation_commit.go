// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file is the output gate. A turn that changes the record stages it under the next sequence number. One save is
// under way at a time and takes the newest staged record, so it covers all turns that completed meanwhile, unless their
// changes to a Map exceed a commit. The output of a turn, also of one that changed nothing, waits in a queue until the
// number that was staged at its end is durable.

// commitState is guarded by activation.mu.
type commitState struct {
	turn uint64 // counts turns, the constructor first; written only by the process's turns

	staged, durable sequenced // durable.seq <= staged.seq
	batches         []batch   // the stages after durable that have changes besides the record, in order
	failed          error     // a save has failed for good: nothing more is saved or released
	sql             *sqlTurn  // nil until a turn has SQL statements
	// reserved is the first number of a log entry that the open turn has been given, until that entry is staged.
	reserved *store.Seq

	pending   []output // of the open turn
	queue     []output // of completed turns, in order
	queueSize int
	progress  pace.News // that drain should look again

	open      bool // a turn is open; written only by the process's turns
	called    bool // the open turn has made a blocking call
	saving    bool // a save is under way, or waits to be retried
	releasing bool // a goroutine sends outputs that it took from queue
	erased    bool // the key was deleted
}

// sequenced is a record that is not modified any more, and its number.
type sequenced struct {
	*store.Record
	seq uint64
}

// batch is the changes of as many turns as fit into one save, and the record after the last of them.
type batch struct {
	sequenced
	store.Changes
	parcels []*queue.Parcel // of the items
	size    int
	begun   bool // it is being saved, or has failed and is to be retried
}

// output is a held reply or cast.
type output struct {
	reply  turn.Reply
	cast   turn.Cast
	to     reflect.Type // the state that the handler of cast takes, or nil
	stored *storedCast  // nil unless cast is the handoff of a post
	call   *stampedCall // that reply answers; nil if it has no stamp, or is a repeat
	size   int
	seq    uint64 // in queue: it leaves when this is durable
	// turn is the turn that handled the call of a reply; outside says that another goroutine gave the reply.
	turn    uint64
	outside bool

	contained bool // see markContained
}

// mayBlock reports whether sending the output may wait for a mailbox, or run the user's code.
func (o output) mayBlock() bool { return o.cast != nil || !turn.Plain(o.reply) }

func (o output) fail(reason error) {
	if o.reply != nil {
		o.reply.Fail(reason)
	}
	o.stored.endHandoff()
}

// failBystander fails the reply of a turn that has completed. Its caller may resend it even if a later turn panicked.
func (o output) failBystander(reason error) {
	if _, stamped := o.reply.(turn.Stamped); stamped {
		if p, ok := errors.AsType[*banyan.PanicError](reason); ok {
			reason = fmt.Errorf("the handler of another message failed: %s", p.Error())
		}
	}
	o.fail(reason)
}

const (
	// With more held output than this, the next message waits.
	maxHeld     = 1024
	maxHeldSize = 16 << 20
	// One turn can hold as much as a mailbox; a further cast fails.
	maxTurnCasts = 100_000
	maxTurnSize  = 64 << 20

	firstSaveRetry = 50 * time.Millisecond
	lastSaveRetry  = time.Second
)

// HoldsReplies implements turn.Gate.
func (a *activation) HoldsReplies() bool {
	return a.d.saving.gated() || a.deleting || a.unaccepted() != nil
}

// HoldsCasts implements turn.Gate. With Saved, only those wait that a rerun must not repeat.
func (a *activation) HoldsCasts(to reflect.Type) bool {
	return a.d.saving == transactional || a.cause.Load() != nil && a.asTarget().hasRows() && a.tenure.p.placesState(to).saved
}

// Reply implements turn.Gate. A reply from another goroutine may have been prompted by the open turn, and so waits for
// it, unless that turn is in a blocking call: the callee may be waiting for this reply.
func (a *activation) Reply(r turn.Reply, handled uint64, own bool) {
	if own && a.machine.answersHeldPost() {
		handled = a.turn
	}
	o := output{reply: r, turn: handled, outside: !own}
	if a.defers.Load() {
		defer a.tenure.owed.remove(a, handled)
	}
	if !a.d.saving.gated() && (!own || !a.deleting) {
		if own {
			r = a.acceptBeforeReply(r, handled)
		}
		r.Send()
		a.stopAfterTurn(false)
		return
	}
	o.call = a.calls.answered(r, own && handled == a.turn)
	a.mu.Lock()
	if a.phase >= flushing || a.exit.taints(o) {
		reason := cmp.Or(a.reason, a.exit.abandoned)
		a.mu.Unlock()
		r.Fail(reason)
		return
	}
	held := a.open && (own || handled == a.turn || !a.called)
	if held {
		a.pending = append(a.pending, o)
	} else {
		a.commit(nil, store.Changes{}, false, []output{o})
	}
	a.mu.Unlock()
	if !held {
		a.advance()
		a.stopAfterTurn(false)
	}
}

// Cast implements turn.Gate.
func (a *activation) Cast(c turn.Cast, to reflect.Type, size int) error {
	return a.holdCast(output{cast: c, to: to, size: size})
}

func (a *activation) holdCast(o output) error {
	a.visiting.Store(false)
	if a.standIn.giveUp() {
		return errNeedsProcess
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	work := a.work()
	if n := len(a.pending); n >= maxTurnCasts || n > 0 && work.castsSize+o.size > maxTurnSize {
		return fmt.Errorf("place: %s: one turn can hold %d casts or %d MiB until its commit; send the rest from a later turn: %w",
			a.name, maxTurnCasts, maxTurnSize>>20, banyan.ErrMailboxFull)
	}
	a.pending = append(a.pending, o)
	work.castsSize += o.size
	return nil
}

// Flush implements turn.Gate. It releases the casts of the open turn, which can no longer be taken back.
func (a *activation) Flush() error {
	if a.standIn.giveUp() {
		return errNeedsProcess
	}
	if !a.d.saving.gated() {
		return nil
	}
	if err := a.calls.dropRepeatedCasts(); err != nil {
		a.work().refuseTurn(Temporary(err)) // or its commit would send casts that may have left before
		return err
	}
	a.mu.Lock()
	// With Saved the callee may be waiting for a deferred reply of this turn, which needs the state so far committed.
	early := a.d.saving == onChange && len(a.pending) > 0 && !a.frozen && !a.deleting && !a.work().atomic && a.work().refused == nil &&
		len(a.work().changes.Statements) == 0 && !a.machine.isInTransition() &&
		slices.ContainsFunc(a.pending, func(o output) bool { return o.reply != nil && !o.outside })
	a.mu.Unlock()
	changed := false
	if early {
		var err error
		a.machine.beforeTransition(func() { changed, err = a.updateRecord() })
		if err != nil {
			return fmt.Errorf("place: %q: %w", a.name, err)
		}
		a.calls.encodeReplies(nil, true)
	}
	a.mu.Lock()
	var next *store.Record
	var changes store.Changes
	var released []output
	if changed {
		next = a.record
	}
	if early {
		changes = a.work().takeChanges()
	}
	a.called = true
	a.work().castsSize = 0
	a.work().forgetCasts()
	a.pending = slices.DeleteFunc(a.pending, func(o output) bool {
		release := early || o.cast != nil || o.outside && o.turn != a.turn
		if release {
			released = append(released, o)
		}
		return release
	})
	a.commit(next, changes, early, released)
	a.mu.Unlock()
	a.advance()
	if err := a.drain(); err != nil {
		return err
	}
	// The blocking call that follows is an effect, and a former holder must have none.
	if !a.tenure.valid() {
		return ErrStale
	}
	return nil
}

// commit stages next, which may be nil, with changes and with the receipts for outputs, and queues those behind it.
// ofTurn says that this is all that the open turn has done so far. With mu held.
func (a *activation) commit(next *store.Record, changes store.Changes, ofTurn bool, outputs []output) {
	effect, record := ofTurn && hasEffect(next, changes, outputs), cmp.Or(next, a.staged.Record)
	if next != nil && !next.Exists {
		changes.Receipts = append(changes.Receipts, erasedCalls(a.staged.Calls, a.calls.callHorizon())...)
	}
	changes.Items = appendCasts(changes.Items, outputs)
	settleAnchors(&changes, next == nil && !record.Exists)
	if a.calls.hasOpen() {
		added := receipts{entry: a.entry, room: store.MaxCommit - record.Size() - a.entry.Size(changes)}
		var repeats []output
		for i, o := range outputs {
			if o.call != nil {
				outputs[i].hideFailedProbe()
				repeats = append(repeats, a.calls.settle(o.call, effect, &added)...)
			}
		}
		if repeats != nil {
			outputs = slices.Concat(outputs, repeats)
		}
		if ofTurn {
			a.calls.keepUnanswered(effect, &added)
		}
		changes.Receipts = append(changes.Receipts, added.list...)
	}
	if !changes.Empty() { // changes are saved only with a record, even if that is the same
		next = record
	}
	if next != nil && a.phase < flushing { // a killed process may still be running
		a.stage(next, changes)
		a.holdForHandoff(outputs)
		if !ofTurn {
			a.backoffs.skipStage()
		}
	}
	for _, o := range outputs {
		if o.call != nil && o.call.stored {
			o.call.cause.settled = a.staged.seq
		}
		o.seq = a.staged.seq
		a.queue, a.queueSize = append(a.queue, o), a.queueSize+o.size
	}
}

// stage makes r, with changes, the next record to be saved. With mu held.
func (a *activation) stage(r *store.Record, changes store.Changes) {
	if len(changes.Log) > 0 {
		a.reserved = nil
	}
	changes.Log = a.tenure.logbook.Stage(changes.Log, a.key, !r.Exists && (a.staged.Exists || len(changes.Log) > 0))
	changes = a.dropReminderTrails(a.staged.Record, r, changes)
	size := a.entry.Size(changes)
	r = a.backoffs.storeIn(r, store.MaxCommit-size)
	a.staged = sequenced{r, a.staged.seq + 1}
	a.claims.Load().stage()
	b := batch{sequenced: a.staged, Changes: changes, size: size}
	if len(changes.Items) > 0 {
		b.parcels = a.tenure.outbox.Stage(changes.Items, true)
	}
	// Joining the last batch lets one commit cover many turns. A record without changes needs no batch of its own,
	// because advance saves the newest record once the batches are done.
	if n := len(a.batches) - 1; n >= 0 && !a.batches[n].begun && a.batches[n].size+b.size+r.Size() <= store.MaxCommit {
		last := &a.batches[n]
		last.sequenced, last.parcels, last.size = b.sequenced, append(last.parcels, b.parcels...), last.size+b.size
		last.Add(changes)
	} else if !changes.Empty() {
		a.batches = append(a.batches, b)
	}
}

// hasReplied reports whether the open turn has answered its own call.
func (a *activation) hasReplied() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.pending, func(o output) bool { return o.reply != nil && o.turn == a.turn })
}

// rejectTurn drops the casts and timers of the open turn, and turns the replies that it gave into errors.
func (a *activation) rejectTurn(cause error) {
	a.work().takeChanges()
	a.work().takeTimers().settle(false)
	var outcome []byte
	if a.cause.Load() != nil {
		outcome = encodeOutcome(nil, cause)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pending = slices.DeleteFunc(a.pending, func(o output) bool { return o.cast != nil })
	for i, o := range a.pending {
		switch {
		case o.turn == a.turn && o.call != nil && o.call.earlier != nil: // a probe
			a.pending[i].reply = replaced{o.reply, cause}
			if a.work().refused != nil { // and not only by its handler
				o.call.cause.probeFailed.Store(true)
			}
			o.call.outcome = o.call.earlier
		case o.turn == a.turn:
			a.pending[i].reply = (replaced{o.reply, cause})
			if o.call != nil {
				o.call.outcome = outcome
			}
		case !o.outside:
			// This is a deferred reply to an earlier call. It may show state that is being rolled back.
			err := fmt.Errorf("%w: it was given in a turn that rolled back: %s", banyan.ErrReplyLost, guard.ErrorText(cause))
			a.pending[i].reply = (replaced{o.reply, err})
			if o.call != nil {
				o.call.outcome = []byte{outcomeRetry}
			}
		}
	}
}

// commitWatcher waits in the queue like a reply.
type commitWatcher func(error)

func (w commitWatcher) Send()             { w(nil) }
func (w commitWatcher) Replace(err error) { w(err) }
func (w commitWatcher) Fail(reason error) { w(reason) }

type replaced struct {
	turn.Reply
	err error
}

func (r replaced) Send() { r.Replace(r.err) }

// closeTurn stages next, if that is not nil, and queues the turn's output. It reports whether the queue is full.
func (a *activation) closeTurn(next *store.Record, erases bool) (full bool) {
	cause := a.cause.Load()
	if cause != nil {
		a.calls.encodeReplies(next, false)
	}
	work := a.work()
	changes := work.takeChanges()
	a.mu.Lock()
	a.open = false
	if len(changes.Statements) > 0 {
		a.sql = &sqlTurn{turn: a.turn}
	}
	before := a.staged.seq
	a.calls.markContained()
	outputs := a.behindAwaitedPosts(changes.Items, a.pending)
	a.pending = nil
	if len(a.queue) == 0 { // commit then moves each output onto itself, which saves an allocation
		a.queue = outputs[:0]
	}
	a.commit(next, changes, true, outputs)
	if cause != nil && cause.call == nil && a.staged.seq != before {
		cause.settled = a.staged.seq
	}
	if work.afterCommit != nil && a.staged.seq != before {
		a.queue = append(a.queue, output{reply: work.afterCommit, seq: a.staged.seq})
	}
	work.afterCommit = nil
	timers := a.queueTimers(work.takeTimers())
	if erases && a.phase < flushing {
		a.erased = true
	}
	busy, stops := a.staged.seq != before || len(a.queue) > 0, a.phase == stopping
	full = len(a.queue) >= maxHeld || a.queueSize >= maxHeldSize || len(a.batches) > 2
	a.mu.Unlock()
	timers.settle(true)
	if busy {
		a.advance()
	}
	if stops {
		a.stopAfterTurn(false)
	}
	return full
}

// fallBack is called when the state cannot be saved on the way out. It saves the state from before Terminate instead,
// if there is one, and otherwise records the loss. With mu held.
func (a *activation) fallBack(why error) {
	switch x := a.exiting(); {
	case !a.d.saving.lazy() || x.final || a.erased: // whatever was acknowledged has been staged
	case x.checkpoint != nil:
		a.staged = sequenced{x.checkpoint, a.staged.seq + 1}
		x.checkpoint, x.final = nil, true
	case x.lost == nil:
		x.lost = why
	}
}

// advance does whatever is next: start a save, release output, or finish. Any goroutine may call it.
func (a *activation) advance() {
	a.mu.Lock()
	next := batch{sequenced: a.staged}
	save := !a.saving && a.failed == nil && next.seq > a.durable.seq
	if save && len(a.batches) > 0 { // the newest record must not be durable before the changes that led to it
		a.batches[0].begun = true
		next = a.batches[0]
	}
	a.saving = a.saving || save
	var ready []output
	if !a.releasing { // one goroutine sends at a time, which keeps the outputs in order
		ready = a.takeReady()
	}
	finish := a.phase == flushing && !a.saving && !a.releasing
	if finish {
		a.phase = stopped
	}
	a.mu.Unlock()
	if save {
		a.tenure.p.step("before commit", a.name)
		began := a.tenure.p.latency.Start()
		a.entry.SaveWith(*next.Record, next.Changes, func(err error) {
			a.tenure.p.latency.Observe(latency.Labels{Operation: latency.Commit, Name: a.d.name}, began)
			a.committed(next, err)
		})
	}
	switch {
	case slices.ContainsFunc(ready, output.mayBlock):
		go a.release(ready) // this goroutine may commit for the whole node; the activation is not stopped before that returns
	case len(ready) > 0:
		a.release(ready)
	case finish:
		a.finish()
	default:
		a.progress.Tell()
	}
}

// takeReady takes the outputs that no longer wait for a save. The caller must release them. With mu held.
func (a *activation) takeReady() []output {
	n := 0
	// After a failed save, no output will become durable. All are taken, so that release fails them.
	for n < len(a.queue) && (a.queue[n].seq <= a.durable.seq || a.failed != nil) {
		a.queueSize -= a.queue[n].size
		n++
	}
	ready := a.queue[:n:n]
	a.queue = a.queue[n:]
	if len(a.queue) == 0 {
		a.queue = nil
	}
	a.releasing = n > 0
	return ready
}

func (a *activation) release(list []output) {
	a.mu.Lock()
	durable, failed := a.durable.seq, a.failed
	a.mu.Unlock()
	var handoffs handoffRound
	for _, o := range list {
		if o.reply != nil {
			handoffs.awaitWithheld()
		}
		a.stepBeforeSend(o)
		switch {
		case o.seq > durable:
			o.fail(failed)
		case !a.tenure.valid(): // another node may have changed the state, so even a read may be out of date
			o.fail(fmt.Errorf("place: %q: the reply may be stale: %w", a.name, ErrStale))
		case o.reply != nil:
			o.reply.Send()
		case o.stored != nil:
			handoffs.send(a, o)
		default:
			a.sendCast(o)
		}
	}
	handoffs.awaitWithheld()
	a.mu.Lock()
	a.releasing = false
	a.mu.Unlock()
	a.advance()
}

// sendCast may block. After the exit that is bounded, since the next activation waits.
func (a *activation) sendCast(o output) {
	a.mu.Lock()
	late := a.phase >= flushing && time.Since(a.exit.exited) > saveTime+stopTime
	a.mu.Unlock()
	var err error
	if late {
		err = fmt.Errorf("earlier casts blocked after the sender had stopped: %w", banyan.ErrTimeout)
	} else if p := guard.Call(func() { err = o.cast() }); p != nil {
		err = &banyan.PanicError{Value: p.Value, Stack: p.Stack}
	}
	o.stored.endHandoff()
	if err != nil && o.stored == nil {
		logqueue.Of(a.tenure.p.node).Warn("cast of a committed turn was not delivered", "name", a.name, "error", err)
	}
}

// committed receives the result of a save. With SavedEvery and SavedOnMove the record is all that is left of
// acknowledged changes, and Terminate cannot be repeated, so these saves are retried. Otherwise nothing has been
// acknowledged: the process restarts.
func (a *activation) committed(r batch, err error) {
	a.stepAfterCommit(err)
	a.mu.Lock()
	lazy, self := (a.d.saving.lazy() || a.exit.savesTerminate()) && !a.erased && len(r.Statements) == 0, a.self
	rejection, rejected := errors.AsType[*store.RejectedError](err)
	switch {
	case err == nil:
		a.durable, a.saving = r.sequenced, false
		a.exit.saved()
		if r.begun {
			a.dropFirstBatch()
		}
		a.backoffs.committed(r.seq)
	case rejected:
		a.reject(rejection.Err)
	case lazy && a.mayRetry(err):
		a.exiting().failures++
		time.AfterFunc(backoff.Nth(a.exit.failures-1, firstSaveRetry, lastSaveRetry), a.retrySave)
	default:
		a.saving, a.failed = false, fmt.Errorf("place: %q: its state is not saved: %w", a.name, err)
		a.calls.replyRefused()
		if x := a.exiting(); lazy && x.lost == nil {
			x.lost = err
		}
	}
	failed, failures := a.failed, a.exit.failedSaves()
	writer := a.entry
	if err != nil {
		writer = nil
	}
	notifyWatchers := a.watched.changed(a.key, writer, r.Log) // under mu, so before the next commit begins
	a.mu.Unlock()
	notifyWatchers()
	if err == nil {
		a.tenure.logbook.Committed(r.Log)
	}
	if err == nil && len(r.Items) > 0 {
		a.tenure.outbox.Committed(r.Items, r.parcels, nil)
	}
	switch restarts := failed != nil && self != nil && !rejected; {
	case restarts && !a.tenure.valid():
		a.kill() // like all others of a node that has lost its lease, and without a crash report
	case restarts:
		a.interrupt(failed)
	case failures%60 == 1:
		logqueue.Of(a.tenure.p.node).Warn("saving a state failed, retrying", "name", a.name, "attempts", failures, "error", err)
	}
	a.advance()
}

// dropFirstBatch is called with mu held. An idle process keeps no memory for batches.
func (a *activation) dropFirstBatch() {
	a.batches = slices.Delete(a.batches, 0, 1)
	if len(a.batches) == 0 {
		a.batches = nil
	}
}

// mayRetry reports whether another save could succeed in time. With mu held.
func (a *activation) mayRetry(err error) bool {
	for _, final := range []error{ErrStale, db.ErrTooLarge, db.ErrClosed} {
		if errors.Is(err, final) {
			return false
		}
	}
	saveBy := a.exiting().saveBy
	return a.tenure.valid() && (saveBy.IsZero() || time.Now().Before(saveBy))
}

func (a *activation) retrySave() {
	a.mu.Lock()
	a.saving = false
	a.mu.Unlock()
	a.advance()
}

// drain waits, on the process's turn, until all completed turns are durable and their output has left. An exit signal
// ends the wait.
func (a *activation) drain() error {
	for {
		a.mu.Lock()
		failed, idle := a.failed, a.staged.seq == a.durable.seq
		quiet := len(a.queue) == 0 && !a.releasing
		var progress *pace.Latch
		if !quiet || !idle && failed == nil {
			progress = a.progress.Wait()
		}
		a.mu.Unlock()
		if progress == nil {
			return failed
		}
		if err := progress.Wait(context.WithoutCancel(a.self)); err != nil {
			return err
		}
	}
}
