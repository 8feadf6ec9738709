// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file decides how long the row of a turn's trail lasts. A turn that succeeds deletes it: see cause.dropTrail.
//
// The trail of a post or reminder cannot expire, because its dead letter can be retried at any age. It is deleted
// wherever such work ends without success:
//
//	a dead letter is discarded                 Placer.resolve
//	a named post is canceled or replaced       courier.removeVoid
//	a reminder leaves the record of its key    activation.dropReminderTrails
//
// The trail of a call does expire. It must outlast the entry for that call in the caller's trail, which refuses the
// call from then on. Each answer extends that entry, so each run of the handler extends the trail.

// workOf returns the stamp.work of the turn that handles a post or reminder.
func workOf(process, cause, instance string) string { return digestOf(process, cause, instance) }

func trailID(work, cause string) string {
	return fmt.Sprintf("%s%x", store.TrailPrefix, digestOf(work, cause))
}

// trailOfPost also applies to the dead letter of a reminder.
func trailOfPost(post store.Item) string {
	cause := cmp.Or(post.Cause, post.ID)
	return trailID(workOf(receiverName(post.To, post.Key), cause, post.Instance), cause)
}

func (a *activation) trailOfReminder(r store.Reminder) string {
	cause, l := reminderCause(r, time.Time{})
	return trailID(workOf(a.name, cause, l.instance), cause)
}

// trailLifetime returns how long the trail must last from now on.
func (c *cause) trailLifetime() time.Duration {
	if c.call == nil {
		return maxTTL
	}
	// A retry of the caller may share the answer of this run, and is remembered for longer than a first attempt.
	ofRetry := internals{}.ReceiptLifetime(c.a.tenure.p.office.context, retry.Policy{}, 2)
	return min(2*max(c.call.ttl, c.workTTL, ofRetry), maxTTL) // twice, so that a renewal may fail
}

// renewTrail extends the trail of an earlier run, after a run that has not stored its own.
func (c *cause) renewTrail() {
	a := c.a
	if c.call == nil || c.call.late || c.saving.Load() || !c.hasTrail() || !a.tenure.store.MayHaveTrails() {
		return
	}
	found, err := a.calls.findReceipt(c.trailID(), &stamp{})
	if err != nil || found.Outcome == nil || !a.calls.expiresSoon(found, c.trailLifetime()) {
		return
	}
	renewed := c.trailReceipt(found.Outcome)
	a.mu.Lock()
	if !c.saving.Load() && a.phase < flushing { // else a goroutine of the turn has a newer one
		a.commit(nil, store.Changes{Receipts: []store.Receipt{renewed}}, false, nil)
	}
	a.mu.Unlock()
	a.advance()
}

// dropReminderTrails adds to changes the deletion of the trails of all reminders that were due in old, and are neither
// in next nor a dead letter.
func (a *activation) dropReminderTrails(old, next *store.Record, changes store.Changes) store.Changes {
	if len(old.Reminders) == 0 || sameReminders(old.Reminders, next.Reminders) {
		return changes
	}
	if !a.asTarget().hasRows() || !a.tenure.store.MayHaveTrails() {
		return changes
	}
	removed := removedReminders(old, next, a.clock().Now().UnixMicro())
	if len(removed) == 0 {
		return changes
	}
	settled := map[string]bool{}
	for _, r := range changes.Receipts {
		settled[r.ID] = true
	}
	for _, q := range changes.Items {
		if q.Reminder {
			settled[trailOfPost(q.Item)] = true
		}
	}
	changes.Receipts = slices.Clip(changes.Receipts)
	space := store.MaxCommit - next.Size() - a.entry.Size(changes)
	for _, r := range removed {
		deletion := store.Receipt{ID: a.trailOfReminder(r)}
		size := a.entry.ReceiptSize(deletion)
		if !settled[deletion.ID] && size <= space { // a row that stays is better than a commit that fails
			changes.Receipts = append(changes.Receipts, deletion)
			space -= size
		}
	}
	return changes
}

// removedReminders returns the occurrences of old that may have been attempted, and that next does not have.
func removedReminders(old, next *store.Record, now int64) []store.Reminder {
	type occurrence struct {
		name, id string
		at       int64
	}
	occurrenceOf := func(r store.Reminder) occurrence {
		name, _ := splitReminder(r)
		return occurrence{name, reminderID(r), r.At}
	}
	// The clock of an earlier holder may have been ahead.
	attempted := func(r store.Reminder) bool { return r.At <= now || len(old.Retries) > 0 }
	if !slices.ContainsFunc(old.Reminders, attempted) {
		return nil
	}
	kept := map[occurrence]bool{}
	for _, r := range next.Reminders {
		if attempted(r) {
			kept[occurrenceOf(r)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(old.Reminders), func(r store.Reminder) bool {
		return !attempted(r) || kept[occurrenceOf(r)]
	})
}

// removeVoid removes a post that has been canceled or replaced, and its trail. It returns as Deliver does.
func (c *courier) removeVoid(p *queue.Parcel) time.Duration {
	if c.p.store.DropTrail(c.Running(), p.Item, trailOfPost(p.Item)) != nil {
		return pace.ScanRetry
	}
	mayRun := p.Inherited || !p.Uncertain.IsZero() // its handler may store the trail again if it fails
	if !mayRun || p.Named == ghostName {
		c.Remove(p)
		return 0
	}
	c.Work(1)
	defer c.Work(-1)
	c.Replace(p, ghostOf(p.Item, c.p.clock.Now().Add(lateTrail)), queue.AsNew)
	return 0
}

const (
	// lateTrail is the time after which the trail of a void post is deleted once more.
	lateTrail = time.Minute
	// ghostName is never given to the id of a ghost, so a ghost is void in every release.
	ghostName = "\x00ghost"
)

// ghostOf returns a void post with the same trail as post. Unlike a timer, it survives a deploy.
func ghostOf(post store.Item, due time.Time) store.Item {
	return store.Item{
		ID:       "ghost-" + post.ID,
		Cause:    cmp.Or(post.Cause, post.ID),
		Instance: post.Instance,
		From:     post.From,
		To:       post.To,
		Key:      post.Key,
		ToSpace:  post.ToSpace,
		ToSlot:   post.ToSlot,
		Name:     post.Name,
		Named:    ghostName,
		Anchor:   post.Anchor, // it is removed with the ghost
		Due:      storedTime(due),
	}
}
