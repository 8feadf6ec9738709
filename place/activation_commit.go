// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file is the output gate. A turn that changes the record stages it under the next sequence number. One save is
// under way at a time and takes the newest staged record, so it covers all turns that completed meanwhile, unless their
// changes to a Map exceed a commit. The output of a turn, also of one that changed nothing, waits in a queue until the
// number that was staged at its end is durable.

// commitState is guarded by activation.mu.
type commitState struct {
	open   bool   // a turn is open; written only by the process's turns
	turn   uint64 // counts turns, the constructor first; likewise
	called bool   // the open turn has made a blocking call

	staged, durable sequenced     // durable.seq <= staged.seq
	batches         []batch       // the stages after durable that change elements, in order
	saving          bool          // a save is under way, or waits to be retried
	failures        int           // of saves, in a row
	failed          error         // a save has failed for good: nothing more is saved or released
	checkpoint      *store.Record // terminating: the state before Terminate, if that is not saved yet
	final           bool          // no further record will be staged
	erased          bool          // the key was deleted
	lastTurn        bool          // Terminate has begun, and what it changes is to be saved

	abandoned     error // why a turn was cut short
	abandonedTurn uint64

	pending     []output // of the open turn
	pendingSize int
	queue       []output // of completed turns, in order
	queueSize   int
	releasing   bool // a goroutine sends outputs that it took from queue
	progress    news // that drain should look again

	fired    []firing // reminders whose turn is not durable yet
	retries  map[string]retry
	reminded bool // a reminder has had its turn
}

type sequenced struct {
	store.Record
	seq uint64
}

// batch is the changes to elements of as many turns as fit into one save, and the record after the last of them.
type batch struct {
	sequenced
	elements []store.Element
	size     int
	begun    bool // it is being saved, or has failed and is to be retried
}

// output is a held reply or cast.
type output struct {
	reply turn.Reply
	cast  turn.Cast
	size  int
	seq   uint64 // in queue: it leaves when this is durable
	// turn is the turn that handled the call of a reply; outside says that another goroutine gave the reply.
	turn    uint64
	outside bool
}

func (o output) fail(reason error) {
	if o.reply != nil {
		o.reply.Fail(reason)
	}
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
func (a *activation) HoldsReplies() bool { return a.d.saving.gated() || a.deleting }

// HoldsCasts implements turn.Gate.
func (a *activation) HoldsCasts() bool { return a.d.saving == transactional }

// Reply implements turn.Gate. A reply from another goroutine may have been prompted by the open turn, and so waits for
// it, unless that turn is in a blocking call: the callee may be waiting for this reply.
func (a *activation) Reply(r turn.Reply, handled uint64, own bool) {
	o := output{reply: r, turn: handled, outside: !own}
	if !a.d.saving.gated() && (!own || !a.deleting) {
		r.Send()
		a.stopAfterTurn(false)
		return
	}
	a.mu.Lock()
	// A turn that was cut short may have prompted any reply from another goroutine.
	if a.phase >= flushing || a.abandoned != nil && (!own || handled == a.abandonedTurn) {
		reason := cmp.Or(a.reason, a.abandoned)
		a.mu.Unlock()
		r.Fail(reason)
		return
	}
	held := a.open && (own || handled == a.turn || !a.called)
	if held {
		a.pending = append(a.pending, o)
	} else {
		a.enqueue(o)
	}
	a.mu.Unlock()
	if !held {
		a.advance()
		a.stopAfterTurn(false)
	}
}

// Cast implements turn.Gate.
func (a *activation) Cast(c turn.Cast, size int) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.pending); n >= maxTurnCasts || n > 0 && a.pendingSize+size > maxTurnSize {
		return fmt.Errorf("place: %s: one turn can hold %d casts or %d MiB until its commit; send the rest from a later turn: %w",
			a.name, maxTurnCasts, maxTurnSize>>20, banyan.ErrMailboxFull)
	}
	a.pending, a.pendingSize = append(a.pending, output{cast: c, size: size}), a.pendingSize+size
	return nil
}

