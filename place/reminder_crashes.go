// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A reminder counts crashes as package retry describes. Its note is in its entity's record, so the commit of its turn
// removes it. That covers all that can kill the node: decoding, the handler, Enter, and the encoding of the state.

// noteAttempt stores that an inherited reminder is being handled. It reports false if the reminder must wait instead.
func (s *reminderSet) noteAttempt(r store.Reminder) (proceed bool, _ error) {
	a := s.a
	a.mu.Lock()
	durable := slices.ContainsFunc(a.durable.Reminders, func(d store.Reminder) bool { return d.Name == r.Name })
	a.mu.Unlock()
	if !durable { // a crash would undo the turn that has set it, and count against that
		return true, a.drain()
	}
	loaded := func(l store.Reminder) bool { return l.Name == r.Name && l.At == r.At }
	if !a.wasDueBeforeMove(r) || !slices.ContainsFunc(s.loaded, loaded) {
		return true, nil
	}
	if err := s.adoptCrashes(); err != nil {
		return false, err
	}
	holder := string(a.tenure.outbox.FirstSeq())
	a.mu.Lock()
	rb := a.reminderBackoffs()
	b := rb.of(r)
	crashed := b.run != "" && b.run != holder
	if crashed {
		rb.reminded = true
		rb.backOff(r, retry.Crash)
	} else {
		b.run = holder
		rb.set(r, b)
	}
	rb.stage()
	a.mu.Unlock()
	a.advance()
	return !crashed, a.drain()
}

// wasDueBeforeMove reports whether r was due when this node got the shard. It is false if notes cannot be stored.
func (a *activation) wasDueBeforeMove(r store.Reminder) bool {
	c := a.tenure.outbox
	return c != nil && r.At < c.began && a.asTarget().hasRows()
}

// withdrawNote ends an attempt that has no result, and keeps the count. With mu held.
func (rb *reminderBackoffs) withdrawNote(r store.Reminder) {
	if b := rb.of(r); b.run != "" {
		b.run = ""
		rb.set(r, b)
		rb.stage()
	}
}

// adoptCrashes moves the counts that an earlier release has left in a store.AttemptRow into the record.
func (s *reminderSet) adoptCrashes() error {
	a := s.a
	row := store.Queued{Row: store.AttemptRow(a.key), Direct: true, Delete: true}
	var old store.Item
	err := aside(a.self, func(ctx context.Context) (err error) {
		old, err = a.tenure.store.Item(ctx, row.Row)
		return err
	})
	if err != nil || old.ID == "" && len(old.OtherDeaths) == 0 {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	rb := a.reminderBackoffs()
	for _, r := range s.list {
		b := rb.of(r)
		b.Crashes = old.OtherDeaths[a.reminderKey(r)]
		if old.ID == a.reminderKey(r) {
			b.Crashes, b.run = old.Deaths, old.Run
		}
		rb.set(r, b)
	}
	a.commit(nil, store.Changes{Items: []store.Queued{row}}, false, nil)
	return nil
}
