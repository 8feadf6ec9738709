// SPDX-License-Identifier: Apache-2.0

package rowcache

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Row is a stored row. It is shared: only Decoded may change.
type Row struct {
	Key, Value []byte
	Version    uint64
	Decoded    atomic.Pointer[any] // for the reader's use
}

// rowOverhead and decodedFactor estimate the memory of a row together with its decoded form.
const (
	rowOverhead   = 256
	decodedFactor = 4
)

// Size is what a row counts against the capacity of a cache.
func Size(key, value []byte) int { return rowOverhead + len(key) + decodedFactor*len(value) }

func (r *Row) size() int { return Size(r.Key, r.Value) }

// maxGroups exceeds the number of every group.
const maxGroups = 512

// Cache belongs to one state store, and implements state.Cache. Any goroutine may use it.
type Cache struct {
	capacity int
	groups   [maxGroups]group
	size     atomic.Int64
	offers   atomic.Uint64 // made while it was full
	victim   atomic.Uint64 // the group that was last evicted from
}

// New returns a cache of about so many bytes.
func New(capacity int) *Cache { return &Cache{capacity: capacity} }

// Size returns the estimated bytes in the cache.
func (c *Cache) Size() int { return int(c.size.Load()) }

// MaxListSize is the largest sum of sizes that a list may have.
func (c *Cache) MaxListSize() int { return c.capacity / 4 }

// maxRowSize is the size of the largest single row.
func (c *Cache) maxRowSize() int { return c.capacity / 256 }

type group struct {
	header atomic.Pointer[Header] // nil unless it describes the group's newest state
	// epoch rises before and after the state is replaced, so it is odd meanwhile. It changes under mu.
	epoch atomic.Uint64

	mu      sync.RWMutex
	changed uint64 // the index of the last announced change
	// tableChanged is the same for the rows of each table, so that writes to others do not keep a scan from being
	// cached. Tables share its elements.
	tableChanged [32]uint64
	rows         map[string]*Row
	lists        map[listID]*list
	wide         map[uint32]listID // by table, its one list of several slots
	size         int
}

// lastChange returns where the index of the last announced change is kept that may concern a key.
func (g *group) lastChange(key []byte) *uint64 {
	if table, ok := txn.TableOf(key); ok {
		return &g.tableChanged[table%uint32(len(g.tableChanged))]
	}
	return &g.changed
}

// changeAll sets the index of the last change for all keys.
func (g *group) changeAll(index uint64) {
	g.changed = index
	for i := range g.tableChanged {
		g.tableChanged[i] = index
	}
}

// Header is what every view of a group's state at one index needs to know.
type Header struct {
	Index uint64
	Level uint8
	// NonePrepared is set once a reader has found that no transaction is prepared.
	NonePrepared atomic.Bool
}

func (c *Cache) grow(g *group, by int) {
	g.size += by
	c.size.Add(int64(by))
}

func (c *Cache) clear(g *group) {
	g.rows, g.lists, g.wide = nil, nil, nil
	c.grow(g, -g.size)
}

func (c *Cache) dropRow(g *group, key []byte) {
	if r := g.rows[string(key)]; r != nil {
		delete(g.rows, string(key))
		c.grow(g, -r.size())
	}
}

// Changing implements state.Cache.
func (c *Cache) Changing(id, index uint64, writes batchrepr.Reader) {
	defer c.evict()
	g := &c.groups[id]
	g.mu.Lock()
	defer g.mu.Unlock()
	g.changed = index
	g.header.Store(nil)
	level := txn.LevelKey(id)
	for {
		kind, key, stored, ok, err := writes.Next()
		if !ok && err == nil {
			return
		}
		if err == nil && txn.IsOfSession(key) { // ordinary commits delete ranges of these
			continue
		}
		isRow := kind == pebble.InternalKeyKindSet || kind == pebble.InternalKeyKindDelete
		if err != nil || !isRow || bytes.Equal(key, level) { // a table is cleared, or the group splits
			g.changeAll(index)
			c.clear(g)
			return
		}
		*g.lastChange(key) = index
		c.dropRow(g, key)
		if len(g.lists) > 0 {
			c.changeLists(g, key, stored, kind == pebble.InternalKeyKindDelete)
		}
	}
}

// Replacing implements state.Cache.
func (c *Cache) Replacing(id uint64) (done func()) {
	g := &c.groups[id]
	reset := func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.epoch.Add(1)
		g.changeAll(0)
		g.header.Store(nil)
		c.clear(g)
	}
	reset()
	return reset
}

// admitEvery is how many offers a full cache gets for each that it takes. Reads of far more rows than fit would
// otherwise pay for a cache that they never hit.
const admitEvery = 8

