// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// turnState belongs to the goroutine that loads, and then to the process's turns.
type turnState struct {
	state savedState
	// record is the result of the last completed turn. Its Data is valid also if it does not exist in the store.
	record store.Record
	// dirty says that record differs from the store although no turn has changed it: the constructor's state.
	dirty bool
	// frozen says that nothing more is saved: a turn was cut short, or the key was deleted.
	frozen bool
	// outlived says that record had expired when Terminate began, whose changes must not renew it.
	outlived bool

	// Of the open turn.
	message   string // its type
	readOnly  bool
	deleting  bool
	saveNow   bool             // save although the mode is onTime or onMove
	undo      *undo            // nil unless the turn can be rolled back
	before    *snapshot        // of a read-only turn on a strict node
	reminders []store.Reminder // never modified in place
	canceled  []string         // names of the reminders that the constructor canceled

	saveTimer     *time.Timer // onTime: a save is scheduled
	reminderTimer *banyan.Timer
}

// load reads the record, and deletes it if it has expired.
func (a *activation) load(ctx context.Context) error {
	if a.d.saving == unsaved {
		return nil
	}
	entry, r, err := a.tenure.store.Load(ctx, a.key)
	if err != nil {
		return fmt.Errorf("place: %s: load state: %w", a.name, err)
	}
	gone := a.purpose == forDelete || a.expired(r)
	a.mu.Lock()
	a.entry, a.durable.Record, a.staged.Record = entry, r, r
	if a.erased = gone; gone {
		a.left = withoutTimers(a.left)
	}
	a.mu.Unlock()
	if gone && r.Exists {
		return a.erase()
	}
	a.record = r
	return entry.Reindex(ctx, r, a.purpose == forReminder && !a.reminderDue())
}

func (a *activation) expired(r store.Record) bool {
	at := r.Expires(a.d.expire)
	return a.kind != nil && at != 0 && at <= time.Now().UnixMicro()
}

