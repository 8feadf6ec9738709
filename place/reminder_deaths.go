// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// A reminder that was due before its shard moved may have killed the previous holder. Its entity therefore writes a
// note before the handler, and removes it afterwards. A note that another holder has left counts as a death: see
// maxDeaths. All reminders of a key share one row, so each note carries on the deaths of the others.

// noteAttempt stores that a reminder is being handled, if an earlier holder may have died of it. It returns
// errKillsNodes if that has happened too often. Call ended after the handler in any case.
func (s *reminderSet) noteAttempt(r store.Reminder) (ended func(), err error) {
	if !s.mayHaveKilled(r) {
		return func() {}, nil
	}
	a := s.a
	c := a.tenure.outbox
	note := store.Queued{
		Item: store.Item{ID: a.reminderKey(r), Run: string(c.FirstSeq())},
		Row:  store.AttemptRow(a.key),
	}
	var last store.Item
	if err := aside(a.self, func(ctx context.Context) (err error) {
		last, err = c.t.store.Item(ctx, note.Row)
		return err
	}); err != nil {
		return func() {}, RetryAfter(err, time.Second)
	}
	deaths := s.pendingDeaths(last, note.Run)
	note.Deaths = deaths[note.ID]
	delete(deaths, note.ID)
	note.OtherDeaths = deaths

	x := c.p.office.executor
	isolated := note.Deaths > 0 && note.Deaths < maxDeaths
	if isolated && !x.isolate() {
		return func() {}, errOtherSuspect
	}
	ended = func() {
		if isolated {
			x.endIsolation()
		}
		if c.Context().Err() != nil {
			return
		}
		rest := store.Queued{Item: store.Item{OtherDeaths: deaths}, Row: note.Row, Delete: len(deaths) == 0}
		c.t.store.Move(nil, []store.Queued{rest}, func(error) {}) // a note that stays costs this occurrence one death
	}
	if note.Deaths >= maxDeaths {
		return ended, errKillsNodes
	}
	return ended, RetryAfter(aside(a.self, func(context.Context) error { return c.Write(note) }), time.Second)
}

// mayHaveKilled reports whether an earlier holder of the shard can have handled this occurrence of a reminder.
func (s *reminderSet) mayHaveKilled(r store.Reminder) bool {
	c := s.a.tenure.outbox
	if c == nil || r.At >= c.began || !s.a.asTarget().hasRows() {
		return false
	}
	return slices.ContainsFunc(s.loaded, func(l store.Reminder) bool { return l.Name == r.Name && l.At == r.At })
}

// pendingDeaths returns the deaths that a key's row implies for the holder with the given run, by reminderKey. It omits
// the reminders that are no longer set, which bounds the row.
func (s *reminderSet) pendingDeaths(last store.Item, run string) map[string]int {
	diedInLast := last.ID != "" && last.Run != run
	if !diedInLast && len(last.OtherDeaths) == 0 {
		return nil
	}
	deaths := map[string]int{}
	for _, r := range s.list {
		id := s.a.reminderKey(r)
		if id == last.ID && diedInLast {
			deaths[id] = last.Deaths + 1
		} else if n := last.OtherDeaths[id]; n > 0 {
			deaths[id] = n
		}
	}
	return deaths
}
