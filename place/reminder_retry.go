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
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A reminder is stored with its entity, and not in the outbox. When it fails, the rules of posts apply: see retry.go.

// reminderBackoffs follows the attempts at the reminders of an activation. It is guarded by activation.mu. The methods
// that add nothing may be called on nil.
type reminderBackoffs struct {
	a        *activation
	fired    []firing                 // whose turn is not durable yet, in order
	retries  map[string]reminderRetry // by the stored names
	reminded bool                     // a reminder has had its turn
}

// firing is a reminder whose handler has been called, and the sequence number that its turn stages.
type firing struct {
	reminder store.Reminder
	seq      uint64
}

// reminderRetry is the backoff of a failing reminder. It is stored with the record, if that is in the database. The
// shard also passes it from one activation to the next.
type reminderRetry struct {
	at int64 // of the reminder: one that is set again starts afresh
	retry.History
	until int64
	// forBuild says that it waits for another build. The next holder may have that, so until is not stored.
	forBuild bool
	run      string         // see store.Retry.Run
	givenUp  *retry.Setback // its next turn makes it a dead letter
}

// reminderBackoffs returns a.backoffs, which it allocates if necessary. With mu held.
func (a *activation) reminderBackoffs() *reminderBackoffs {
	if a.backoffs == nil {
		a.backoffs = &reminderBackoffs{a: a}
	}
	return a.backoffs
}

func (rb *reminderBackoffs) all() map[string]reminderRetry {
	if rb == nil {
		return nil
	}
	return rb.retries
}

func (rb *reminderBackoffs) of(r store.Reminder) reminderRetry {
	if b := rb.all()[r.Name]; b.at == r.At {
		return b
	}
	return reminderRetry{at: r.At}
}

func (rb *reminderBackoffs) set(r store.Reminder, b reminderRetry) {
	if rb.retries == nil {
		rb.retries = map[string]reminderRetry{}
	}
	rb.retries[r.Name] = b
}

// begin notes that the open turn handles a reminder, or, with an error, that it cannot.
func (rb *reminderBackoffs) begin(r store.Reminder, err error) {
	rb.reminded = true
	if rb.of(r).until != 0 {
		rb.a.tenure.p.office.waitingReminders.forget(rb.a.reminderKey(r))
	}
	if err == nil {
		rb.fired = append(rb.fired, firing{r, rb.a.staged.seq + 1})
		return
	}
	s := setbackOf(err)
	if s.After == 0 {
		s = waitForBuild(s.Text)
	}
	if s.OtherBuild && rb.of(r).BlockedSince == 0 {
		rb.warn("reminder cannot be read, retrying", r, s)
	}
	rb.backOff(r, s)
	rb.stage()
}

// postponed takes begin back.
func (rb *reminderBackoffs) postponed(r store.Reminder) {
	rb.fired = slices.DeleteFunc(rb.fired, func(f firing) bool { return f.reminder.Name == r.Name && f.reminder.At == r.At })
	rb.withdrawNote(r)
}