// erase deletes the record while there is no process.
func (a *activation) erase() error {
	result := make(chan error, 1)
	a.entry.Save(store.Record{}, func(err error) { result <- err })
	if err := <-result; err != nil {
		return fmt.Errorf("place: %s: delete state: %w", a.name, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.durable.Record, a.staged.Record, a.erased = store.Record{}, store.Record{}, false
	return nil
}

// restore applies the loaded record to the constructor's state.
func (a *activation) restore(state any) error { //lint:any the user's state
	a.state.value = state
	if a.d.saving == unsaved {
		return nil
	}
	fail := func(err error) error { return fmt.Errorf("place: %q: %w", a.name, err) }
	if err := a.state.check(); err != nil {
		return fail(err)
	}
	stored := a.record
	if a.purpose == forPrune {
		pristine, _ := a.state.matches(snapshot{stored.Version, stored.Data})
		if !stored.Exists || pristine && len(stored.Reminders) == 0 {
			a.frozen, a.reminders, a.deleting = true, nil, stored.Exists
			return nil
		}
	}
	if stored.Exists {
		if err := a.state.restore(snapshot{stored.Version, stored.Data}); err != nil {
			return fail(fmt.Errorf("the state that was saved cannot be read, and stays as it is "+
				"(if its type has changed, a Restore with place.ReadFields converts it): %w", err))
		}
	}
	now, err := a.state.snapshot() // a state that cannot be saved must fail before a message changes it
	if err != nil {
		return fail(err)
	}
	switch {
	case a.d.saving == transactional:
	case stored.Exists:
		a.dirty = !a.state.same(now, snapshot{stored.Version, stored.Data})
	default:
		a.dirty = !a.state.empty(now)
	}
	a.record.Version, a.record.Data = now.version, now.data
	a.reminders = mergeReminders(stored.Reminders, a.reminders, a.canceled)
	a.readOnly = true // the constructor's turn ends without a second snapshot
	a.armReminder()
	return nil
}

// Begin implements turn.Gate.
func (a *activation) Begin(m turn.Message) bool {
	a.mu.Lock()
	wasOpen := a.open
	refused := m.NewCall && a.phase != running
	if !wasOpen && !refused {
		a.open, a.called = true, false
		a.turn++
	}
	last := false
	if m.NewCall && !refused && a.calls > 0 {
		a.calls--
		last = a.calls == 0
	}
	a.mu.Unlock()
	if last {
		a.stop(time.Now().Add(saveTime))
	}
	writes := !m.ReadOnly && !m.Continues
	if refused || a.d.saving == unsaved || wasOpen && !(a.readOnly && writes) {
		return !refused
	}
	a.checkReadOnly()
	if !m.Continues {
		a.readOnly, a.message = m.ReadOnly, m.Type
	}
	switch {
	case !a.readOnly && a.d.saving == transactional:
		a.undo = a.state.prepareUndo()
	case a.readOnly && a.tenure.p.strict != nil:
		if before, err := a.state.snapshot(); err == nil {
			a.before = &before
		}
	}
	return true
}

// Current implements turn.Gate.
func (a *activation) Current() uint64 { return a.turn }

// End implements turn.Gate.
func (a *activation) End(o turn.Outcome) (err error) {
	if !a.open {
		return nil
	}
	a.checkReadOnly()
	switch {
	case o.Crash != nil:
		a.abandon(o.Crash)
	case o.Err != nil && a.d.saving == transactional:
		err = a.rollBack(o.Err)
	default:
		if err = a.complete(); err != nil {
			a.abandon(err)
		}
	}
	a.undo, a.deleting, a.saveNow = nil, false, false
	return err
}

func (a *activation) checkReadOnly() {
	if before := a.before; before != nil {
		a.before = nil
		if same, err := a.state.matches(*before); err == nil && !same {
			a.tenure.p.strict(fmt.Errorf("place: %s: message %s changed the state although its ReadOnly method returns true; "+
				"remove the method, or do not write to %T in its handler", a.name, a.message, a.state.value))
		}
	}
}

// complete stages what the open turn has changed.
func (a *activation) complete() error {
	var next *store.Record
	switch lazy := a.d.saving.lazy(); {
	case a.deleting:
		a.frozen, next = true, &store.Record{}
	case a.frozen && a.d.saving == transactional && !a.readOnly && !a.erased:
		// The casts of a Terminate must not leave without the changes that go with them.
		if same, _ := a.state.matches(snapshot{a.record.Version, a.record.Data}); !same {
			a.rejectTurn(errors.New("the changes of Terminate are not saved after a crash"))
		}
	case a.d.saving == unsaved || a.frozen:
	case lazy && !a.saveNow:
		if a.d.saving == onTime && a.saveTimer == nil && (!a.readOnly || a.dirty) {
			a.saveTimer = time.AfterFunc(a.d.saveEvery, func() {
				hooks.Do(a.self, func() { a.saveTimer, a.saveNow = nil, true })
			})
		}
	default:
		changed, err := a.updateRecord()
		if err != nil {
			return fmt.Errorf("place: %q: %w", a.name, err)
		}
		if changed {
			next = &a.record
		}
	}
	if a.d.saving == unsaved {
		next = nil
	}
	full := a.closeTurn(next, a.deleting)
	if a.deleting {
		a.stop(time.Time{})
		a.stopAfterTurn(true)
	}
	if full || next != nil && a.d.saving == onChange {
		_ = a.drain() // a failure has interrupted the process already
	}
	return nil
}

// updateRecord brings a.record up to date with the state and the reminders.
func (a *activation) updateRecord() (changed bool, err error) {
	r := &a.record
	changed = a.dirty && a.turn > 1
	if !a.readOnly {
		now, err := a.state.snapshot()
		if err != nil {
			return false, err
		}
		if !a.state.same(now, snapshot{r.Version, r.Data}) {
			r.Version, r.Data, changed = now.version, now.data, true
		}
	}
	reminded := !sameReminders(a.reminders, r.Reminders)
	if changed && !a.outlived || reminded && r.Changed == 0 {
		r.Changed = time.Now().UnixMicro()
	}
	if reminded {
		r.Reminders = a.reminders
		a.armReminder()
	}
	if changed = changed || reminded; changed {
		r.Exists, a.dirty = true, false
	}
	return changed, nil
}

// rollBack undoes a turn whose handler returned cause. If the state cannot be set back, the process restarts.
func (a *activation) rollBack(cause error) error {
	a.reminders = a.record.Reminders
	undone := a.readOnly || a.state.rollBack(a.undo, snapshot{a.record.Version, a.record.Data})
	a.rejectTurn(cause)
	if a.closeTurn(nil, false) {
		_ = a.drain() // as in complete
	}
	if !undone {
		a.frozen = true
		return banyan.Shutdown(errRestart)
	}
	return nil
}

// abandon discards a turn that did not complete. The process is about to exit.
func (a *activation) abandon(reason error) {
	if a.undo != nil { // Terminate must not see, or pass on, half of a turn
		a.state.rollBack(a.undo, snapshot{a.record.Version, a.record.Data})
	}
	a.mu.Lock()
	if _, panicked := errors.AsType[*banyan.PanicError](reason); a.asked && !a.frozen && a.phase < flushing &&
		(!banyan.Abnormal(reason) || a.saveNow && !panicked) {
		a.fallBack(fmt.Errorf("its last turn did not complete: %w", reason))
	}
	dropped := a.pending
	a.pending, a.open = nil, false
	if a.abandoned == nil {
		a.abandoned, a.abandonedTurn = reason, a.turn
	}
	a.mu.Unlock()
	a.frozen = true
	for _, o := range dropped {
		o.fail(reason)
	}
}

// Terminating implements turn.Gate. After a graceful stop, Terminate is a last turn, except with Saved.
func (a *activation) Terminating(reason error) {
	if a.open { // the handler panicked
		_ = a.End(turn.Outcome{Crash: reason})
	}
	a.frozen = a.frozen || banyan.Abnormal(reason) || a.d.saving == onChange
	_, hasTerminate := a.state.value.(banyan.Terminator)
	var checkpoint *store.Record
	if hasTerminate && !a.frozen && a.d.saving.lazy() {
		a.readOnly = false
		if changed, err := a.updateRecord(); changed && err == nil {
			checkpoint, a.dirty = new(a.record), true
		}
	}
	a.outlived = hasTerminate && a.expired(a.record)
	a.mu.Lock()
	a.lastTurn = hasTerminate && !a.frozen
	if a.phase < terminating {
		a.phase, a.checkpoint = terminating, checkpoint
		if a.after(0, nil); a.asked || a.key != "" {
			a.after(a.d.shutdown, a.overdue)
		}
	}
	a.mu.Unlock()
	a.Begin(turn.Message{ReadOnly: !hasTerminate && !a.d.saving.lazy()})
	a.before = nil
}

// Terminated implements turn.Gate. The process stays until its output has left, so that casts to it still find a
// mailbox and its replies precede its exit.
func (a *activation) Terminated(reason error) {
	a.saveNow = true
	var o turn.Outcome
	if !a.frozen && banyan.Abnormal(reason) { // Terminate panicked
		o.Crash = reason
	}
	err := errors.Join(o.Crash, a.End(o))
	a.mu.Lock()
	if err != nil && a.phase < flushing {
		a.fallBack(err)
	}
	a.checkpoint, a.final = nil, true
	a.mu.Unlock()
	a.advance()
	if a.saveTimer != nil {
		a.saveTimer.Stop()
	}
	if !a.d.saving.lazy() || a.erased {
		_ = a.drain() // the outputs have been failed
	}
}