// Flush implements turn.Gate. It releases the casts of the open turn, which can no longer be taken back.
func (a *activation) Flush() error {
	if !a.d.saving.gated() {
		return nil
	}
	a.mu.Lock()
	// With Saved the callee may be waiting for a deferred reply of this turn, which needs the state so far committed.
	early := a.d.saving == onChange && len(a.pending) > 0 && !a.frozen && !a.deleting &&
		slices.ContainsFunc(a.pending, func(o output) bool { return !o.outside })
	a.mu.Unlock()
	changed := false
	if early {
		var err error
		if changed, err = a.updateRecord(); err != nil {
			return fmt.Errorf("place: %q: %w", a.name, err)
		}
	}
	a.mu.Lock()
	if changed && a.phase < flushing {
		a.stage(a.record)
	}
	a.called, a.pendingSize = true, 0
	a.pending = slices.DeleteFunc(a.pending, func(o output) bool {
		release := early || o.cast != nil || o.outside && o.turn != a.turn
		if release {
			a.enqueue(o)
		}
		return release
	})
	a.mu.Unlock()
	a.advance()
	if err := a.drain(); err != nil {
		return err
	}
	if !a.tenure.valid() {
		return ErrStale
	}
	return nil
}

// stage makes r, with the changes to its tables, the next record to be saved. With mu held.
func (a *activation) stage(r store.Record) {
	a.staged = sequenced{r, a.staged.seq + 1}
	b := batch{sequenced: a.staged, elements: a.elements}
	for _, e := range a.elements {
		b.size += a.entry.ElementSize(e)
	}
	a.elements = nil
	if n := len(a.batches) - 1; n >= 0 && !a.batches[n].begun && a.batches[n].size+b.size+len(r.Data) <= a.target().Limit {
		last := &a.batches[n]
		last.sequenced, last.elements, last.size = b.sequenced, append(last.elements, b.elements...), last.size+b.size
	} else if len(b.elements) > 0 {
		a.batches = append(a.batches, b)
	}
}

// hasReplied reports whether the open turn has answered its own call.
func (a *activation) hasReplied() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.pending, func(o output) bool { return o.reply != nil && o.turn == a.turn })
}

// enqueue puts an output behind everything that is staged. With mu held.
func (a *activation) enqueue(o output) {
	o.seq = a.staged.seq
	a.queue, a.queueSize = append(a.queue, o), a.queueSize+o.size
}

// rejectTurn drops the casts of the open turn, and turns the replies that it gave into errors.
func (a *activation) rejectTurn(cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pending = slices.DeleteFunc(a.pending, func(o output) bool { return o.cast != nil })
	for i, o := range a.pending {
		switch {
		case o.turn == a.turn:
			a.pending[i].reply = replaced{o.reply, cause}
		case !o.outside:
			err := fmt.Errorf("%w: it was given in a turn that rolled back: %s", banyan.ErrReplyLost, guard.ErrorText(cause))
			a.pending[i].reply = replaced{o.reply, err}
		}
	}
}

type replaced struct {
	turn.Reply
	err error
}

func (r replaced) Send() { r.Replace(r.err) }

// closeTurn stages next, if that is not nil, and queues the turn's output. It reports whether the queue is full.
func (a *activation) closeTurn(next *store.Record, erases bool) (full bool) {
	a.mu.Lock()
	a.open = false
	live := a.phase < flushing // a killed process may still be running
	if next != nil && live {
		a.stage(*next)
	}
	if erases && live {
		a.erased = true
	}
	for _, o := range a.pending {
		a.enqueue(o)
	}
	clear(a.pending)
	a.pending, a.pendingSize = a.pending[:0], 0
	if cap(a.pending) > maxHeld {
		a.pending = nil
	}
	busy, stops := next != nil || len(a.queue) > 0, a.phase == stopping
	full = len(a.queue) >= maxHeld || a.queueSize >= maxHeldSize || len(a.batches) > 2
	a.mu.Unlock()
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
	switch {
	case !a.d.saving.lazy() || a.final || a.erased: // whatever was acknowledged has been staged
	case a.checkpoint != nil:
		a.staged, a.checkpoint, a.final = sequenced{*a.checkpoint, a.staged.seq + 1}, nil, true
	case a.lost == nil:
		a.lost = why
	}
}

