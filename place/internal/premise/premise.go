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
	// Follower is the id of the next send, or Untracked. It is "" only if there is no row.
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
	// builtOn counts, for each query, the reads that a change has followed. So the id of a read does not depend on the
	// order in which the run makes different ones.
	builtOn  map[string]int
	sends    map[string]sendState
	pending  int      // how many of sends are
	held     []*entry // the reads whose replies may be in memory, oldest first
	heldSize int
	replayed string // a receiver whose earlier reply this run has got, or ""
}

// sendState is what a run knows about a send. It is zero if the run has not made it.
type sendState uint8

const (
	pending sendState = 1 + iota
	// undelivered has had no effect in this run, and says nothing about another.
	undelivered
	// failed and answered have had no effect in any run. Only the outcome of an answered one is stored.
	failed
	answered
	// changed may have had an effect.
	changed
)

func (s sendState) isHarmless() bool { return s == failed || s == answered }

// entry is a row that the run may have to write.
type entry struct {
	id       string
	query    string // "" for a call
	reply    []byte
	follower string // in the stored row, or "" if no send has followed it
	created  bool   // this run has created the row
	// unstored says that the run has got the outcome since it last wrote the row.
	unstored   bool
	isUnlinked bool
}

// list has entries that the same sends follow.
type list struct {
	entries []*entry
	// unlinked has those whose rows may not lead to the next send.
	unlinked []*entry
}

// Begin starts a run. first says that no earlier one has sent anything. lost is the outcome that stands for a reply
// which the run has had no memory for.
func Begin(s Store, first bool, lost []byte) *Run {
	return &Run{store: s, first: first, lost: lost, editing: make(chan struct{}, 1), sends: map[string]sendState{}}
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

// binds reports whether another run may have built on the outcome of a stored row. With mu held.
func (r *Run) binds(id string, stored Row) bool {
	e := r.entries[id]
	return stored.Follower != "" && (e == nil || !e.created)
}

// Read is called with the outcome of a read, which is nil if there has been no answer. It returns the outcome that the
// run must use instead, or nil. The row is looked up after the read, because a concurrent run stores it before the
// change that the read may have seen.
func (r *Run) Read(ctx context.Context, to, query string, outcome []byte) (earlier []byte, _ error) {
	query = strconv.Quote(to) + query
	r.mu.Lock()
	id := replayID(strconv.Itoa(r.builtOn[query]) + query)
	full := len(r.entries)+len(r.builtOn) >= maxEntries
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
		r.hold(r.at(to), id, query, outcome)
	}
	return earlier, nil
}

// hold adds a read to a list. With mu held.
func (r *Run) hold(l *list, id, query string, reply []byte) {
	if e := r.entries[id]; e != nil && bytes.Equal(e.reply, reply) {
		return
	}
	e := r.add(l, id)
	e.query = query
	if len(e.reply) <= len(r.lost) {
		r.held = append(r.held, e)
	}
	r.setReply(e, reply)
	for r.heldSize > maxHeld && len(r.held) > 0 {
		if oldest := r.held[0]; oldest.reply != nil { // else it is settled
			r.setReply(oldest, r.lost)
		}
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

// add returns the entry with an id, which the next send must follow. With mu held.
func (r *Run) add(l *list, id string) *entry {
	e := r.entries[id]
	if e == nil {
		if r.entries == nil {
			r.entries = map[string]*entry{}
		}
		e = &entry{id: id}
		r.entries[id] = e
		l.entries = append(l.entries, e)
	}
	if !e.isUnlinked {
		l.unlinked = append(l.unlinked, e)
	}
	e.isUnlinked, e.unstored = true, true
	return e
}

// setState is called with mu held.
func (r *Run) setState(send string, state sendState) {
	if r.sends[send] == pending {
		r.pending--
	}
	if state == pending {
		r.pending++
	}
	r.sends[send] = state
}

// Unchanged records a call that has been answered, and has not changed its receiver.
func (r *Run) Unchanged(to, call string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sends[call] == failed {
		r.sends[call] = answered
	}
	r.add(&r.anywhere, probeID(call))
	r.add(r.at(to), replayID(call))
}

// Harmless records that the receiver of a send has reported that it has had no effect, in this run or an earlier one.
func (r *Run) Harmless(send string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.setState(send, failed)
}

// Undelivered records a send that has not reached its receiver.
func (r *Run) Undelivered(send string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sends[send] == pending {
		r.setState(send, undelivered)
	}
}

// Changed records a send that may have had an effect. The rows that it has followed are there to stay. It reports false
// for the retry of such a send, as after a timeout.
func (r *Run) Changed(to, send string) (isNew bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isNew = r.sends[send] != changed || send == Untracked
	r.setState(send, changed)
	r.settle(&r.anywhere, !isNew)
	r.settle(r.at(to), !isNew)
	return isNew
}

// settle forgets the entries of l that a send has followed, or all of them. With mu held.
func (r *Run) settle(l *list, all bool) {
	isSettled := func(e *entry) bool { return all || e.follower != "" }
	for _, e := range l.entries {
		if !isSettled(e) { // another goroutine has got it meanwhile
			continue
		}
		delete(r.entries, e.id)
		r.setReply(e, nil)
		if e.query != "" && e.follower != "" {
			if r.builtOn == nil {
				r.builtOn = map[string]int{}
			}
			r.builtOn[e.query]++
		}
	}
	l.entries = slices.DeleteFunc(l.entries, isSettled)
	l.unlinked = slices.DeleteFunc(l.unlinked, isSettled)
}

// Replayed returns a receiver whose reply to an earlier run this one has got because of a later change, or "".
func (r *Run) Replayed() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.replayed
}
