// SPDX-License-Identifier: Apache-2.0

package db

// A replica keeps a journal of the keys that it writes, for each table that has readers. A reader is the feed of a
// node (table_feed.go). The invariants:
//
//   - A journal has every key that its replica has written since the journal began, but for a prefix that all readers
//     have read or that did not fit. Whatever it cannot list, such as a snapshot, deletes it.
//   - Its ID is random. So a position means nothing to another replica, or after a restart.
//   - A reader is either about to read again, or is waiting. Every event prompts the readers that are waiting, once.

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
)

const (
	// maxJournalBytes bounds all journals of a store together.
	maxJournalBytes = 32 << 20
	// keyOverhead is the memory that a listed key takes in addition to its bytes.
	keyOverhead = 32
	// journalPageBytes bounds the keys of one read.
	journalPageBytes = 1 << 20
	// readerTimeout is how long a journal is kept for a reader that should have read again.
	readerTimeout = time.Minute
)

// partID names the part of a table that one group has.
type partID struct {
	Group uint64
	Table uint32
}

// position is a place in a journal. The zero value is in none.
type position struct {
	Journal uint64
	Offset  uint64 // how many keys are before it
}

type journal struct {
	id      uint64
	first   uint64   // the offset of keys[0]
	keys    []string // stored keys
	bytes   int
	readers map[banyan.Atom]*journalReader // by node; "" is this one

	// While these differ, the replica may be cut off from its group, and no reader may begin to wait.
	doubts, confirmed uint64

	prepared map[txn.Holder]time.Time // when the transactions that are about to write were first seen
}

type journalReader struct {
	offset  uint64 // it has all keys before this
	waiting bool
	due     time.Time // since when it should read again; valid unless waiting
	prompt  func()    // does not block; valid if waiting
}

// journalPage is the result of a read.
type journalPage struct {
	Next position
	// Keys were written between the given position and Next. Without Complete, others may have been too.
	Keys     [][]byte
	Complete bool
	// Waiting says that the reader gets a prompt at the next event. Otherwise it must read again.
	Waiting bool
	// Prepared says that a transaction is about to write. If its coordinator has died, only a later read resolves it.
	Prepared bool
}

// journals has those of one state store.
type journals struct {
	count atomic.Int64 // of all; while it is 0, a write costs nothing else

	mu         sync.Mutex
	all        map[partID]*journal
	bytes      int
	nextExpiry time.Time
}

func (j *journal) end() uint64 { return j.first + uint64(len(j.keys)) }

// open makes a node a reader of a journal, which it begins if there is none. A write that the journal misses was
// committed before open returned. If doubted is set, the caller must confirm the replica before it calls read.
func (js *journals) open(id partID, node banyan.Atom) (j *journal, doubts uint64, doubted bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	j = js.all[id]
	if j == nil {
		j = js.begin(id, rand.Uint64()>>2+1)
	}
	if j.readers[node] == nil {
		j.readers[node] = &journalReader{offset: j.end()}
	}
	j.readers[node].due = time.Now()
	return j, j.doubts, j.doubts != j.confirmed
}

func (js *journals) begin(id partID, journalID uint64) *journal {
	if js.all == nil {
		js.all = map[partID]*journal{}
	}
	j := &journal{id: journalID, doubts: 1, readers: map[banyan.Atom]*journalReader{}}
	js.all[id] = j
	js.count.Add(1)
	return j
}

// read returns the keys after a position. j and confirmed are results of open. ok is false if the journal or the
// reader has been removed since.
func (js *journals) read(
	id partID, j *journal, confirmed uint64, node banyan.Atom, from position, prompt func(),
) (page journalPage, ok bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	r := j.readers[node]
	if js.all[id] != j || r == nil {
		return page, false
	}
	j.confirmed = max(j.confirmed, confirmed)
	page.Complete = from.Journal == j.id && j.first <= from.Offset && from.Offset <= j.end()
	r.offset = j.end()
	if page.Complete {
		r.offset = from.Offset // the keys of this page stay, because the answer may be lost
	}
	page.Next = position{j.id, r.offset}
	for size := 0; page.Next.Offset < j.end() && size < journalPageBytes; page.Next.Offset++ {
		key := j.keys[page.Next.Offset-j.first]
		page.Keys = append(page.Keys, []byte(key))
		size += len(key) + keyOverhead
	}
	page.Waiting = len(page.Keys) == 0 && j.doubts == j.confirmed
	if page.Waiting {
		r.waiting, r.prompt = true, prompt
	}
	js.trim(j)
	return page, true
}

// trim forgets the keys that all readers have.
func (js *journals) trim(j *journal) {
	offset := j.end()
	for _, r := range j.readers {
		offset = min(offset, r.offset)
	}
	js.forget(j, max(offset, j.first))
}

// forget drops the keys before an offset.
func (js *journals) forget(j *journal, offset uint64) {
	gone := j.keys[:offset-j.first]
	for _, key := range gone {
		j.bytes -= len(key) + keyOverhead
		js.bytes -= len(key) + keyOverhead
	}
	clear(gone)
	j.first, j.keys = offset, j.keys[len(gone):]
	if len(j.keys) <= len(gone) { // frees the array
		j.keys = slices.Concat(j.keys)
	}
}