// advance does whatever is next: start a save, release output, or finish. Any goroutine may call it.
func (a *activation) advance() {
	a.mu.Lock()
	next := batch{sequenced: a.staged}
	save := !a.saving && a.failed == nil && next.seq > a.durable.seq
	if save && len(a.batches) > 0 {
		a.batches[0].begun = true
		next = a.batches[0]
	}
	a.saving = a.saving || save
	var ready []output
	if !a.releasing {
		ready = a.takeReady()
	}
	finish := a.phase == flushing && !a.saving && !a.releasing
	if finish {
		a.phase = stopped
	}
	a.mu.Unlock()
	if save {
		a.entry.Save(next.Record, func(err error) { a.committed(next, err) }, next.elements...)
	}
	switch {
	case slices.ContainsFunc(ready, func(o output) bool { return o.cast != nil }):
		go a.release(ready) // a cast may block; the activation is not stopped before this returns
	case len(ready) > 0:
		a.release(ready)
	case finish:
		a.finish()
	default:
		a.progress.tell()
	}
}

// takeReady takes the outputs that no longer wait for a save. The caller must release them. With mu held.
func (a *activation) takeReady() []output {
	n := 0
	for n < len(a.queue) && (a.queue[n].seq <= a.durable.seq || a.failed != nil) {
		a.queueSize -= a.queue[n].size
		n++
	}
	ready := a.queue[:n:n]
	if a.queue = a.queue[n:]; len(a.queue) == 0 {
		a.queue = nil
	}
	a.releasing = n > 0
	return ready
}

func (a *activation) release(list []output) {
	a.mu.Lock()
	durable, failed := a.durable.seq, a.failed
	a.mu.Unlock()
	for _, o := range list {
		switch {
		case o.seq > durable:
			o.fail(failed)
		case !a.tenure.valid(): // another node may have changed the state, so even a read may be out of date
			o.fail(fmt.Errorf("place: %q: its answer may be old: %w", a.name, ErrStale))
		case o.reply != nil:
			o.reply.Send()
		default:
			a.sendCast(o.cast)
		}
	}
	a.mu.Lock()
	a.releasing = false
	a.mu.Unlock()
	a.advance()
}

// sendCast may block. After the exit that is bounded, since the next activation waits.
func (a *activation) sendCast(c turn.Cast) {
	a.mu.Lock()
	late := a.phase >= flushing && time.Since(a.exited) > saveTime+stopTime
	a.mu.Unlock()
	var err error
	if late {
		err = fmt.Errorf("earlier casts blocked after the sender had stopped: %w", banyan.ErrTimeout)
	} else if p := guard.Call(func() { err = c() }); p != nil {
		err = &banyan.PanicError{Value: p.Value, Stack: p.Stack}
	}
	if err != nil {
		a.tenure.p.node.Logger().Warn("cast of a committed turn was not delivered", "name", a.name, "error", err)
	}
}

// committed receives the result of a save. With SavedEvery and SavedOnMove the record is all that is left of
// acknowledged changes, and Terminate cannot be repeated, so these saves are retried. Otherwise nothing has been
// acknowledged: the process restarts.
func (a *activation) committed(r batch, err error) {
	a.mu.Lock()
	lazy, self := (a.d.saving.lazy() || a.lastTurn) && !a.erased, a.self
	switch {
	case err == nil:
		a.durable, a.saving, a.failures = r.sequenced, false, 0
		if r.begun {
			a.batches = slices.Delete(a.batches, 0, 1)
		}
		a.fired = slices.DeleteFunc(a.fired, func(f firing) bool { return f.seq <= r.seq })
	case lazy && a.mayRetry(err):
		a.failures++
		time.AfterFunc(backoff(a.failures, firstSaveRetry, lastSaveRetry), a.retrySave)
	default:
		a.saving, a.failed = false, fmt.Errorf("place: %q: its state is not saved: %w", a.name, err)
		if lazy && a.lost == nil {
			a.lost = err
		}
	}
	failed, failures := a.failed, a.failures
	a.mu.Unlock()
	if failed != nil && self != nil {
		a.interrupt(failed)
	} else if failures%60 == 1 {
		a.tenure.p.node.Logger().Warn("saving a state failed, retrying", "name", a.name, "attempts", failures, "error", err)
	}
	a.advance()
}

// mayRetry reports whether another save could succeed in time. With mu held.
func (a *activation) mayRetry(err error) bool {
	for _, final := range []error{ErrStale, db.ErrTooLarge, db.ErrClosed} {
		if errors.Is(err, final) {
			return false
		}
	}
	return a.tenure.valid() && (a.saveBy.IsZero() || time.Now().Before(a.saveBy))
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
		var progress *banyan.Latch
		if !quiet || !idle && failed == nil {
			progress = a.progress.wait()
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
