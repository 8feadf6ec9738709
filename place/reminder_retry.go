// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A reminder is stored with its entity, and not in the outbox. When it fails, the rules of posts apply: see retry.go.

// reminderBackoffs follows the attempts at the reminders of an activation. It is guarded by activation.mu. The methods
// that add nothing may be called on nil.
type reminderBackoffs struct {
	a        *activation
	fired    []firing         // whose turn is not durable yet, in order
	retries  map[string]retry // by the stored names
	reminded bool             // a reminder has had its turn
}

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

// reminderBackoffs returns a.backoffs, which it allocates if necessary. With mu held.
func (a *activation) reminderBackoffs() *reminderBackoffs {
	if a.backoffs == nil {
		a.backoffs = &reminderBackoffs{a: a}
	}
	return a.backoffs
}

func (rb *reminderBackoffs) all() map[string]retry {
	if rb == nil {
		return nil
	}
	return rb.retries
}

// begin notes that the open turn handles a reminder, or, with an error, that it cannot.
func (rb *reminderBackoffs) begin(r store.Reminder, err error) {
	rb.reminded = true
	if err == nil {
		rb.fired = append(rb.fired, firing{r, rb.a.staged.seq + 1})
		return
	}
	rb.backOff(r, err, "reminder cannot be read, retrying")
	b := rb.retries[r.Name]
	b.ofBuild = b.givenUp == nil && setbackOf(err).After == 0
	rb.retries[r.Name] = b
	if !b.ofBuild {
		rb.stage()
	}
}

// postponed takes begin back.
func (rb *reminderBackoffs) postponed(r store.Reminder) {
	rb.fired = slices.DeleteFunc(rb.fired, func(f firing) bool { return f.reminder.Name == r.Name && f.reminder.At == r.At })
}

// skipStage is called when a record has been staged apart from the open turn, which will therefore get the next number.
func (rb *reminderBackoffs) skipStage() {
	if rb == nil {
		return
	}
	if n := len(rb.fired) - 1; n >= 0 && rb.fired[n].seq == rb.a.staged.seq {
		rb.fired[n].seq++
	}
}

// committed forgets the reminders whose turns are durable.
func (rb *reminderBackoffs) committed(seq uint64) {
	if rb != nil {
		rb.fired = slices.DeleteFunc(rb.fired, func(f firing) bool { return f.seq <= seq })
	}
}

// reminderKey identifies one occurrence of a reminder.
func (a *activation) reminderKey(r store.Reminder) string {
	return fmt.Sprint(a.name, " ", r.At, " ", withoutValues(r.Name))
}

// backOff delays the next attempt at a reminder, or gives it up.
func (rb *reminderBackoffs) backOff(r store.Reminder, cause error, message string) {
	a := rb.a
	b, o := rb.retries[r.Name], a.tenure.p.office
	if b.at != r.At {
		b = retry{at: r.At}
	}
	b.ofBuild = false
	now, s, key := a.clock().Now(), setbackOf(cause), a.reminderKey(r)
	if refusal, ok := errors.AsType[*indexRefusal](cause); ok && refusal.entity == a.name {
		s = waitForIndex
		// Each attempt blocks the entity, and restarts it.
		s.After = max(s.After, queue.PauseAfter(now.Sub(time.UnixMicro(r.At))))
	}
	wait, giveUp := a.d.reminderRetries().Next(key, &b.Failures, s, now)
	if giveUp && b.givenUp == nil && a.asTarget().hasRows() {
		wait, b.givenUp = 0, &s
	} else if giveUp {
		wait = queue.LastRetry
	}
	b.until = now.Add(wait).UnixMicro()
	if rb.retries == nil {
		rb.retries = map[string]retry{}
	}
	rb.retries[r.Name] = b
	if s.After > 0 {
		return
	}
	o.failures.Add(1)
	o.failing.Note(key, b.Count, wait)
	if name, _ := splitReminder(r); b.Count&(b.Count-1) == 0 {
		logqueue.Of(o.p.node).Warn(message, "name", a.name, "reminder", name, "message", r.Message, "attempts", b.Count, "error", s.Text)
	}
}

// failOpen backs off the reminders of an open turn that is abandoned, and stores that.
func (rb *reminderBackoffs) failOpen(reason error) {
	if rb == nil {
		return
	}
	a := rb.a
	interrupted := a.asked && (errors.Is(reason, banyan.ErrShutdown) || errors.Is(reason, context.Canceled))
	first := slices.IndexFunc(rb.fired, func(f firing) bool { return f.seq > a.staged.seq })
	if first < 0 || interrupted || a.failed != nil { // wakeTime covers the rest
		return
	}
	for _, f := range rb.fired[first:] {
		rb.backOff(f.reminder, reason, "reminder failed, retrying")
	}
	rb.fired = rb.fired[:first]
	rb.stage()
}

// stage stages the last completed record again, with the current backoffs.
func (rb *reminderBackoffs) stage() {
	a := rb.a
	if a.staged.Exists && a.asTarget().hasRows() {
		a.commit(a.staged.Record, store.Changes{}, false, nil)
	}
}

