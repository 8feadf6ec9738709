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
	mu         sync.RWMutex
	young, old map[string]*knownEntity
}

// knownEntity is where one was, with the trial by which it is called.
type knownEntity struct {
	key    string
	by     *localKind
	entity any //lint:any an Entity of the kind's type
	trial  any //lint:any a trial of it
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
	maxKnown  = 1 << 16 // in each of the two maps
	maxRecent = 1 << 10
)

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
		if k.young[key] == nil {
			k.add(e)
		}
		k.mu.Unlock()
	}
	return e, !e.gone.Load()
}

func (k *knownEntities) put(e *knownEntity) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if before := cmp.Or(k.young[e.key], k.old[e.key]); before != nil {
		before.gone.Store(true) // a handle that has it must not go on casting there
	}
	k.add(e)
	k.slot(e.key).Store(e)
}

// add puts it into the young ones. mu is held.
func (k *knownEntities) add(e *knownEntity) {
	if k.young == nil || len(k.young) >= maxKnown {
		k.young, k.old = map[string]*knownEntity{}, k.young
	}
	k.young[e.key] = e
}

// forget notes that nobody was found there.
func (k *knownEntities) forget(key string, pid banyan.PID) {
	if e, there := k.get(key); there && e.pid == pid {
		e.gone.Store(true)
	}
}
