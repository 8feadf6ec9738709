// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base32"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file builds the ids of all posts, jobs and reminders. Other systems see them, as JobID and through TurnID, so
// work that is added again by a rerun, a retried dead letter or a restored cluster must get the same ones.
//
//	added by                            the id derives from
//	a turn                              its cause, the type and name of the work, and its position among those
//	a goroutine of a turn               the same, through the call that adds it: see cause.derive
//	a job, or a transaction             the id of the job or the cause, the content, and its position among equals
//	the result of a job                 the id of the job
//	a client, a cast or a constructor   nothing: no rerun is known to repeat it
//
// An id is fixed when its work is stored. So nodes of different releases agree on it, whichever has built it.

// lineage is what a cause passes on to the work that its turn adds, and to the calls that it makes.
type lineage struct {
	// origin stands in for the id of the cause if that may be another after a restore, and is otherwise "". The id of a
	// reminder's turn has its time, which a program usually computes from the clock.
	origin string
	// instance tells apart causes that have one id, and yet must each take effect: the posts of an idempotency key that
	// was used again after it had expired, or of a job that has run twice. Receipts count only within an instance. It
	// is "" where the id is unique.
	instance string
}

const instanceLength = 8

func newInstance() string { return rand.Text()[:instanceLength] }

var idEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

// deriveID returns an id in the form of rand.Text.
func deriveID(parts ...string) string { return idEncoding.EncodeToString([]byte(digestOf(parts...))) }

// positions counts the work of each sort that one run of a turn, or one attempt at a job, has added.
type positions struct {
	mu    sync.Mutex // a leaf
	count map[string]int
}

// maxPositions bounds the sorts that one run counts.
const maxPositions = 1 << 16

// next returns the id of the next work of a sort. Beyond maxPositions, that of a new sort is random.
func (p *positions) next(sort ...string) string {
	key := digestOf(sort...)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count[key] == 0 && len(p.count) == maxPositions {
		return rand.Text()
	}
	if p.count == nil {
		p.count = map[string]int{}
	}
	p.count[key]++
	return deriveID(key, strconv.Itoa(p.count[key]))
}

func (p *positions) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count = nil
}

// root is what the ids of a cause's work derive from.
func (c *cause) root() string {
	var message string
	if c.call != nil && c.call.idempotent { // a repeat with another message runs the handler
		message = c.call.digest
	}
	return digestOf(c.a.name, cmp.Or(c.origin, c.id()), message)
}

// instanceOfWork returns the instance of what a turn adds.
func (c *cause) instanceOfWork() string {
	if c.instance == "" && c.call != nil && (c.call.reusable() || c.call.idempotent) {
		return newInstance()
	}
	return c.instance
}

// identify gives an id to a post or a job of the open turn.
func (a *activation) identify(item *store.Item) {
	c := a.cause.Load()
	if c == nil {
		item.ID = rand.Text()
		return
	}
	item.ID = c.added.next(c.root(), item.To, item.Key, item.Name, item.Named)
	item.Instance = c.instanceOfWork()
	if c.postponed {
		item.ID = postponedID(item.ID, string(item.Data))
	} else {
		c.assigned = append(c.assigned, item.ID)
	}
}

// newReminderID returns the id of a reminder that the open turn sets: idLength characters, and then the instance.
func (a *activation) newReminderID(name string, at int64) string {
	c := a.cause.Load()
	if c == nil {
		return rand.Text()[:idLength]
	}
	id := deriveID(c.root(), "reminder", name)[:idLength] + c.instanceOfWork()
	if c.postponed {
		return postponedReminderID(id, at)
	}
	c.assigned = append(c.assigned, id)
	return id
}

// reminderCause returns the cause of the turn that handles a reminder. Its id is the one that earlier releases use.
// next is the following occurrence of a reminder that repeats. That identifies the turn: one that stands for several
// missed occurrences must get the ids of the latest, which may not have run before a restore.
func reminderCause(r store.Reminder, next time.Time) (id string, l lineage) {
	name, spec := splitReminder(r)
	own := reminderID(r)
	stable := own[:min(len(own), idLength)]
	l.instance = own[len(stable):]
	switch {
	case spec != "":
		l.origin = digestOf("reminder", stable, name, strconv.FormatInt(next.UnixMicro(), 10))
	case own != "":
		l.origin = digestOf("reminder", stable, name)
	}
	return fmt.Sprint("reminder ", own, " ", r.At, " ", name), l
}

// reidentifyPostponed changes the ids of the work of a run whose message is postponed. That run commits, too, so the
// positions must stay free for the run that handles the message.
func (a *activation) reidentifyPostponed(c *cause) {
	assigned := map[string]bool{}
	for _, id := range c.assigned {
		assigned[id] = true
	}
	changed := map[string]string{}
	for _, q := range a.changes.Items {
		if !q.Direct && assigned[q.ID] {
			changed[q.ID] = postponedID(q.ID, string(q.Data))
		}
	}
	for i, q := range a.changes.Items { // the row of a name has the id, too
		a.changes.Items[i].ID = cmp.Or(changed[q.ID], q.ID)
	}
	for i, r := range a.reminders {
		if id := reminderID(r); assigned[id] {
			a.reminders = slices.Clone(a.reminders)
			a.reminders[i].Name = withoutID(r).Name + idMark + postponedReminderID(id, r.At)
		}
	}
	c.postponed, c.assigned = true, nil
}

func postponedID(id, content string) string { return deriveID(id, "postponed", content) }

func postponedReminderID(id string, at int64) string {
	return postponedID(id, strconv.FormatInt(at, 10))[:idLength] + id[idLength:]
}

// identifyByContent gives an id to a post or a job that nothing keeps from being added twice. Its position alone would
// not do: a job that resumes where its last attempt has failed adds other work at the same positions.
func identifyByContent(ctx context.Context, item *store.Item) {
	var root string
	var added *positions
	if c, _ := turn.CauseOf(ctx).(*cause); c != nil {
		root, added = c.root(), &c.added
	} else if j := runningJobOf(ctx); j != nil {
		root, added = j.id, &j.added
	} else {
		item.ID = rand.Text()
		return
	}
	item.ID = added.next(root, "content", item.To, item.Key, item.Name, string(item.Data))
	item.Instance = newInstance()
}

// identifyByCall gives an id to a post that a journaled call adds.
func identifyByCall(n *nestedCall, item *store.Item) {
	item.ID = deriveID(cmp.Or(n.origin, n.receiptID()))
	item.Instance = n.cause.instanceOfWork()
}

// identifyResult gives an id to the post with the result or the failure of a job.
func identifyResult(job store.Item, post *store.Item) {
	post.ID = deriveID(job.ID, "result", post.Name)
	post.Instance = job.Instance
}
