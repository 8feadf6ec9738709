// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// An awake entity has one timer, for its next reminder. Each reminder is a turn of its own.

// firing is a reminder whose handler has been called, and the sequence number that its turn stages.
type firing struct {
	reminder store.Reminder
	seq      uint64
}

// retry is the backoff of a failing reminder. It is stored with the record, if that is in the database. The shard also
// passes it from one activation to the next.
type retry struct {
	at int64 // of the reminder: one that is set again starts afresh
	queue.Failures
	until   int64
	givenUp *queue.Setback // its next turn makes it a dead letter
	// ofBuild means that this build cannot read the reminder. The pause is not stored, since the next may.
	ofBuild bool
}

// ofProcess marks casts that mean nothing to the next activation.
type ofProcess interface{ ofProcess() }

// reminderTick is the cast of the timer. A state machine that postpones a reminder keeps this cast, and runs it again.
type reminderTick[S any] struct{ Number uint64 }

func (reminderTick[S]) ofProcess() {}

func (m reminderTick[S]) Cast(_ S, self *banyan.Self) error {
	if a := activationOf(self); a != nil {
		return a.fireReminder(m.Number)
	}
	return nil
}

func tickAfter[S any](self *banyan.Self, d time.Duration, number uint64) *banyan.Timer {
	return banyan.CastAfter[S](self, d, reminderTick[S]{number})
}

// nextReminder returns the index of the reminder that fires next, and its time. It is -1 if there is none. Of those
// that are due, it is the one with the earliest time of its own.
func nextReminder(list []store.Reminder, retries map[string]retry, now int64) (index int, at int64) {
	index = -1
	for i, r := range list {
		when := r.At
		if b := retries[r.Name]; b.at == r.At {
			when = max(when, b.until)
		}
		if index < 0 || max(when, now) < max(at, now) || max(when, now) == max(at, now) && r.At < list[index].At {
			index, at = i, when
		}
	}
	return index, at
}

func (a *activation) nextReminder(list []store.Reminder) (r store.Reminder, wait time.Duration, ok bool) {
	now := a.clock().Now()
	a.mu.Lock()
	i, at := nextReminder(list, a.retries, now.UnixMicro())
	a.mu.Unlock()
	if i < 0 {
		return r, 0, false
	}
	return list[i], max(time.UnixMicro(at).Sub(now), 0), true
}

// reminderDue reports whether the loaded record has a reminder to fire.
func (a *activation) reminderDue() bool {
	_, wait, ok := a.nextReminder(a.record.Reminders)
	return ok && wait == 0
}

func (a *activation) armReminder() {
	if a.reminderTimer != nil {
		a.reminderTimer.Stop()
		a.reminderTimer = nil
	}
	if _, wait, ok := a.nextReminder(a.firingFor(0)); ok {
		a.ticks++
		a.reminderTimer = a.d.tickAfter(a.self, max(wait, a.reminderPause()), a.ticks)
	}
}

// reminderPause returns how long reminders wait because an operator has paused them, or 0.
func (a *activation) reminderPause() time.Duration {
	return a.tenure.p.office.pauses.delay(placehook.RemindersOf + a.d.name)
}

// firingFor returns the reminders that a tick may fire: the one that was postponed with it, or else those that are not
// postponed.
func (a *activation) firingFor(tick uint64) []store.Reminder {
	if len(a.postponed) == 0 {
		return a.reminders
	}
	maps.DeleteFunc(a.postponed, func(name string, _ uint64) bool { // it has been replaced or canceled
		return !slices.ContainsFunc(a.reminders, func(r store.Reminder) bool { return r.Name == name })
	})
	if i := slices.IndexFunc(a.reminders, func(r store.Reminder) bool { return tick != 0 && a.postponed[r.Name] == tick }); i >= 0 {
		return a.reminders[i : i+1]
	}
	return slices.DeleteFunc(slices.Clone(a.reminders), func(r store.Reminder) bool { return a.postponed[r.Name] != 0 })
}

// Keep implements turn.Gate.
func (a *activation) Keep() {
	a.kept = true
	c := a.cause.Load()
	if c == nil {
		return
	}
	a.reidentifyPostponed(c)
	if c.call == nil { // its next run starts from the first call
		c.failed(errors.New("postponed"))
	}
}

