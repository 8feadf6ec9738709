// SPDX-License-Identifier: Apache-2.0

package place

import (
	"slices"
	"time"

	"github.com/banyan-go/banyan/place/internal/recurrence"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A constructor runs at each start, also for a read of a key that does not exist. So its work belongs to the creation
// of the process:
//
//   - If an entity is not stored, its reminders, posts and jobs commit with the first turn that writes.
//   - A singleton or a child needs no message. It commits its posts and jobs at once, and with them its state.
//   - If the process is stored, its posts and jobs are not added again, unless it has just canceled their names.
//     Reminders are merged: see mergeReminders.

// opening is the work of the constructor of an entity that is not stored yet. It belongs to the entity's turns.
type opening struct {
	reminders []store.Reminder
	items     []store.Queued
	itemsSize int
	ownWork   bool
	since     time.Time
}

// inConstructor reports whether the constructor has yet to return.
func (a *activation) inConstructor() bool { return a.start != nil }

// hasCanceled reports whether the open turn has called Cancel with a name.
func (w *turnWork) hasCanceled(name string) bool {
	row := store.NameRow(w.a.key, name)
	return name != "" && slices.ContainsFunc(w.changes.Items, func(q store.Queued) bool { return q.Delete && q.Row == row })
}

// holdOpening takes the work out of the constructor's turn.
func (a *activation) holdOpening() {
	w := a.work()
	if a.kind == nil || a.record.Exists || len(a.reminders.all())+len(w.changes.Items) == 0 {
		return
	}
	o := &opening{reminders: a.reminders.all(), itemsSize: w.itemsSize, ownWork: w.ownWork, since: a.clock().Now()}
	o.items = w.takeChanges().Items
	if len(o.reminders) > 0 || slices.ContainsFunc(o.items, func(q store.Queued) bool { return !q.Direct }) { // not only Cancel
		a.opening = o
	}
}

// remindersBeforeTurn returns the list to which a rollback returns.
func (a *activation) remindersBeforeTurn() []store.Reminder {
	if a.opening != nil {
		return a.opening.reminders
	}
	return a.record.Reminders
}

// joinOpening adds the constructor's work to the open turn, if that writes. It keeps a.opening, because the turn may
// still be refused. changed says that the record is known to change.
func (a *activation) joinOpening(changed bool) (joined bool) {
	o, w := a.opening, a.work()
	if o == nil {
		return false
	}
	writes := changed || len(w.changes.Items)+len(w.changes.Log) > 0 || !a.readOnly && a.saved.changed()
	if !writes {
		return false
	}
	now := a.clock().Now()
	w.changes.Items = slices.Concat(o.itemsAt(now), w.changes.Items)
	w.itemsSize += o.itemsSize
	w.ownWork = w.ownWork || o.ownWork
	a.setReminders(o.rescheduled(a.reminders.all(), now))
	return true
}

// itemsAt returns the items as if they had been added now, so that their delays and deadlines begin with the creation.
func (o *opening) itemsAt(now time.Time) []store.Queued {
	items, waited := slices.Clone(o.items), max(now.Sub(o.since).Microseconds(), 0)
	for i := range items {
		if items[i].Due != 0 {
			items[i].Due += waited
		}
		if items[i].FirstDue != 0 {
			items[i].FirstDue += waited
		}
	}
	return items
}

// rescheduled returns a list in which the constructor's repeating reminders begin now.
func (o *opening) rescheduled(list []store.Reminder, now time.Time) []store.Reminder {
	list = slices.Clone(list)
	for i, r := range list {
		_, spec := splitReminder(r)
		if spec == "" || !slices.ContainsFunc(o.reminders, func(set store.Reminder) bool { return set.Name == r.Name }) {
			continue
		}
		next, err := recurrence.Next(spec, now, now)
		if err == nil && !next.IsZero() {
			list[i].At = storedTime(next)
		}
	}
	return list
}
