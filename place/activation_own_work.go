// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/banyan-go/banyan/place/internal/store"
)

// An entity's own work is its posts to itself, and the results of its jobs. It is handled unless the entity has been
// deleted since it was added. One of two rows proves that, and a deletion removes both:
//
//   - The record, if the entity is stored by the end of the turn. Its OwnWork keeps Prune from deleting it.
//   - Otherwise an anchor, which lasts only as long as the work: see store.Anchor. The entity stays absent.

// isOwnWork reports whether a post, or the result of a job, comes back to the entity that adds it.
func (a *activation) isOwnWork(item store.Item) bool {
	if a.kind == nil || a.d.name == deskKind {
		return false
	}
	return item.To == "" || item.To == a.d.name && item.Key == a.key
}

// newAnchor returns the Anchor for an item of the open turn, or "". The ID of an item would not do, because it repeats.
func (a *activation) newAnchor(item store.Item) string {
	if !item.IfExists || a.record.Exists {
		return ""
	}
	return rand.Text()[:store.AnchorLength]
}

// canAnchor reports whether the own work of the open turn can commit without a record.
func (a *activation) canAnchor() bool {
	if a.kind == nil || a.record.Exists {
		return false
	}
	w := a.work()
	items := len(w.changes.Items) + len(w.storedCasts.items)
	return w.itemsSize+items*a.entry.AnchorSize() <= store.MaxCommit
}

// settleAnchors adds the anchors of the items to a commit. absent says that it neither stores nor deletes the entity,
// and that no earlier one has stored it. Otherwise the items get none.
func settleAnchors(changes *store.Changes, absent bool) {
	for i := range changes.Items {
		item := &changes.Items[i]
		switch {
		case item.Anchor == "":
		case !absent:
			item.Anchor = ""
		case !item.IsName():
			changes.Anchors = append(changes.Anchors, store.Anchor{ID: item.Anchor})
		}
	}
}

// needsRecord reports whether a post must be dropped if its receiver is not stored.
func (a *activation) needsRecord(m postCall) (bool, error) {
	if m.Anchor == "" || a.exists || !a.asTarget().hasRows() {
		return m.IfExists, nil
	}
	var anchored bool
	if err := aside(a.self, func(ctx context.Context) (err error) {
		anchored, err = a.tenure.store.HasAnchor(ctx, a.key, m.Anchor)
		return err
	}); err != nil {
		return false, err
	}
	return !anchored, nil
}

// removeAnchors adds the removal of all anchors to a turn that has called Delete. Prune and noteExistence only remove
// a record that carries no information, so they keep them.
func (a *activation) removeAnchors() error {
	w := a.work()
	if !w.deletes || a.kind == nil || !a.asTarget().hasRows() {
		return nil
	}
	a.mu.Lock()
	staged := slices.ContainsFunc(a.batches, func(b batch) bool { return len(b.Anchors) > 0 })
	a.mu.Unlock()
	if staged {
		if err := a.drain(); err != nil {
			return err
		}
	}
	var removals []store.Anchor
	space := (store.MaxCommit - w.itemsSize) / 2 // the rest is for receipts
	if err := aside(a.self, func(ctx context.Context) (err error) {
		removals, err = a.entry.RemoveAnchors(ctx, space)
		return err
	}); err != nil {
		return err
	}
	w.changes.Anchors = removals
	return nil
}

// removeAnchor is for an item whose row the open turn deletes. id may be "".
func (w *turnWork) removeAnchor(id string) {
	if id != "" {
		w.changes.Anchors = append(w.changes.Anchors, store.Anchor{ID: id, Delete: true})
		w.itemsSize += w.a.entry.AnchorSize()
	}
}