// fireReminder handles the next reminder, if it is due.
func (a *activation) fireReminder(tick uint64) error {
	r, wait, ok := a.nextReminder(a.firingFor(tick))
	if !ok || wait > 0 || a.frozen {
		a.armReminder()
		return nil
	}
	if a.reminderPause() > 0 {
		delete(a.postponed, r.Name) // its tick is used up
		a.armReminder()
		return nil
	}
	name, spec := splitReminder(r)
	handle, err := a.format.decodeReminder(withoutID(r))
	var next time.Time
	var catchesUp bool
	if err == nil && spec != "" {
		next, catchesUp, err = a.nextOccurrence(r, spec)
	}
	id, inherited := reminderCause(r, next)
	var second bool
	var receipts []store.Receipt
	if err == nil {
		second, receipts, err = a.isSecondCopy(id)
		err = RetryAfter(err, time.Second)
	}
	a.mu.Lock()
	history := a.retries[r.Name]
	a.mu.Unlock()
	if history.at != r.At {
		history = retry{}
	}
	if err == nil && history.givenUp == nil {
		var ended func()
		if ended, err = a.noteAttempt(r); err == errKillsNodes {
			history.givenUp = new(setbackOf(err))
		}
		defer ended()
	}
	if second {
		handle, err = func(any, *banyan.Self) error { return nil }, nil //lint:any the state
	} else if history.givenUp != nil {
		handle, err = func(any, *banyan.Self) error { a.bury(r, next, history); return nil }, nil //lint:any the state
		receipts = nil
	}
	a.mu.Lock()
	if a.reminded = true; err != nil {
		a.backOff(r, err, "reminder cannot be read, retrying")
		b := a.retries[r.Name]
		b.ofBuild = b.givenUp == nil && setbackOf(err).After == 0
		a.retries[r.Name] = b
		if !b.ofBuild {
			a.stageRetries()
		}
	} else {
		a.fired = append(a.fired, firing{r, a.staged.seq + 1})
	}
	a.mu.Unlock()
	if err != nil {
		a.advance()
		a.armReminder()
		return nil
	}
	if a.attempt = history.Count + 1; history.Count > 0 {
		a.tenure.p.office.failing.Forget(a.reminderKey(r)) // until it fails again
	}
	if a.causedBy(id, inherited); catchesUp {
		a.cause.Load().catchesUp = r.At
	}
	before := a.reminders
	a.reminders = withoutReminder(before, name) // first: the handler may set or cancel it
	if !next.IsZero() {
		again := r
		again.At = storedTime(next)
		a.reminders = append(slices.Clip(a.reminders), again)
	}
	delete(a.postponed, r.Name)
	fired := a.reminders
	a.kept = false
	if err := handle(a.state, a.self); err != nil {
		return err
	}
	if !a.kept {
		a.changes.Receipts = append(a.changes.Receipts, receipts...)
		return nil
	}
	if !sameReminders(a.reminders, fired) {
		before = append(slices.Clip(withoutReminder(a.reminders, name)), r)
	}
	a.postponeReminder(before, r, tick)
	return nil
}

// postponeReminder keeps r, which is in list, until its tick runs again.
func (a *activation) postponeReminder(list []store.Reminder, r store.Reminder, tick uint64) {
	if a.postponed == nil {
		a.postponed = map[string]uint64{}
	}
	a.reminders, a.postponed[r.Name] = list, tick
	a.mu.Lock()
	a.fired = slices.DeleteFunc(a.fired, func(f firing) bool { return f.reminder.Name == r.Name && f.reminder.At == r.At })
	a.mu.Unlock()
	a.armReminder()
}

// wakeTime returns when a stopped entity must be woken, or 0, and the backoffs to pass on. indexed says that the
// store has exactly that time.
func (a *activation) wakeTime() (at int64, indexed bool, retries map[string]retry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	stored := a.durable.Reminders
	if i, due := nextReminder(stored, a.retries, 0); i >= 0 && due <= a.clock().Now().UnixMicro() &&
		a.purpose == forReminder && a.started && !a.asked && !a.reminded { // it exited before the reminder's turn
		a.fired = append(a.fired, firing{reminder: stored[i]})
	}
	for _, f := range a.fired {
		a.backOff(f.reminder, cmp.Or(a.rejected, RetryAfter(a.failed, time.Second), a.reason, banyan.ErrNormal), "reminder failed, retrying")
	}
	retries = maps.Clone(a.retries)
	maps.DeleteFunc(retries, func(name string, b retry) bool {
		return !slices.ContainsFunc(stored, func(r store.Reminder) bool { return r.Name == name && r.At == b.at })
	})
	if len(retries) == 0 {
		return a.entry.Wake(), a.failed == nil, nil
	}
	for _, r := range []store.Record{a.durable.Record, a.staged.Record} { // after a failed save either may be stored
		_, next := nextReminder(r.Reminders, retries, 0)
		at = store.Earlier(at, store.Earlier(next, r.Expires(a.d.expire)))
	}
	return at, false, retries
}
