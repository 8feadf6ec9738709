// SPDX-License-Identifier: Apache-2.0

package premise

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
)

// Repeat is how a call that has changed nothing is repeated.
type Repeat uint8

const (
	// Reopen lets the call take effect.
	Reopen Repeat = iota
	// Probe returns a new reply, provided that the call again changes nothing.
	Probe
	// Replay returns the stored outcome.
	Replay
)

// Row says that a run has sent something after an outcome.
type Row struct {
	// Follower is the id of the latest such send, or Untracked. It is "" only if there is no row.
	Follower string
	// Reply is the outcome of a read. A call has none here, because its receiver stores it.
	Reply []byte
}

// Untracked is a follower that no later run can show to have had no effect.
const Untracked = "*"

// Store has the rows of some work.
type Store interface {
	// Find returns a row for each id.
	Find(ctx context.Context, ids ...string) ([]Row, error)
	// Edit replaces rows in one transaction, and deletes those that become zero. It may call edit again for an index.
	Edit(ctx context.Context, ids []string, edit func(i int, stored Row) Row) error
}

const (
	// window is how many rows of a list follow each send. Older ones become Untracked, which keeps the cost linear.
	window = 4
	// These bound one transaction. A single reply may be larger.
	editRows, editSize = 256, 1 << 20
	// maxHeld bounds the replies that a run holds in memory, and maxEntries their number.
	maxHeld, maxEntries = 16 << 20, 1 << 22
)

// ErrTooMany refuses a read beyond maxEntries.
var ErrTooMany = errors.New("one attempt can make 4,194,304 different reads: divide them among several jobs")

// Run follows one run of some work. It is safe for concurrent use.
type Run struct {
	store Store
	first bool
	lost  []byte
	// editing is held across a change of rows. It is a channel because a wait for a mutex stops virtual time.
	editing chan struct{}

	mu        sync.Mutex // a leaf
	entries   map[string]*entry
	anywhere  list             // the calls that no effect has followed
	receivers map[string]*list // the calls and reads since the run has last changed their receiver
	harmless  map[string]bool  // the sends whose receivers have reported that they have changed nothing
	held      []*entry         // the reads whose replies may be in memory, oldest first
	heldSize  int
	replayed  string // a receiver whose earlier reply this run has got, or ""
}

// entry is a row that the run may have to write.
type entry struct {
	id       string
	reply    []byte
	changed  bool   // reply is not stored
	follower string // in the stored row, or "" if the run has not written that
	own      bool   // no other run has built on it
	isRecent bool
	followed bool // a send has begun after it
}

// list has entries that the same sends follow.
type list struct {
	recent, older []*entry
	awaits        string // the latest send
	// changes counts the sends that may have changed the receiver, of which lastChange is the latest.
	changes    int
	lastChange string
}

// Begin starts a run. first says that no earlier one has sent anything. lost is the outcome that stands for a reply
// which the run has had no memory for.
func Begin(s Store, first bool, lost []byte) *Run {
	return &Run{store: s, first: first, lost: lost, editing: make(chan struct{}, 1)}
}

func probeID(call string) string  { return "p" + call }
func replayID(call string) string { return "r" + call }

// Repeat returns how a call is repeated if an earlier run has made it without an effect.
func (r *Run) Repeat(ctx context.Context, to, call string) (Repeat, error) {
	if r.first {
		return Reopen, nil
	}
	rows, err := r.store.Find(ctx, replayID(call), probeID(call))
	if err != nil {
		return Replay, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.binds(replayID(call), rows[0]):
		r.replayed = to
		return Replay, nil
	case r.binds(probeID(call), rows[1]):
		return Probe, nil
	}
	return Reopen, nil
}

// binds reports whether a run may have built on the outcome of a stored row. With mu held.
func (r *Run) binds(id string, stored Row) bool {
	if e := r.entries[id]; e != nil && e.own {
		return false
	}
	return stored.Follower != "" && !r.harmless[stored.Follower]
}

// Read is called with the outcome of a read, which is nil if there has been no answer. It returns the outcome that the
// run must use instead, or nil. The row is looked up after the read, because a concurrent run stores it before the
// change that the read may have seen.
func (r *Run) Read(ctx context.Context, to, query string, outcome []byte) (earlier []byte, _ error) {
	r.mu.Lock()
	id := replayID(strconv.Quote(to) + strconv.Itoa(r.at(to).changes) + " " + query)
	full := len(r.entries) >= maxEntries
	r.mu.Unlock()
	if full {
		return nil, ErrTooMany
	}
	rows := []Row{{}}
	if !r.first {
		var err error
		rows, err = r.store.Find(ctx, id)
		if err != nil {
			return nil, err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.binds(id, rows[0]) {
		r.replayed = to
		earlier, outcome = rows[0].Reply, rows[0].Reply
	}
	if outcome != nil {
		r.hold(r.at(to), id, outcome)
	}
	return earlier, nil
}

// hold adds a read to a list. With mu held.
func (r *Run) hold(l *list, id string, reply []byte) {
	e := r.add(l, id)
	if bytes.Equal(e.reply, reply) {
		return
	}
	if len(e.reply) <= len(r.lost) {
		r.held = append(r.held, e)
	}
	r.setReply(e, reply)
	e.changed = true
	if !e.isRecent {
		e.isRecent = true
		l.recent = append(l.recent, e)
	}
	for r.heldSize > maxHeld && len(r.held) > 0 {
		r.setReply(r.held[0], r.lost)
		r.held = r.held[1:]
	}
}

func (r *Run) setReply(e *entry, reply []byte) {
	r.heldSize += len(reply) - len(e.reply)
	e.reply = reply
}

func (r *Run) at(to string) *list {
	if r.receivers[to] == nil {
		if r.receivers == nil {
			r.receivers = map[string]*list{}
		}
		r.receivers[to] = &list{}
	}
	return r.receivers[to]
}

// add returns the entry with an id, which it adds to l if it is new. With mu held.
func (r *Run) add(l *list, id string) *entry {
	if r.entries[id] == nil {
		if r.entries == nil {
			r.entries = map[string]*entry{}
		}
		r.entries[id] = &entry{id: id, isRecent: true}
		l.recent = append(l.recent, r.entries[id])
	}
	return r.entries[id]
}

// Unchanged records a call that has been answered, and has changed nothing.
func (r *Run) Unchanged(to, call string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(&r.anywhere, probeID(call))
	r.add(r.at(to), replayID(call))
}

// Harmless records that the receiver of a send has reported that it has had no effect, in this run or an earlier one.
func (r *Run) Harmless(send string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.harmless == nil {
		r.harmless = map[string]bool{}
	}
	r.harmless[send] = true
}

// Changed records a send that may have had an effect. The rows that it has followed are there to stay.
func (r *Run) Changed(to, send string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.harmless, send)
	r.settle(&r.anywhere)
	l := r.at(to)
	r.settle(l)
	if send == Untracked || send != l.lastChange { // the retry of a call that has timed out is the same change
		l.changes++
	}
	l.lastChange = send
}

// settle forgets the entries of l that a send has followed. With mu held.
func (r *Run) settle(l *list) {
	drop := func(e *entry) bool {
		if e.followed {
			delete(r.entries, e.id)
			r.setReply(e, nil)
		}
		return e.followed
	}
	l.recent = slices.DeleteFunc(l.recent, drop)
	l.older = slices.DeleteFunc(l.older, drop)
}

// Replayed returns a receiver whose reply to an earlier run this one has got because of a later change, or "".
func (r *Run) Replayed() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.replayed
}