func (j *journal) wake() {
	for _, r := range j.readers {
		r.wake()
	}
}

func (r *journalReader) wake() {
	if r.waiting {
		r.waiting, r.due = false, time.Now()
		r.prompt()
	}
}

// applied records a committed batch.
func (js *journals) applied(group uint64, writes batchrepr.Reader) {
	if js.count.Load() == 0 {
		return
	}
	js.mu.Lock()
	defer js.mu.Unlock()
	js.expire()
	for {
		kind, key, _, ok, err := writes.Next()
		if err != nil {
			js.removeIf(func(id partID) bool { return id.Group == group })
		}
		if err != nil || !ok {
			return
		}
		js.record(group, kind, key)
	}
}

// record handles one write of a batch.
func (js *journals) record(group uint64, kind pebble.InternalKeyKind, key []byte) {
	if table, isRow := txn.TableOf(key); isRow {
		if kind == pebble.InternalKeyKindRangeDelete {
			js.remove(partID{group, table})
		} else if j := js.all[partID{group, table}]; j != nil {
			js.add(j, key)
		}
		return
	}
	if table, isLock := txn.LockedTable(key); isLock {
		if j := js.all[partID{group, table}]; j != nil && kind == pebble.InternalKeyKindSet {
			j.wake() // see journalPage.Prepared
		}
		return
	}
	if _, table, isMark := txn.CutMark(key); isMark && kind != pebble.InternalKeyKindSet {
		js.remove(partID{group, table}) // the table was dropped
		return
	}
	if child, isLevel := txn.CutLevel(key); isLevel && child != group {
		js.split(group, child)
	}
}

func (js *journals) add(j *journal, key []byte) {
	j.keys = append(j.keys, string(key))
	j.bytes += len(key) + keyOverhead
	js.bytes += len(key) + keyOverhead
	j.wake()
	if js.bytes <= maxJournalBytes {
		return
	}
	largest := j
	for _, other := range js.all {
		if other.bytes > largest.bytes {
			largest = other
		}
	}
	js.forget(largest, largest.end()-uint64(len(largest.keys)/2)) // the older half, so only the slowest readers scan
}

// split begins the journals of a new group. They have the IDs of the parent's, so its readers can start at offset 0.
func (js *journals) split(parent, child uint64) {
	for id, j := range js.all {
		if id.Group != parent {
			continue
		}
		if id := (partID{child, id.Table}); js.all[id] == nil {
			next := js.begin(id, j.id)
			for node := range j.readers {
				next.readers[node] = &journalReader{due: time.Now()}
			}
		}
		j.wake()
	}
}

// doubt makes the readers of the matching journals check that the replica still follows its group.
func (js *journals) doubt(match func(partID) bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for id, j := range js.all {
		if match(id) {
			j.doubts++
			j.wake()
		}
	}
}

// disconnected lets the readers of a node expire, unless it returns in time.
func (js *journals) disconnected(node banyan.Atom) {
	js.mu.Lock()
	defer js.mu.Unlock()
	for _, j := range js.all {
		if r := j.readers[node]; r != nil {
			r.wake()
		}
	}
}

// release removes a reader. It prompts it, because the node may have begun another feed meanwhile.
func (js *journals) release(id partID, node banyan.Atom) {
	js.mu.Lock()
	defer js.mu.Unlock()
	if j := js.all[id]; j != nil && j.readers[node] != nil {
		j.readers[node].wake()
		js.removeReader(id, j, node)
	}
}

// expire removes the readers that are overdue.
func (js *journals) expire() {
	now := time.Now()
	if now.Before(js.nextExpiry) {
		return
	}
	js.nextExpiry = now.Add(readerTimeout / 2)
	for id, j := range js.all {
		for node, r := range j.readers {
			if !r.waiting && now.Sub(r.due) > readerTimeout {
				js.removeReader(id, j, node)
			}
		}
	}
}

func (js *journals) removeReader(id partID, j *journal, node banyan.Atom) {
	delete(j.readers, node)
	js.trim(j)
	if len(j.readers) == 0 {
		js.remove(id)
	}
}

// invalidate deletes the journals that match.
func (js *journals) invalidate(match func(partID) bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	js.removeIf(match)
}

func (js *journals) removeIf(match func(partID) bool) {
	for id := range js.all {
		if match(id) {
			js.remove(id)
		}
	}
}

func (js *journals) remove(id partID) {
	if j := js.all[id]; j != nil {
		delete(js.all, id)
		js.count.Add(-1)
		js.bytes -= j.bytes
		j.wake()
	}
}

// ages returns for how long each of the transactions that are now prepared has been so, at least.
func (js *journals) ages(j *journal, writers []txn.Holder) (ages []time.Duration) {
	js.mu.Lock()
	defer js.mu.Unlock()
	now, before := time.Now(), j.prepared
	j.prepared = make(map[txn.Holder]time.Time, len(writers))
	for _, h := range writers {
		since, known := before[h]
		if !known {
			since = now
		}
		j.prepared[h] = since
		ages = append(ages, now.Sub(since))
	}
	return ages
}