// skipStage is called when a record has been staged apart from the open turn, which will therefore get the next number.
func (rb *reminderBackoffs) skipStage() {
	if rb == nil {
		return
	}
	for i := range rb.fired { // a Behaviour may handle several in one turn
		if rb.fired[i].seq == rb.a.staged.seq {
			rb.fired[i].seq++
		}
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
func (rb *reminderBackoffs) backOff(r store.Reminder, s retry.Setback) {
	a := rb.a
	b := rb.of(r)
	next := a.tenure.p.office.decide(a.d.reminderRetries(), a.reminderKey(r), b.History, s)
	if next.GiveUp && b.givenUp == nil && a.asTarget().hasRows() {
		next.Wait, b.givenUp = 0, &s
	} else if next.GiveUp { // it cannot become a dead letter
		next.Wait = retry.LastPause
		a.tenure.p.office.failing.Note(a.reminderKey(r), next.Wait)
	}
	b.History = next.History
	b.until = a.clock().Now().Add(next.Wait).UnixMicro()
	b.forBuild = s.OtherBuild
	b.run = ""
	rb.set(r, b)
	if s.Blocked {
		a.tenure.p.office.waitingReminders.note(a, r, s.Text, next.Wait)
		a.awaitClients(r, s.Text, next.Wait)
	}
	if next.Failed && b.Failures&(b.Failures-1) == 0 {
		rb.warn("reminder failed, retrying", r, s)
	}
}

func (rb *reminderBackoffs) warn(message string, r store.Reminder, s retry.Setback) {
	name, _ := splitReminder(r)
	logqueue.Of(rb.a.tenure.p.node).Warn(message, "name", rb.a.name, "reminder", name, "message", r.Message,
		"attempts", rb.of(r).Failures, "error", s.Text)
}

// setbackOf returns the setback of a reminder whose turn has failed.
func (rb *reminderBackoffs) setbackOf(err error) retry.Setback {
	if refusal, ok := errors.AsType[*indexRefusal](err); ok && refusal.entity == rb.a.name {
		return waitForIndex
	}
	return setbackOf(err)
}

// failOpen backs off the reminders of an open turn that is abandoned, and stores that.
func (rb *reminderBackoffs) failOpen(reason error) {
	if rb == nil {
		return
	}
	a := rb.a
	interrupted := a.asked && (errors.Is(reason, banyan.ErrShutdown) || errors.Is(reason, context.Canceled))
	first := slices.IndexFunc(rb.fired, func(f firing) bool { return f.seq > a.staged.seq })
	ended := a.tenure.outbox != nil && a.tenure.outbox.Context().Err() != nil // the next holder decides
	if first < 0 || a.failed != nil || ended {                                // wakeTime covers the rest
		return
	}
	if interrupted {
		for _, f := range rb.fired[first:] {
			rb.withdrawNote(f.reminder)
		}
		return
	}
	for _, f := range rb.fired[first:] {
		rb.backOff(f.reminder, rb.setbackOf(reason))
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
		if b.at != r.At {
			continue
		}
		stored := store.Retry{Reminder: retryID(r), Failures: b.Failures, First: b.FirstFailed, Until: b.until,
			BlockedSince: b.BlockedSince, Crashes: b.Crashes, Run: b.run}
		if b.forBuild {
			stored.Until = 0
		}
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
		b := reminderRetry{at: r.At, until: stored.Until, run: stored.Run}
		b.History = retry.History{Failures: stored.Failures, FirstFailed: stored.First, BlockedSince: stored.BlockedSince, Crashes: stored.Crashes}
		if stored.GivenUp {
			b.givenUp = &retry.Setback{Text: stored.Error}
		}
		rb.set(r, b)
	}
}

// wakeTime returns when a stopped entity must be woken, or 0, and the backoffs to pass on. indexed says that the
// store has exactly that time.
func (a *activation) wakeTime() (at int64, indexed bool, retries map[string]reminderRetry) {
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
		rb.backOff(f.reminder, rb.setbackOf(cmp.Or(a.sql.rejection(), retryAfter(a.failed, time.Second), a.reason, banyan.ErrNormal)))
	}
	retries = maps.Clone(rb.retries)
	maps.DeleteFunc(retries, func(name string, b reminderRetry) bool {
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

// mayWaitOnDisk reports whether the record of a stopped entity has all its backoffs, and no other reminder that would
// be late after the longest pause.
func (a *activation) mayWaitOnDisk() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	wouldBeLate := func(r store.Reminder) bool {
		return a.backoffs.of(r).until == 0 && a.clock().Until(r.At) < retry.LastPause
	}
	stored := a.failed == nil && len(a.backoffs.fired) == 0 && len(a.durable.Retries) > 0
	return stored && !slices.ContainsFunc(a.durable.Reminders, wouldBeLate)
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
func (s *reminderSet) bury(r store.Reminder, next time.Time, history reminderRetry) {
	a := s.a
	o := a.tenure.p.office
	item := reminderItem(a.d.name, a.key, a.tenure.store.Address(), r, next)
	item.Attempts, item.Error, item.Failed = history.Failures, history.givenUp.Text, a.clock().Now().UnixMicro()
	item.IfExists = true
	a.work().ownWork = true
	letter := item.Dead()
	letter.Direct = true
	a.work().addItems(letter.Size(), letter)
	name, _ := splitReminder(r)
	logqueue.Of(o.p.node).Error("reminder became a dead letter", "name", a.name, "reminder", name, "id", letter.ID,
		"attempts", letter.Attempts, "error", letter.Error)
}
