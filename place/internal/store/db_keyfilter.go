// SPDX-License-Identifier: Apache-2.0

package store

import (
	"hash/maphash"
	"sync"
)

// The lookup of a key that has no record costs a tenth to a quarter of its first call. Only the holder adds records to
// a shard, so a Bloom filter of their keys can answer instead.
//
// The holder fills the filter by a scan, which such lookups pay for: each earns it a few rows. So a shard that gets no
// new keys is never scanned, and no shard spends much more on scans than it would have spent on lookups.

const (
	filterPageRows  = 256
	filterPageBytes = 64 << 10
	missEarns       = filterPageBytes / 16 // bytes of the scan

	// A filter has 16 bits for each key of its capacity, and is wrong about 1 % of absent keys when it is full.
	keysPerWord   = 4
	minFilterKeys = 1 << 10
	maxFilterKeys = 1 << 20 // a shard that keeps filling this goes without
	filterGrowth  = 4
)

// keyFilter knows keys that a shard has no record for. Its zero value knows none.
type keyFilter struct {
	mu       sync.Mutex
	current  *filterRound // nil until a scan begins
	tooLarge bool
	credit   int  // bytes that the scan may read; negative after a large page
	scanning bool // a page is being read
}

// filterRound is a filter from its first page until it is full. Keys cannot be removed, so it then starts over.
//
// It has the key of each commit that has ended since it was made. Its scan begins after that, and sees the others.
type filterRound struct {
	words    []uint64
	keys     int // that have set a bit
	scanned  int
	next     Key // of the scan
	complete bool
}

func newFilterRound(capacity int) *filterRound {
	return &filterRound{words: make([]uint64, capacity/keysPerWord), next: stateKey("")}
}

// bitsOf returns the word of a key, and its four bits there.
func (r *filterRound) bitsOf(key string) (word *uint64, bits uint64) {
	h := maphash.String(nameSeed, key)
	for range 4 {
		bits |= 1 << (h % 64)
		h /= 64
	}
	return &r.words[h%uint64(len(r.words))], bits
}

// lacks reports whether the shard certainly has no record for key.
func (f *keyFilter) lacks(key string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == nil || !f.current.complete {
		return false
	}
	word, bits := f.current.bitsOf(key)
	return *word&bits != bits
}

// committed takes the rows of a commit that has ended. One that has failed may have been applied, so it counts too.
func (f *keyFilter) committed(writes []Row) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.add(writes)
}

// add is called with mu held.
func (f *keyFilter) add(rows []Row) {
	r := f.current
	if r == nil {
		return
	}
	for _, row := range rows {
		if row.Key.Family != familyState || row.Delete {
			continue
		}
		if word, bits := r.bitsOf(row.Key.Name); *word&bits != bits {
			*word |= bits
			r.keys++
		}
	}
	if r.keys <= len(r.words)*keysPerWord {
		return
	}
	// Only the scan tells how many of the keys still exist.
	f.current, f.tooLarge = nil, r.scanned > maxFilterKeys/2
	if !f.tooLarge {
		f.current = newFilterRound(min(max(filterGrowth*r.scanned, minFilterKeys), maxFilterKeys))
	}
}

// forget starts over.
func (f *keyFilter) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.current = nil
}

// missed counts a lookup that has found nothing. If it returns a round, read a page at from, and call scanned.
func (f *keyFilter) missed() (r *filterRound, from Key) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tooLarge || f.current != nil && f.current.complete {
		return nil, Key{}
	}
	f.credit += missEarns
	if f.scanning || f.credit < filterPageBytes {
		return nil, Key{}
	}
	if f.current == nil {
		f.current = newFilterRound(minFilterKeys)
	}
	f.scanning = true
	return f.current, f.current.next
}

// scanned takes the page that missed has asked for.
func (f *keyFilter) scanned(r *filterRound, page []Row, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	size := sizeOfRows(page)
	f.credit -= max(size, filterPageBytes)
	f.scanning = false
	if err != nil || r != f.current {
		return
	}
	r.scanned += len(page)
	r.complete = len(page) < filterPageRows && size <= filterPageBytes
	if !r.complete {
		r.next = page[len(page)-1].Key.Next()
	}
	f.add(page)
}

// fillFilter is called after a lookup of a record has found nothing.
func (r *dbRows) fillFilter() {
	round, from := r.keys.missed()
	if round == nil {
		return
	}
	if r.fence.Load() == 0 { // a commit that failed before the round began may still be applied
		r.keys.scanned(round, nil, errFenceChanged)
		return
	}
	r.d.spawn(func() {
		page, err := r.readShared(r.d.life, r.id.from(from), pageLimit{filterPageRows, filterPageBytes})
		r.keys.scanned(round, page, err)
	})
}
