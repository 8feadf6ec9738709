// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base32"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file builds the ids of all posts, jobs, reminders and log entries. Other systems see them, as in JobID, so
// work that is added again by a rerun, a retried dead letter or a restored cluster must get the same ones.
//
//	added by                               the id derives from
//	a turn, if it is a post                its cause, the receiver, type and name, and its content's rank
//	a turn, if it is a stored cast         the same, but apart from the posts; see also reidentifyEarly
//	a turn, if it is a job                 its cause, the type, the name or argument, and its position among equals
//	other work, or a turn's goroutine      that work, the name or content, and its position among equals
//	the result of a job                    the id of the job
//	a client, a constructor, a read, or    nothing: no rerun is known to repeat it
//	a cast that is not stored
//
// An id is fixed when its work is stored. So nodes of different releases agree on it, whichever has built it.

// lineage is what a cause passes on to the work that its turn adds, and to the calls that it makes.
type lineage struct {
	// origin stands in for the id of the cause, or is "". The id of a reminder's turn has its time, which may differ
	// after a restore. That of a nested call may depend on the build.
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
	count map[sortKey]int32
	free  map[sortKey][]int32 // the positions below count that transactions have released, in order: see nextIn
	token string              // see runToken
}

// sortKey is a result of digestOf.
type sortKey [16]byte

func keyOf(sort string) sortKey { return sortKey([]byte(sort)) }

// maxPositions bounds the sorts that one run counts, at about 40 bytes each.
const maxPositions = 1 << 22

// admit refuses a sort that could not be counted. The size of a commit bounds the work of a turn, which needs no check.
func (p *positions) admit(ctx context.Context, sort string) error {
	limit := cmp.Or(limitsOf(ctx).Positions, maxPositions)
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, known := p.count[keyOf(sort)]; known || len(p.count) < limit {
		return nil
	}
	return Permanent(fmt.Errorf("%w: one attempt can add %d different posts, jobs and runs: divide them among several jobs",
		ErrStateTooLarge, limit))
}

// next returns the id of the next work of a sort.
func (p *positions) next(sort string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == nil {
		p.count = map[sortKey]int32{}
	}
	p.count[keyOf(sort)]++
	return idAt(sort, int(p.count[keyOf(sort)]))
}

func idAt(sort string, position int) string { return deriveID(sort, strconv.Itoa(position)) }

// giveBack frees the position of work that may not have been added, so that the next try has the same id.
func (p *positions) giveBack(sort, id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := int(p.count[keyOf(sort)]); n > 0 && idAt(sort, n) == id {
		p.count[keyOf(sort)]--
	}
}

// unused reports whether no id has been given out.
func (p *positions) unused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.count) == 0
}

// root is what the ids of a cause's work derive from. It does not depend on the cause's message, which another build
// may send with other fields.
func (c *cause) root() string {
	return digestOf(c.a.name, cmp.Or(c.origin, c.id()), "")
}

// idempotentDigest returns the digest of an idempotent call, or "". A repeat with another message runs the handler.
func (c *cause) idempotentDigest() string {
	if c.call == nil || !c.call.idempotent {
		return ""
	}
	return c.call.digest
}

// instanceOfWork returns the instance of what a turn adds.
func (c *cause) instanceOfWork() string {
	if c.instance != "" || !c.mayShareID() {
		return c.instance
	}
	if c.call.workInstance == "" {
		c.call.workInstance = newInstance()
	}
	return c.call.workInstance
}

// mayShareID reports whether another cause may have the same id: see lineage.
func (c *cause) mayShareID() bool {
	return c.instance != "" || c.call != nil && (c.call.reusable() || c.call.idempotent)
}

// identify gives an id to a post or a job of the open turn. content is its message or argument.
func (w *turnWork) identify(item *store.Item, content reflect.Value) {
	a := w.a
	c := a.cause.Load()
	if c == nil {
		item.ID = rand.Text()
		return
	}
	name := item.Named
	if a.d.name == deskKind { // it adds one job in each turn: see cronTime
		name = ""
	} else if name == "" && content.IsValid() && item.To == "" {
		name = "\x00" + contentOf(content)
	}
	sort := digestOf(c.root(), item.To, item.Key, item.Name, name)
	item.ID = c.added.next(sort)
	var message string
	if content.IsValid() && item.To != "" {
		message = contentOf(content)
		if name == "" && !c.postponed {
			w.posts = append(w.posts, rankedPost{sort, message, item.ID})
		}
	}
	c.finishIdentity(item, message)
}