// storeIn returns r with the current backoffs, or with none if it would then exceed a size. It does not modify r.
func (rb *reminderBackoffs) storeIn(r *store.Record, maxSize int) *store.Record {
	retries := rb.stored(r.Reminders)
	if len(retries)+len(r.Retries) == 0 {
		return r
	}
	changed := *r
	changed.Retries = retries
	if changed.Size() > maxSize {
		changed.Retries = nil
	}
	return &changed
}

// stored returns the backoffs of some reminders in their stored form.
func (rb *reminderBackoffs) stored(reminders []store.Reminder) (list []store.Retry) {
	if len(rb.all()) == 0 {
		return nil
	}
	for _, r := range reminders {
		b := rb.retries[r.Name]
		if b.at != r.At || b.ofBuild {
			continue
		}
		stored := store.Retry{Reminder: retryID(r), Failures: b.Count, First: b.First, Until: b.until}
		if b.givenUp != nil {
			stored.GivenUp, stored.Error = true, b.givenUp.Text
		}
		list = append(list, stored)
	}
	return list
}

// load adds the backoffs of a record to those that the shard has passed on, which are newer.
func (rb *reminderBackoffs) load(record store.Record) {
	byID := map[string]store.Retry{}
	for _, stored := range record.Retries {
		byID[string(stored.Reminder)] = stored
	}
	for _, r := range record.Reminders {
		stored, found := byID[string(retryID(r))]
		if !found || rb.retries[r.Name].at == r.At {
			continue
		}
		b := retry{at: r.At, Failures: queue.Failures{Count: stored.Failures, First: stored.First}, until: stored.Until}
		if stored.GivenUp {
			b.givenUp = &queue.Setback{Text: stored.Error}
		}
		if rb.retries == nil {
			rb.retries = map[string]retry{}
		}
		rb.retries[r.Name] = b
	}
}

// wakeTime returns when a stopped entity must be woken, or 0, and the backoffs to pass on. indexed says that the
// store has exactly that time.
func (a *activation) wakeTime() (at int64, indexed bool, retries map[string]retry) {
	a.mu.Lock()
	defer a.mu.Unlock()
	stored := a.durable.Reminders
	if len(stored) == 0 && a.backoffs == nil {
		return a.entry.Wake(), a.failed == nil, nil
	}
	rb := a.reminderBackoffs()
	if i, due := nextReminder(stored, rb.retries, 0); i >= 0 && due <= a.clock().Now().UnixMicro() &&
		a.purpose == forReminder && a.started && !a.asked && !rb.reminded { // it exited before the reminder's turn
		rb.fired = append(rb.fired, firing{reminder: stored[i]})
	}
	for _, f := range rb.fired {
		rb.backOff(f.reminder, cmp.Or(a.sql.rejection(), RetryAfter(a.failed, time.Second), a.reason, banyan.ErrNormal), "reminder failed, retrying")
	}
	retries = maps.Clone(rb.retries)
	maps.DeleteFunc(retries, func(name string, b retry) bool {
		return !slices.ContainsFunc(stored, func(r store.Reminder) bool { return r.Name == name && r.At == b.at })
	})
	if len(retries) == 0 {
		return a.entry.Wake(), a.failed == nil, nil
	}
	for _, r := range []*store.Record{a.durable.Record, a.staged.Record} { // after a failed save either may be stored
		_, next := nextReminder(r.Reminders, retries, 0)
		at = store.Earlier(at, store.Earlier(next, r.Expires(a.d.expire)))
	}
	return at, false, retries
}

func retryID(r store.Reminder) []byte { return []byte(digestOf(r.Name, strconv.FormatInt(r.At, 10))) }

// reminderItem returns a reminder as a post of its entity to itself, which has the cause of the reminder.
func reminderItem(kind, key string, shard store.Address, r store.Reminder, next time.Time) store.Item {
	_, carried, _ := strings.Cut(withoutID(r).Name, carriedMark)
	cause, l := reminderCause(r, next)
	name := receiverName(kind, key)
	return store.Item{ID: deriveID(name, cause), From: name, To: kind, Key: key, ToSpace: shard.Space, ToSlot: shard.Slot,
		Cause: cause, Origin: []byte(l.origin), Instance: l.instance,
		Name: r.Message, Data: r.Data, Carried: carried, Reminder: true}
}

// bury adds the dead letter of a reminder to the open turn.
func (s *reminderSet) bury(r store.Reminder, next time.Time, history retry) {
	a := s.a
	o := a.tenure.p.office
	item := reminderItem(a.d.name, a.key, a.tenure.store.Address(), r, next)
	item.Attempts, item.Error, item.Failed = history.Count, history.givenUp.Text, a.clock().Now().UnixMicro()
	letter := item.Dead()
	letter.Direct = true
	a.work().addItems(letter.Size(), letter)
	name, _ := splitReminder(r)
	logqueue.Of(o.p.node).Error("reminder became a dead letter", "name", a.name, "reminder", name, "id", letter.ID,
		"attempts", letter.Attempts, "error", letter.Error)
}