// admits reports whether the cache takes something of a size.
func (c *Cache) admits(size int) bool {
	return c.Size()+size <= c.capacity || c.offers.Add(1)%admitEvery == 0
}

// evict drops random rows and lists, from each group in turn, until the rest fits.
func (c *Cache) evict() {
	for c.Size() > c.capacity {
		g := &c.groups[c.victim.Add(1)%maxGroups]
		g.mu.Lock()
		c.evictFrom(g)
		g.mu.Unlock()
	}
}

// evictFrom frees a part of a group's share, so that few reads have to evict.
func (c *Cache) evictFrom(g *group) {
	keep := g.size - g.size/16
	for _, r := range g.rows {
		c.dropRow(g, r.Key)
		if g.size <= keep {
			return
		}
	}
	for id := range g.lists {
		c.dropList(g, id)
		if g.size <= keep {
			return
		}
	}
}

// Reader is the cache as seen from one state of a group. The zero value finds nothing and adds nothing.
type Reader struct {
	c     *Cache
	g     *group
	epoch uint64
	index uint64
}

// Open returns a Reader without an index, and the header of the group's newest state if that is known. Call it before
// the store is read.
func (c *Cache) Open(id uint64) (Reader, *Header) {
	g := &c.groups[id]
	epoch := g.epoch.Load()
	if epoch%2 == 1 {
		return Reader{}, nil
	}
	return Reader{c: c, g: g, epoch: epoch}, g.header.Load()
}

// At returns the Reader for a state that has at least the given index. Get and List need the exact one.
func (r Reader) At(index uint64) Reader {
	r.index = index
	return r
}

// IsNewest reports whether the state is still that of a header which Open has returned.
func (r Reader) IsNewest(h *Header) bool { return h != nil && r.g.header.Load() == h }

// isValid reports whether the group's state has not been replaced since Open.
func (r Reader) isValid() bool { return r.g.epoch.Load() == r.epoch }

// mayAdd reports whether a key is unchanged since the Reader's state. The key nil stands for the whole group. The
// caller holds the lock.
func (r Reader) mayAdd(key []byte) bool { return r.isValid() && r.index >= *r.g.lastChange(key) }

// AddHeader offers the header of the Reader's state.
func (r Reader) AddHeader(h *Header) {
	if r.g == nil {
		return
	}
	r.g.mu.Lock()
	defer r.g.mu.Unlock()
	if r.mayAdd(nil) {
		r.g.header.Store(h)
	}
}

// Newest returns the newest row of a key, or nil if that is not cached.
func (r Reader) Newest(key []byte) *Row {
	if r.g == nil {
		return nil
	}
	row, listed := r.find(key)
	if listed && r.admits(row.size()) { // a search of the list costs more than a lookup in the map
		r.At(row.index).add(row.Row)
	}
	return row.Row
}

// found is a row, and an index at which it is the newest.
type found struct {
	*Row
	index uint64
}

func (r Reader) find(key []byte) (row found, listed bool) {
	r.g.mu.RLock()
	defer r.g.mu.RUnlock()
	if !r.isValid() {
		return found{}, false
	}
	if row := r.g.rows[string(key)]; row != nil {
		return found{Row: row}, false
	}
	row = found{r.g.listed(key), r.g.changed}
	return row, row.Row != nil
}

// Get returns the row of a key in the Reader's state, or nil if that is not cached.
func (r Reader) Get(key []byte) *Row {
	if row := r.Newest(key); row != nil && row.Version <= r.index {
		return row
	}
	return nil
}

// Add offers a row of the Reader's state. It returns the cached copy, or nil.
func (r Reader) Add(key, value []byte, version uint64) *Row {
	if r.g == nil || !r.admits(Size(key, value)) {
		return nil
	}
	return r.add(newRow(key, value, version))
}

func (r Reader) admits(size int) bool { return size <= r.c.maxRowSize() && r.c.admits(size) }

func (r Reader) add(row *Row) *Row {
	defer r.c.evict()
	r.g.mu.Lock()
	defer r.g.mu.Unlock()
	if !r.mayAdd(row.Key) {
		return nil
	}
	if r.g.rows == nil {
		r.g.rows = map[string]*Row{}
	}
	r.c.dropRow(r.g, row.Key)
	r.g.rows[string(row.Key)] = row
	r.c.grow(r.g, row.size())
	return row
}

// newRow copies key and value into one allocation.
func newRow(key, value []byte, version uint64) *Row {
	b := append(append(make([]byte, 0, len(key)+len(value)), key...), value...)
	return &Row{Key: b[:len(key):len(key)], Value: b[len(key):], Version: version}
}
