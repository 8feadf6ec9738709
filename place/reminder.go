// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/place/internal/recurrence"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Reminder is the stored form of a message scheduled by [Remind]. It is saved with the [State] of its entity. Only
// implementations of [Store] need this type, and they must keep its fields unchanged.
type Reminder struct {
	Name    string // the name, followed by the schedule, if any, and the propagated context values
	At      int64  // the due time, in microseconds since the Unix epoch
	Message string // the registered name of the message type
	Data    []byte // the encoded message
}

func init() { banyan.RegisterType[Reminder]("#{}") }

// ErrNoReminders is returned when a reminder is set by a process other than a [Transactional] or [Saved] entity.
var ErrNoReminders = errors.New("only an entity that is Transactional or Saved can be reminded")

const (
	maxReminders = 1000 // of one entity
	minInterval  = time.Millisecond

	// scheduleMark separates the name of a repeating reminder from its schedule. The schedule is part of the name so
	// that stores and builds that know only the four fields of Reminder keep it.
	scheduleMark = "\x1frepeat "
	// carriedMark precedes the carried values, at the end of the name.
	carriedMark = "\x1fcarried "
	// idMark precedes the id that tells a reminder from an earlier one with the same name and time. It has the form of
	// a last carried value, which older builds keep and ignore.
	idMark   = "&~="
	idLength = 12
)

// Remind schedules a durable message to the calling entity, to be delivered at the time when. The message is
// delivered even if the entity has stopped or all nodes have restarted by then. Its type must be registered with
// [RegisterReminder].
//
// A reminder replaces an earlier one with the same name, and a nil message cancels it. A constructor runs each
// time the entity starts, so a call of Remind in a constructor does not postpone a stored reminder. If the
// entity is not stored yet, the constructor's reminders wait for the first turn that writes.
//
// The reminder commits with the turn that sets it, and its removal commits with the turn that handles it, so it
// takes effect once. An entity's reminders fire in order of time, and a time in the past is due immediately. If
// the handler fails, the reminder is retried like a post, but does not block other reminders. See [MaxAttempts].
//
// An entity can have up to 1,000 reminders. Remind returns [ErrNoReminders] unless the caller is a [Transactional]
// or [Saved] entity. If Remind returns an error, the turn fails, even if the handler ignores the error.
func Remind(self *banyan.Self, name string, when time.Time, message any) error {
	return remind(self, name, "", when, message)
}

// RemindEvery is like [Remind], but repeats the message at a fixed interval of at least one millisecond. The first
// message is due after one interval. Occurrences that were missed during an outage are delivered as a single
// message.
//
// In a constructor, RemindEvery keeps a stored reminder that has the same interval. To cancel the reminder, call
// [Cancel], or Remind with a nil message.
func RemindEvery(self *banyan.Self, name string, interval time.Duration, message any) error {
	if interval < minInterval {
		return failRemind(self, fmt.Errorf("place: remind %q: invalid interval %v: use %v or more", name, interval, minInterval))
	}
	return remind(self, name, recurrence.Every(interval), clockOf(self).Now().Add(interval), message)
}

// RemindCron is like [RemindEvery], but repeats the message on a cron schedule. The schedule has five fields or is
// a descriptor. Times are in UTC, unless the schedule begins with a time zone:
//
//	0 9 * * MON-FRI
//	CRON_TZ=Europe/Berlin 0 9 * * *
//	@daily
//	@every 10s
//
// If both the day of the month and the day of the week are restricted, a day that matches either is due. "L" means
// the last day of the month, "15W" the weekday nearest to the 15th, "FRI#3" the third Friday, and "FRI#L" the last
// Friday.
//
// When clocks move forward, a skipped time is postponed by the length of the jump. When they move back, a repeated
// time is due only once, unless the schedule matches every hour.
//
// If a constructor sets a different schedule, that replaces the stored one. Stopped entities are then started, so
// that their constructors update them too.
func RemindCron(self *banyan.Self, name, schedule string, message any) error {
	first, err := firstOfCron(schedule, clockOf(self).Now())
	if err != nil {
		return failRemind(self, fmt.Errorf("place: remind %q: %w", name, err))
	}
	return remind(self, name, recurrence.Cron(schedule), first, message)
}

// failRemind makes the turn of self fail unless err is nil, and returns err.
func failRemind(self *banyan.Self, err error) error {
	if err != nil {
		refuseTurnOf(self, err)
	}
	return err
}

func firstOfCron(schedule string, now time.Time) (time.Time, error) {
	first, err := recurrence.Next(recurrence.Cron(schedule), now, now)
	if err == nil && first.IsZero() {
		err = errors.New("it never matches")
	}
	if err != nil {
		return first, fmt.Errorf("invalid cron schedule %q: %w (an example is \"0 9 * * MON-FRI\")", schedule, err)
	}
	return first, nil
}

func remind(self *banyan.Self, name, spec string, when time.Time, message any) (err error) {
	defer func() { err = failRemind(self, err) }()
	if carry.Users.Load() == 0 || message == nil {
		return setReminder(self, self, name, spec, when, message)
	}
	return intercept(self, "reminder", titleOf(self), message, func(ctx context.Context) error {
		return setReminder(ctx, self, name, spec, when, message)
	})
}

// titleOf returns kind/key.
func titleOf(self *banyan.Self) string {
	if a := activationOf(self); a != nil {
		return a.d.name + "/" + Key(self)
	}
	return ""
}