// identifyCast is identify for a stored cast. The reruns of a caller may read more or less often, and a read is never
// replayed, so its cause does not identify its casts.
func (w *turnWork) identifyCast(item *store.Item, content reflect.Value) {
	c := w.a.cause.Load()
	if c == nil || w.a.readOnly {
		item.ID = rand.Text()
		return
	}
	sort, message := digestOf(c.root(), "cast", item.To, item.Key, item.Name, ""), contentOf(content)
	item.ID = c.added.next(sort)
	if !c.postponed {
		w.storedCasts.unranked = append(w.storedCasts.unranked, rankedPost{sort, message, item.ID})
	}
	c.finishIdentity(item, message)
}

// finishIdentity is for an item that has the id of its position. message is the result of contentOf for a post.
func (c *cause) finishIdentity(item *store.Item, message string) {
	item.Repeat = c.repeatMark(item, message).Encode()
	item.Instance = c.instanceOfWork()
	if c.postponed {
		item.ID = postponedID(item.ID, string(item.Data))
	} else {
		c.assigned = append(c.assigned, item.ID)
	}
}

// rankedPost is a post of the open turn, with the id that its position has given it.
type rankedPost struct{ sort, content, id string }

// rankPosts exchanges ids among the posts of one type to one receiver, so that they follow the order of their contents,
// and not that of a map. A build whose messages have another field usually gives them the same order.
func (w *turnWork) rankPosts() {
	w.storedCasts.rank()
	posts := w.posts
	w.posts = nil
	if len(posts) < 2 {
		return
	}
	byID := map[string]*store.Item{}
	for i := range w.changes.Items {
		byID[w.changes.Items[i].ID] = &w.changes.Items[i].Item
	}
	exchangeIDs(posts, byID)
}

// rank is rankPosts for casts, which may leave the turn earlier.
func (c *openCasts) rank() {
	casts := c.unranked
	c.unranked = nil
	if len(casts) < 2 {
		return
	}
	byID := map[string]*store.Item{}
	for _, item := range c.items {
		byID[item.ID] = item
	}
	exchangeIDs(casts, byID)
}

// reidentifyEarly changes the ids of casts that commit ahead of their turn, in its flush with the given number. A rerun
// that does not get there may send other casts from the same positions.
func (c *openCasts) reidentifyEarly(flush int) {
	c.rank()
	for _, item := range c.items {
		item.ID = deriveID(item.ID, "early", strconv.Itoa(flush))
	}
}

func exchangeIDs(posts []rankedPost, byID map[string]*store.Item) {
	posts = slices.DeleteFunc(posts, func(p rankedPost) bool { return byID[p.id] == nil }) // it was refused
	coldsort.Stable(posts, func(a, b rankedPost) int { return cmp.Compare(a.sort, b.sort) })
	ranked := slices.Clone(posts)
	coldsort.Stable(ranked, func(a, b rankedPost) int {
		return cmp.Or(cmp.Compare(a.sort, b.sort), cmp.Compare(a.content, b.content))
	})
	for i, post := range ranked {
		byID[post.id].ID = posts[i].id
	}
}

// contentOf is equal for values that differ only in their times and in fields that are zero. It is "" for a value that
// cannot be compared.
func contentOf(v reflect.Value) string {
	content, _ := codec.Content(v, false)
	return string(content)
}

// newEntryID returns the id to store with a log entry of the open turn, or "" if no restore can repeat that turn.
func (w *turnWork) newEntryID(log string, entry reflect.Value, data []byte) string {
	c := w.a.cause.Load()
	if c == nil || c.call != nil && c.call.sort == stampNumbered {
		return ""
	}
	if c.mayShareID() { // a key that has expired may be used for another entry
		log += "\x00" + contentOf(entry)
	}
	id := c.added.next(digestOf(c.root(), "log", log))
	if c.postponed {
		return postponedID(id, string(data))
	}
	c.assigned = append(c.assigned, id)
	return id
}

// entryID returns Logged.ID. It depends on the key, because a backup can be restored under another.
func entryID(e store.LogEntry) string { return deriveID(e.Log, e.Key, cmp.Or(e.ID, string(e.Seq))) }

