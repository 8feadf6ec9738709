// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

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
		o.p.node.Logger().Warn(message, "name", a.name, "reminder", name, "message", r.Message, "attempts", b.Count, "error", s.Text)
	}
}

// bury adds the dead letter of a reminder to the open turn.
func (a *activation) bury(r store.Reminder, history retry) {
	at, o := a.tenure.store.Address(), a.tenure.p.office
	_, carried, _ := strings.Cut(withoutID(r).Name, carriedMark)
	letter := store.Item{ID: rand.Text(), From: a.name, To: a.d.name, Key: a.key, ToSpace: at.Space, ToSlot: at.Slot,
		Name: r.Message, Data: r.Data, Carried: carried, Reminder: true,
		Attempts: history.Count, Error: history.givenUp.Text, Failed: a.clock().Now().UnixMicro()}.Dead()
	letter.Direct = true
	a.changes.Items, a.itemsSize = append(a.changes.Items, letter), a.itemsSize+letter.Size()
	name, _ := splitReminder(r)
	o.p.node.Logger().Error("reminder became a dead letter", "name", a.name, "reminder", name, "id", letter.ID,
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
