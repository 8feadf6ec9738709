// SPDX-License-Identifier: Apache-2.0

package place

import (
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// An awake entity has one timer, for its next reminder. Each reminder is a turn of its own.

// reminderSet has the reminders of an awake entity, and their timer. It belongs to the entity's turns.
type reminderSet struct {
	a *activation
	// list is as of the open turn. Records share it, so it is never modified in place.
	list     []store.Reminder
	loaded   []store.Reminder // those that were stored at the start
	canceled []string         // the names that the constructor has canceled

	timer     *banyan.Timer
	ticks     uint64            // the number of the latest reminderTick
	postponed map[string]uint64 // the ticks of postponed reminders, by their stored names
	kept      bool              // a state machine has postponed the message of the open turn
}

// reminderSet returns a.reminders, which it allocates if necessary.
func (a *activation) reminderSet() *reminderSet {
	if a.reminders == nil {
		a.reminders = &reminderSet{a: a}
	}
	return a.reminders
}

// setReminders replaces the list of the open turn.
func (a *activation) setReminders(list []store.Reminder) {
	if len(list) > 0 || a.reminders != nil {
		a.reminderSet().list = list
	}
}

// all returns the list of the open turn. s may be nil.
func (s *reminderSet) all() []store.Reminder {
	if s == nil {
		return nil
	}
	return s.list
}

// restore merges the stored reminders with those of the constructor.
func (s *reminderSet) restore(stored []store.Reminder) {
	s.loaded = stored
	s.reportChangedSchedules()
	s.list = mergeReminders(stored, s.list, s.canceled, s.a.clock().Now())
	s.canceled = nil
}

// ofProcess marks casts that mean nothing to the next activation.
type ofProcess interface{ ofProcess() }

// reminderTick is the cast of the timer. A state machine that postpones a reminder keeps this cast, and runs it again.
type reminderTick[S any] struct {
	Number  uint64
	Message string // of the reminder that was next when the timer was set
}

func (reminderTick[S]) ofProcess() {}

func (reminderTick[S]) MessageLabel() string { return "reminder" }

func (m reminderTick[S]) WrappedName() string { return m.Message }

func (m reminderTick[S]) Cast(_ S, self *banyan.Self) error {
	if a := activationOf(self); a != nil {
		return a.reminderSet().fire(m.Number)
	}
	return nil
}

func tickAfter[S any](self *banyan.Self, d time.Duration, number uint64, message string) *banyan.Timer {
	return banyan.CastAfter[S](self, d, reminderTick[S]{number, message})
}

// nextReminder returns the index of the reminder that fires next, and its time. It is -1 if there is none. Of those
// that are due, it is the one with the earliest time of its own.
func nextReminder(list []store.Reminder, retries map[string]reminderRetry, now int64) (index int, at int64) {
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
	i, at := nextReminder(list, a.backoffs.all(), now.UnixMicro())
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

// arm sets the timer for the next reminder.
func (s *reminderSet) arm() {
	a := s.a
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
	if r, wait, ok := a.nextReminder(s.firingFor(0)); ok && a.opening == nil {
		s.ticks++
		s.timer = a.d.tickAfter(a.self, max(wait, s.pause()), s.ticks, r.Message)
	}
}

// pause returns how long reminders wait because an operator has paused them, or 0.
func (s *reminderSet) pause() time.Duration {
	a := s.a
	return a.tenure.p.office.pauses.delay(placehook.RemindersOf + a.d.name)
}

// firingFor returns the reminders that a tick may fire: the one that was postponed with it, or else those that are not
// postponed.
func (s *reminderSet) firingFor(tick uint64) []store.Reminder {
	if len(s.postponed) == 0 {
		return s.list
	}
	maps.DeleteFunc(s.postponed, func(name string, _ uint64) bool { // it has been replaced or canceled
		return !slices.ContainsFunc(s.list, func(r store.Reminder) bool { return r.Name == name })
	})
	if i := slices.IndexFunc(s.list, func(r store.Reminder) bool { return tick != 0 && s.postponed[r.Name] == tick }); i >= 0 {
		return s.list[i : i+1]
	}
	return slices.DeleteFunc(slices.Clone(s.list), func(r store.Reminder) bool { return s.postponed[r.Name] != 0 })
}

// fire handles the next reminder, if it is due.
func (s *reminderSet) fire(tick uint64) error {
	a := s.a
	r, wait, ok := a.nextReminder(s.firingFor(tick))
	if !ok || a.frozen {
		s.arm()
		return nil
	}
	delete(s.postponed, r.Name) // its tick is used up, also if it cannot run now
	if wait > 0 || s.pause() > 0 {
		s.arm()
		return nil
	}
	a.mu.Lock()
	history := a.backoffs.of(r)
	a.mu.Unlock()
	var handle func(any, *banyan.Self) error
	var err error
	if history.givenUp == nil {
		switch proceed, failed := s.noteAttempt(r); {
		case failed != nil:
			err = retryAfter(failed, time.Second)
		case !proceed:
			s.arm()
			return nil
		default:
			handle, err = a.format.decodeReminder(withoutID(r))
		}
	}
	name, spec := splitReminder(r)
	var next time.Time
	var catchesUp bool
	if err == nil && spec != "" {
		next, catchesUp, err = s.nextOccurrence(r, spec)
	}
	id, inherited := reminderCause(r, next)
	var second bool
	var receipts []store.Receipt
	if err == nil {
		second, receipts, err = a.calls.isSecondCopy(id)
		err = retryAfter(err, time.Second)
	}
	if second {
		handle, err = func(any, *banyan.Self) error { return nil }, nil
	} else if history.givenUp != nil {
		handle, err = func(any, *banyan.Self) error { s.bury(r, next, history); return nil }, nil
		receipts = nil
	}
	a.mu.Lock()
	a.reminderBackoffs().begin(r, err)
	a.mu.Unlock()
	if err != nil {
		a.advance()
		s.arm()
		return nil
	}
	a.work().attempt = history.Failures + 1
	if history.Failures > 0 {
		a.tenure.p.office.failing.Forget(a.reminderKey(r)) // until it fails again
	}
	a.work().causedBy(id, inherited)
	a.cause.Load().unfinished = history.givenUp != nil && !second // its dead letter needs its trail
	a.cause.Load().occurrence = r.At
	a.cause.Load().catchesUp = catchesUp
	before := s.list
	s.list = withoutReminder(before, name) // first: the handler may set or cancel it
	if !next.IsZero() {
		again := r
		again.At = storedTime(next)
		s.list = append(slices.Clip(s.list), again)
	}
	fired := s.list
	s.kept = false
	if !second && history.givenUp == nil {
		err = a.machine.beginStep()
	}
	if err == nil {
		err = handle(a.state, a.self)
	}
	if err == nil && s.kept { // before the transition, whose timeouts must not replace it
		if !sameReminders(s.list, fired) {
			before = append(slices.Clip(withoutReminder(s.list, name)), r)
		}
		s.keep(before, r, tick)
	}
	if err == nil {
		err = a.machine.endStep(nil)
	}
	switch {
	case err != nil:
		delete(s.postponed, markedAsFired(r).Name)
		return s.failed(r, failure.Usable(err))
	case s.kept:
		s.endAttempt(r)
	default:
		a.work().addReceipts(receipts...)
	}
	return nil
}

// failed returns the reason with which the process exits after the error of a reminder. One that only has to wait is
// rolled back like a post, unless a Behaviour runs it in the turn of another message.
func (s *reminderSet) failed(r store.Reminder, err error) error {
	a := s.a
	if a.machine == nil && a.work().written || !setbackOf(err).Blocked {
		return err
	}
	a.mu.Lock()
	before := a.backoffs.of(r).until
	a.backoffs.failOpen(err)
	waits := a.backoffs.of(r).until != before
	a.mu.Unlock()
	if !waits {
		return err
	}
	a.work().atomic = true
	err = a.End(turn.Outcome{Err: err})
	a.advance()
	s.arm()
	return err
}

// keep postpones r, which is in list, until its tick runs again.
func (s *reminderSet) keep(list []store.Reminder, r store.Reminder, tick uint64) {
	if s.postponed == nil {
		s.postponed = map[string]uint64{}
	}
	kept := markedAsFired(r)
	if kept.Name != r.Name {
		list = slices.Clone(list)
		list[slices.IndexFunc(list, func(old store.Reminder) bool { return old.Name == r.Name })] = kept
	}
	s.list, s.postponed[kept.Name] = list, tick
}

// endAttempt ends the attempt at a reminder that is postponed.
func (s *reminderSet) endAttempt(r store.Reminder) {
	a := s.a
	a.mu.Lock()
	a.backoffs.postponed(r)
	a.mu.Unlock()
	a.advance()
	s.arm()
}