// newReminderID returns the id of a reminder that the open turn sets: idLength characters, and then the instance.
func (w *turnWork) newReminderID(name string, at int64) string {
	a := w.a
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
func (w *turnWork) reidentifyPostponed(c *cause) {
	a := w.a
	w.rankPosts()
	assigned := map[string]bool{}
	for _, id := range c.assigned {
		assigned[id] = true
	}
	changed := map[string]string{}
	for _, q := range w.changes.Items {
		if !q.Direct && assigned[q.ID] {
			changed[q.ID] = postponedID(q.ID, string(q.Data))
		}
	}
	for i, q := range w.changes.Items { // the row of a name has the id, too
		w.changes.Items[i].ID = cmp.Or(changed[q.ID], q.ID)
	}
	for _, item := range w.storedCasts.items {
		if assigned[item.ID] {
			item.ID = postponedID(item.ID, string(item.Data))
		}
	}
	for i, e := range w.changes.Log {
		if assigned[e.ID] {
			w.changes.Log[i].ID = postponedID(e.ID, string(e.Data))
		}
	}
	for i, r := range a.reminders.all() {
		if id := reminderID(r); assigned[id] {
			list := slices.Clone(a.reminders.all())
			list[i].Name = withoutID(r).Name + idMark + postponedReminderID(id, r.At)
			a.setReminders(list)
		}
	}
	c.postponed, c.assigned = true, nil
}

func postponedID(id, content string) string { return deriveID(id, "postponed", content) }

func postponedReminderID(id string, at int64) string {
	return postponedID(id, strconv.FormatInt(at, 10))[:idLength] + id[idLength:]
}

// scopeOf returns what the work derives from that is added with ctx outside a commit. added is nil if there is nothing.
func scopeOf(ctx context.Context) (root string, added *positions, _ error) {
	switch c := turn.CauseOf(ctx).(type) {
	case *cause:
		if c != nil {
			return c.root(), &c.added, nil
		}
	case *workRun:
		if err := c.ready(); err != nil {
			return "", nil, err
		}
		return c.root, &c.added, nil
	}
	return "", nil, nil
}

// NewID returns an ID for something that the work of ctx creates, such as an order. Use it in place of a random ID. The
// n-th call returns the same ID in each run of a turn, job, step, log entry or request with an idempotency key, so a
// retry sends the same messages. With any other context, the ID is random.
//
// Call NewID in a fixed order, and not from several goroutines. An ID has 26 characters, like one from [rand.Text].
func NewID(ctx context.Context) string {
	var scope string
	if r := runOf(ctx); r != nil && r.ready() == nil { // the next round of a job may have the same root
		scope = strconv.FormatUint(r.trail.Epoch(), 10)
	} else if c, _ := turn.CauseOf(ctx).(*cause); c != nil {
		c.idUsed.Store(true)
		if c.call != nil && c.call.reusable() {
			scope = c.call.digest // a key that has expired may be used for another message
		}
	}
	id, _ := internals{}.DeriveID(ctx, "\x00id"+scope) // after an error, the work cannot send the id to an entity
	return cmp.Or(id, rand.Text())
}

// DeriveID returns a new id for something of the given name that the turn or the job of ctx creates. The n-th call
// for a name returns the same id whenever that turn or job runs again, also after a restore. It returns "" for any
// other context.
func (internals) DeriveID(ctx context.Context, name string) (string, error) {
	root, added, err := scopeOf(ctx)
	if added == nil {
		return "", err
	}
	sort := digestOf(root, "derived", name)
	if err := added.admit(ctx, sort); err != nil && !inSavedTurn(ctx) {
		return "", err
	}
	return added.nextWith(ctx, sort)
}

// identifyDetached gives an id to a post or a job that does not commit with a turn. tx is its transaction, or nil.
// Without one, call failed if the work may not have been added.
//
// Its position alone would not do. Goroutines run in any order, and a rerun may add fewer jobs than the first run.
func identifyDetached(ctx context.Context, tx *db.Tx, item *store.Item, name string, content reflect.Value) (failed func(), _ error) {
	root, added, err := scopeOf(ctx)
	if added == nil {
		item.ID = rand.Text()
		return func() {}, err
	}
	var described []byte
	if name == "" {
		r := runOf(ctx)
		withTimes := r != nil && r.idsHaveTimes
		if withTimes && item.To != "" && r.repeat.Until != 0 { // the job of a repeated turn must give its post the same id
			withTimes = false
		}
		described, err = codec.Content(content, withTimes)
		if err != nil {
			described = item.Data
		}
	}
	sort := digestOf(root, "detached", item.To, item.Key, item.Name, name, string(described))
	if err := added.admit(ctx, sort); err != nil {
		return func() {}, err
	}
	item.Instance = newInstance()
	if tx != nil {
		item.ID = added.nextIn(tx, sort)
	} else {
		item.ID = added.next(sort)
	}
	id := item.ID
	return func() { added.giveBack(sort, id) }, nil
}

// identifyResult gives an id to the post with the result or the failure of a job.
func identifyResult(job store.Item, post *store.Item) {
	post.ID = deriveID(cmp.Or(job.Cause, job.ID), "result", post.Name)
	post.Instance = job.Instance
	post.Repeat = job.Repeat
}
