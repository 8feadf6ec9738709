// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// startup is what only the start needs. It belongs to the goroutine that loads, and then to the constructor's turn.
type startup struct {
	a     *activation
	began time.Time // zero unless latencies are recorded
	// sources are the nodes to ask for casts that an earlier holder left, if it is no entity.
	sources  []banyan.Atom
	request  *stamp          // of a deletion or replacement, or nil
	elements []store.Element // the rows of the loaded record's tables
	refresh  bool            // the entity was woken for its constructor to set its schedules
}

// load reads the record, and deletes it if it has expired.
func (st *startup) load(ctx context.Context) error {
	a := st.a
	if a.d.saving == unsaved {
		return nil
	}
	entry, r, err := a.tenure.store.Load(ctx, a.key)
	if errors.Is(err, ErrStale) && len(a.d.stores) > 0 && a.tenure.valid() {
		a.tenure.renewTokens(a.d)
	}
	if err != nil {
		return fmt.Errorf("place: %s: load state: %w", a.name, err)
	}
	a.mu.Lock()
	a.entry = entry
	st.setStored(r)
	if len(r.Retries) > 0 {
		a.reminderBackoffs().load(r)
	}
	a.mu.Unlock()
	var deletes bool
	var receipts []store.Receipt
	if a.purpose == forDelete {
		deletes, receipts, err = st.checkRequest(ctx)
		if err != nil {
			return fmt.Errorf("place: %s: load state: %w", a.name, err)
		}
	}
	gone := deletes || a.expired(r)
	a.mu.Lock()
	a.erased = gone
	if deletes {
		a.left = nil
	} else if gone {
		a.left = withoutTimers(a.left)
	}
	a.mu.Unlock()
	orphaned := false
	if !r.Exists {
		orphaned, err = st.hasOrphanedLog(ctx)
		if err != nil {
			return fmt.Errorf("place: %s: load state: %w", a.name, err)
		}
	}
	var anchors []store.Anchor
	if gone && a.asTarget().hasRows() {
		anchors, err = entry.RemoveAnchors(ctx, store.MaxCommit/2)
		if err != nil {
			return fmt.Errorf("place: %s: delete state: %w", a.name, err)
		}
	}
	if gone && (r.Exists || receipts != nil || anchors != nil) || orphaned {
		return st.erase(store.Changes{Receipts: receipts, Anchors: anchors}, r.Exists || orphaned)
	} else if receipts != nil {
		return st.saveWithoutProcess(r, store.Changes{Receipts: receipts})
	}
	st.elements, err = entry.Elements(ctx, r)
	if err != nil {
		return fmt.Errorf("place: %s: load state: %w", a.name, err)
	}
	if a.kind == nil && a.format.mayHaveTables() {
		a.tenure.store.Sweep()
	}
	if err := st.completeIndexes(ctx); err != nil {
		return err
	}
	return entry.Reindex(ctx, *a.record, a.purpose == forReminder && !st.refresh && !a.reminderDue())
}

// erase deletes the record while there is no process. cut says that its key may have log entries.
func (st *startup) erase(changes store.Changes, cut bool) error {
	a := st.a
	changes.Receipts = append(changes.Receipts, erasedCalls(a.durable.Calls, a.calls.callHorizon())...)
	changes.Log = a.tenure.logbook.Stage(nil, a.key, cut)
	if slices.ContainsFunc(a.durable.Reminders, a.wasDueBeforeMove) {
		a.tenure.store.Move([]store.Key{store.AttemptRow(a.key)}, nil, func(error) {}) // see adoptCrashes
	}
	if err := st.saveWithoutProcess(store.Record{}, changes); err != nil {
		return fmt.Errorf("place: %s: delete state: %w", a.name, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.erased = false
	return nil
}

// saveWithoutProcess replaces the loaded record before the first turn.
func (st *startup) saveWithoutProcess(r store.Record, changes store.Changes) error {
	a := st.a
	changes = a.dropReminderTrails(a.durable.Record, &r, changes)
	result := make(chan error, 1)
	a.entry.SaveWith(r, changes, func(err error) { result <- err })
	err := <-result
	a.tenure.logbook.Committed(changes.Log)
	notifyWatchers := a.watched.changed(a.key, nil, nil)
	notifyWatchers()
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	st.setStored(r)
	return nil
}

// setStored notes what the store has before the first turn. With mu held.
func (st *startup) setStored(r store.Record) {
	a := st.a
	a.record, a.durable.Record, a.staged.Record = &r, &r, &r
}