func setReminder(ctx context.Context, self *banyan.Self, name, spec string, when time.Time, message any) error {
	fail := func(err error) error { return fmt.Errorf("place: remind %q: %w", name, err) }
	if a := activationOf(self); a == nil || a.key == "" || !a.d.saving.gated() {
		return fail(ErrNoReminders)
	}
	a, err := writingTurn(self)
	if err != nil {
		return fail(err)
	}
	if strings.Contains(name, scheduleMark) || strings.Contains(name, carriedMark) {
		return fail(fmt.Errorf("a name must not contain %q or %q", scheduleMark, carriedMark))
	}
	list := withoutReminder(a.reminders.all(), name)
	if message == nil {
		if a.turn == 1 {
			set := a.reminderSet()
			set.canceled = append(set.canceled, name)
		}
		a.setReminders(list)
		return nil
	}
	if len(list) >= maxReminders {
		return fail(fmt.Errorf("the entity has %d reminders, which is the limit", maxReminders))
	}
	stored, data, err := a.format.encodeReminder(reflect.ValueOf(message), strings.HasPrefix(name, timeoutPrefix))
	if err != nil {
		return fail(err)
	}
	at := storedTime(a.clock().Adjust(when))
	if spec != "" {
		name += scheduleMark + spec
	}
	carried, err := carry.From(ctx)
	if err != nil {
		return fail(err)
	}
	name += carriedMark + string(carried) + idMark + a.work().newReminderID(name, at)
	a.setReminders(append(slices.Clip(list), store.Reminder{Name: name, At: at, Message: stored, Data: data}))
	return nil
}

// storedTime converts any time to microseconds. It rounds up, clamps to about 146,000 years around 1970, and never
// returns 0, which means none.
func storedTime(t time.Time) int64 {
	const limit = 1 << 62
	switch {
	case t.After(time.UnixMicro(limit)):
		return limit
	case t.Before(time.UnixMicro(-limit)):
		return -limit
	}
	at := t.Add(time.Microsecond - 1).UnixMicro()
	if at == 0 {
		return 1
	}
	return at
}

// splitReminder returns the name that the user gave, and the schedule if there is one.
func splitReminder(r store.Reminder) (name, spec string) {
	name, spec, _ = strings.Cut(withoutValues(r.Name), scheduleMark)
	return name, spec
}

func withoutValues(name string) string {
	name, _, _ = strings.Cut(name, carriedMark)
	return name
}

// reminderID returns "" for a reminder that an older build has set.
func reminderID(r store.Reminder) string {
	_, values, _ := strings.Cut(r.Name, carriedMark)
	_, id, _ := strings.Cut(values, idMark)
	return id
}

func withoutID(r store.Reminder) store.Reminder {
	if id := reminderID(r); id != "" {
		r.Name = strings.TrimSuffix(r.Name, idMark+id)
	}
	return r
}

func indexOfReminder(list []store.Reminder, name string) int {
	return slices.IndexFunc(list, func(r store.Reminder) bool {
		n, _ := splitReminder(r)
		return n == name
	})
}

// withoutReminder returns list itself if it has no such reminder.
func withoutReminder(list []store.Reminder, name string) []store.Reminder {
	if i := indexOfReminder(list, name); i >= 0 {
		return slices.Delete(slices.Clone(list), i, i+1)
	}
	return list
}

// mergeReminders applies what a constructor has set and canceled to the stored reminders. It returns stored itself if
// that changes nothing, so that a wake-up does not write.
func mergeReminders(stored, set []store.Reminder, canceled []string, now time.Time) []store.Reminder {
	list := stored
	for _, name := range canceled {
		if indexOfReminder(set, name) < 0 {
			list = withoutReminder(list, name)
		}
	}
	for _, r := range set {
		name, spec := splitReminder(r)
		if i := indexOfReminder(list, name); i >= 0 && keepsTime(list[i], r, now) {
			old := list[i]
			if spec == "" || withoutValues(old.Name) == withoutValues(r.Name) && old.Message == r.Message && bytes.Equal(old.Data, r.Data) {
				continue
			}
			r.At = old.At                                               // the new schedule begins with the stored time
			if id := reminderID(old); id != "" && reminderID(r) != "" { // its turn may have run already
				r.Name = withoutID(r).Name + idMark + id
			}
		}
		list = append(slices.Clip(withoutReminder(list, name)), r)
	}
	return list
}

// keepsTime reports whether a stored reminder keeps its time when a constructor sets it again as r.
func keepsTime(old, r store.Reminder, now time.Time) bool {
	_, was := splitReminder(old)
	_, spec := splitReminder(r)
	// On a clock that is behind, the same schedule gives an occurrence that has fired already.
	sameSchedule := spec == was && recurrence.IsCron(spec)
	return sameSchedule || old.At <= r.At && !replacesTime(old, r, now)
}

// replacesTime reports whether r has another cron schedule than old, which then must not fire. The exception is an old
// one that is overdue, and nearer to a time that the new schedule has missed than to its next.
func replacesTime(old, r store.Reminder, now time.Time) bool {
	_, was := splitReminder(old)
	_, spec := splitReminder(r)
	if spec == was || was == "" || !recurrence.IsCron(spec) {
		return false
	}
	from := time.UnixMicro(old.At - (r.At - old.At))
	missed, err := recurrence.Next(spec, from, from)
	return old.At > now.UnixMicro() || err != nil || missed.After(now)
}

// sameReminders compares lists that are never modified in place.
func sameReminders(a, b []store.Reminder) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
