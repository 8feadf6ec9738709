// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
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

// reminderKey identifies one occurrence of a reminder.
func (a *activation) reminderKey(r store.Reminder) string {
	return fmt.Sprint(a.name, " ", r.At, " ", withoutValues(r.Name))
}

// backOff delays the next attempt at a reminder, or gives it up. With mu held.
func (a *activation) backOff(r store.Reminder, cause error, message string) {
	b, o := a.retries[r.Name], a.tenure.p.office
	if b.at != r.At {
		b = retry{at: r.At}
	}
	b.ofBuild = false
	now, s, key := a.clock().Now(), setbackOf(cause), a.reminderKey(r)
	wait, giveUp := a.d.reminderRetries().Next(key, &b.Failures, s, now)
	if giveUp && b.givenUp == nil && a.asTarget().hasRows() {
		wait, b.givenUp = 0, &s
	} else if giveUp {
		wait = queue.LastRetry
	}
	if b.until = now.Add(wait).UnixMicro(); a.retries == nil {
		a.retries = map[string]retry{}
	}
	if a.retries[r.Name] = b; s.After > 0 {
		return
	}
	o.failures.Add(1)
	o.failing.Note(key, b.Count, wait)
	if name, _ := splitReminder(r); b.Count&(b.Count-1) == 0 {
		logqueue.Of(o.p.node).Warn(message, "name", a.name, "reminder", name, "message", r.Message, "attempts", b.Count, "error", s.Text)
	}
}

// failReminders backs off the reminders of an open turn that is abandoned, and stores that. With mu held.
func (a *activation) failReminders(reason error) {
	interrupted := a.asked && (errors.Is(reason, banyan.ErrShutdown) || errors.Is(reason, context.Canceled))
	first := slices.IndexFunc(a.fired, func(f firing) bool { return f.seq > a.staged.seq })
	if first < 0 || interrupted || a.failed != nil { // wakeTime covers the rest
		return
	}
	for _, f := range a.fired[first:] {
		a.backOff(f.reminder, reason, "reminder failed, retrying")
	}
	a.fired = a.fired[:first]
	a.stageRetries()
}

// stageRetries stages the last completed record again, with the current backoffs. With mu held.
func (a *activation) stageRetries() {
	if a.staged.Exists && a.asTarget().hasRows() {
		a.commit(new(a.staged.Record), store.Changes{}, false, nil)
	}
}

// storedRetries returns the backoffs of some reminders in their stored form. With mu held.
func (a *activation) storedRetries(reminders []store.Reminder) (list []store.Retry) {
	if len(a.retries) == 0 {
		return nil
	}
	for _, r := range reminders {
		b := a.retries[r.Name]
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

// loadRetries adds the backoffs of a record to those that the shard has passed on, which are newer. With mu held.
func (a *activation) loadRetries(record store.Record) {
	if len(record.Retries) == 0 {
		return
	}
	byID := map[string]store.Retry{}
	for _, stored := range record.Retries {
		byID[string(stored.Reminder)] = stored
	}
	for _, r := range record.Reminders {
		stored, found := byID[string(retryID(r))]
		if !found || a.retries[r.Name].at == r.At {
			continue
		}
		b := retry{at: r.At, Failures: queue.Failures{Count: stored.Failures, First: stored.First}, until: stored.Until}
		if stored.GivenUp {
			b.givenUp = &queue.Setback{Text: stored.Error}
		}
		if a.retries == nil {
			a.retries = map[string]retry{}
		}
		a.retries[r.Name] = b
	}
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
func (a *activation) bury(r store.Reminder, next time.Time, history retry) {
	o := a.tenure.p.office
	item := reminderItem(a.d.name, a.key, a.tenure.store.Address(), r, next)
	item.Attempts, item.Error, item.Failed = history.Count, history.givenUp.Text, a.clock().Now().UnixMicro()
	letter := item.Dead()
	letter.Direct = true
	a.changes.Items, a.itemsSize = append(a.changes.Items, letter), a.itemsSize+letter.Size()
	name, _ := splitReminder(r)
	logqueue.Of(o.p.node).Error("reminder became a dead letter", "name", a.name, "reminder", name, "id", letter.ID,
		"attempts", letter.Attempts, "error", letter.Error)
}

// noteAttempt stores that a reminder is being handled, if an earlier holder may have died of it. It returns
// errKillsNodes if that has happened too often. Call ended after the handler in any case.
func (a *activation) noteAttempt(r store.Reminder) (ended func(), err error) {
	c := a.tenure.outbox
	if c == nil || r.At >= c.began || !a.asTarget().hasRows() || !slices.ContainsFunc(a.loadedReminders, func(l store.Reminder) bool { return l.Name == r.Name && l.At == r.At }) {
		return func() {}, nil
	}
	note := store.Queued{Item: store.Item{ID: a.reminderKey(r), Run: string(c.FirstSeq())}, Row: store.AttemptRow(a.key)}
	var last store.Item
	if err := aside(a.self, func(ctx context.Context) (err error) {
		last, err = c.t.store.Item(ctx, note.Row)
		return err
	}); err != nil {
		return func() {}, RetryAfter(err, time.Second)
	}
	if last.ID == note.ID && last.Run != note.Run {
		note.Deaths = last.Deaths + 1
	}
	x, isolated := c.p.office.executor, note.Deaths > 0 && note.Deaths < maxDeaths
	if isolated && !x.isolate() {
		return func() {}, errOtherSuspect
	}
	ended = func() {
		if isolated {
			x.endIsolation()
		}
		if c.Context().Err() == nil {
			c.t.store.Move([]store.Key{note.Row}, nil, func(error) {}) // a note that stays costs this occurrence one death
		}
	}
	if note.Deaths >= maxDeaths {
		return ended, errKillsNodes
	}
	return ended, RetryAfter(aside(a.self, func(context.Context) error { return c.Write(note) }), time.Second)
}
