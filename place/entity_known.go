// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
)

// knownEntities remembers where entities were lately. That may be wrong: who finds nobody there asks the shard.
type knownEntities struct {
	recent     [maxRecent]atomic.Pointer[knownEntity] // by hash: found without a lock
	limit      *knownLimit
	mu         sync.RWMutex
	young, old map[string]*knownEntity
}

// knownEntity is where one was, with the trial by which it is called.
type knownEntity struct {
	key    string
	by     *localKind
	entity any
	trial  any
	pid    banyan.PID
	cast   bool        // a note was sent there, and nobody tells whether it has come
	gone   atomic.Bool // it was not found there

	castsUntil atomic.Int64 // Unix nanoseconds; see leaseCasts
	castsLeft  atomic.Int32
}

// Nobody tells a sender that its cast found the process gone. The entity's node forwards such casts, but only for
// formerTime and only maxLate of them. So a process that the shard has named takes casts for a limited time and number.
const (
	maxCastLease   = formerTime / 2
	castsPerLookup = 64
)

// leaseCasts notes that the shard has just named the process.
func (e *knownEntity) leaseCasts() {
	lease := maxCastLease
	if idle := e.by.kind.d.idle; idle > 0 {
		lease = min(lease, idle/2)
	}
	e.castsLeft.Store(castsPerLookup)
	e.castsUntil.Store(time.Now().Add(lease).UnixNano())
}

// takesCast reports whether a cast may go to the process without asking the shard.
func (e *knownEntity) takesCast() bool {
	if left := time.Duration(e.castsUntil.Load() - time.Now().UnixNano()); left <= 0 || left > maxCastLease {
		return false
	}
	node, ok := e.by.shardOf(e.key).whereIs()
	return ok && node == e.pid.Node && e.castsLeft.Add(-1) >= 0
}

const (
	maxKnown  = 1 << 16 // in each of a node's other caches of processes
	maxRecent = 1 << 10

	// The known entities of all kinds take up to 1/knownShare of a node's memory budget, at knownSize bytes each.
	knownShare = 16
	knownSize  = 450
	// The bounds of a generation. The lower one keeps an entry until its casts have arrived: see knownEntity.cast.
	minGeneration = 1 << 12
	maxGeneration = 1 << 17
)

// knownLimit bounds the known entities of all kinds on a node. When their young generations together reach the limit,
// every kind drops its old one. So a busy kind gets the capacity that the others do not use.
type knownLimit struct {
	kinds      []*knownEntities // fixed before the node starts
	young      atomic.Int64
	generation atomic.Int64 // 0: maxGeneration
}

// resize sets the limit from a memory budget, which is 0 if there is none.
func (l *knownLimit) resize(budget uint64) {
	n := uint64(maxGeneration)
	if budget != 0 {
		n = min(max(budget/knownShare/knownSize/2, minGeneration), n)
	}
	l.generation.Store(int64(n))
}

// added counts a new entry of a young generation. No kind's lock may be held.
func (l *knownLimit) added() {
	if n := l.young.Add(1); n < cmp.Or(l.generation.Load(), maxGeneration) || !l.young.CompareAndSwap(n, 0) {
		return
	}
	for _, k := range l.kinds {
		k.mu.Lock()
		k.young, k.old = nil, k.young
		k.mu.Unlock()
	}
}

func (l *knownLimit) include(k *knownEntities) { k.limit, l.kinds = l, append(l.kinds, k) }

var keySeed = maphash.MakeSeed()

func (k *knownEntities) slot(key string) *atomic.Pointer[knownEntity] {
	return &k.recent[maphash.String(keySeed, key)%maxRecent]
}

// get gives the last one of a key, nil if none is known, and whether it may be there still.
func (k *knownEntities) get(key string) (e *knownEntity, there bool) {
	slot := k.slot(key)
	if e := slot.Load(); e != nil && e.key == key {
		return e, !e.gone.Load()
	}
	k.mu.RLock()
	e, young := k.young[key]
	if !young {
		e = k.old[key]
	}
	if e != nil {
		slot.Store(e) // before put can have a newer one
	}
	k.mu.RUnlock()
	if e == nil {
		return nil, false
	}
	if !young { // it is in use
		k.mu.Lock()
		added := k.young[key] == nil && k.old[key] == e && k.add(e)
		k.mu.Unlock()
		if added {
			k.limit.added()
		}
	}
	return e, !e.gone.Load()
}

func (k *knownEntities) put(e *knownEntity) {
	k.mu.Lock()
	if before := cmp.Or(k.young[e.key], k.old[e.key]); before != nil {
		before.gone.Store(true) // a handle that has it must not go on casting there
	}
	added := k.add(e)
	if before := k.slot(e.key).Swap(e); before != nil && before.key == e.key { // it may have outlived both generations
		before.gone.Store(true)
	}
	k.mu.Unlock()
	if added {
		k.limit.added()
	}
}

// add moves an entry to the young generation, and reports whether that has grown. With mu held.
func (k *knownEntities) add(e *knownEntity) bool {
	if k.young == nil {
		k.young = map[string]*knownEntity{}
	}
	before := len(k.young)
	k.young[e.key] = e
	delete(k.old, e.key)
	return len(k.young) > before
}

// remove drops the entry of a local process that has exited, because it keeps the process's memory alive.
func (k *knownEntities) remove(key string, pid banyan.PID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if e := cmp.Or(k.young[key], k.old[key]); e != nil && e.pid == pid {
		e.gone.Store(true)
		delete(k.young, key)
		delete(k.old, key)
	}
	if e := k.slot(key).Load(); e != nil && e.pid == pid {
		e.gone.Store(true)
		k.slot(key).CompareAndSwap(e, nil)
	}
}

// forget notes that nobody was found there.
func (k *knownEntities) forget(key string, pid banyan.PID) {
	if e, there := k.get(key); there && e.pid == pid {
		e.gone.Store(true)
	}
}
