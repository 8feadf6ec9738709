// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"context"
	"math"
	"runtime"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
)

// Event tells of a row that a table gave up by itself. It is sent to the process that the option Events names.
type Event[K comparable, V any] struct {
	Table banyan.Atom
	What  Why
	Key   K
	Value V
}

// Immutable: the row has left the table, and was copied if somebody else may hold it.
func (Event[K, V]) Immutable() {}

// Why is what happened to the row of an Event.
type Why uint8

// What may happen to a row.
const (
	Expired Why = iota + 1 // its time was over
	Evicted                // it had to make room
)

// String is the word for it.
func (w Why) String() string {
	if w == Expired {
		return "expired"
	}
	return "evicted"
}

// tellRows prepares the sending of events.
func tellRows[K comparable, V any](c *core[K, V], i *info, to banyan.PID) {
	ctx := banyan.NoWait(i.node.Context(context.Background()))
	c.notify = func(e Event[K, V]) {
		e.Table = i.name
		c.tell(ctx, to, func() any { e.Value = c.copies.out(e.Value); return e })
	}
}

// tell sends an event. A Clone of the user's that panics costs the event, and neither the table nor who happened to
// make room.
func (c *core[K, V]) tell(ctx context.Context, to banyan.PID, event func() any) {
	var e any
	err := func() (err error) {
		defer guard.Catch(&err, "Clone")
		e = event()
		return nil
	}()
	if err != nil || banyan.Send(ctx, to, e) != nil {
		c.stats.eventsLost.Add(1)
	}
}

// Expire makes a row expire that long from now, and reports whether the row exists. A negative duration, such as the
// time until a past deadline, expires it at once. Exactly 0 makes it permanent. Either holds as for [Table.InsertFor].
func (t Table[K, V]) Expire(k K, after time.Duration) (ok bool, err error) {
	if !t.write.ok() {
		return false, t.info.void("expire")
	}
	c := t.core
	var e expiry
	switch {
	case after != 0:
		e = expiry{c.in(after), fixed}
	case c.ttl > 0: // the next change must not give it the TTL
		e = expiry{never, fixed}
	}
	err = withLock(t, k, func(b *block[K, V]) error {
		if _, ok = b.rows.get(k); ok {
			c.setDue(b, k, e)
		}
		return nil
	})
	return ok, err
}

// expiry is when a row expires. The zero value is that of a permanent row.
type expiry struct {
	at   int64 // on the table's clock; in a file, Unix nanoseconds
	kind expiryKind
}

// expiryKind says where a deadline comes from. The numbers are stored in files.
type expiryKind uint8

const (
	permanent expiryKind = iota // there is none
	sliding                     // from the table's TTL: each write renews it
	fixed                       // from InsertFor or Expire: changes of the row keep it
)

// never is later than any clock can count.
const never = math.MaxInt64

// shifted returns at + by, or never if that overflows.
func shifted(at, by int64) int64 {
	if at == never || by > 0 && at > never-by {
		return never
	}
	return at + by
}

// in returns the time that is d from now, or now if d is negative.
func (c *core[K, V]) in(d time.Duration) int64 { return shifted(c.clock(), int64(max(d, 0))) }

// byTTL returns the expiry of a row that is inserted now.
func (c *core[K, V]) byTTL() expiry {
	if c.ttl == 0 {
		return expiry{}
	}
	return expiry{c.in(c.ttl), sliding}
}

// afterChange returns the expiry of a row whose value is changed now. With b locked.
func (c *core[K, V]) afterChange(b *block[K, V], k K) expiry {
	if e, _ := b.due.get(k); e.kind == fixed || c.ttl == 0 {
		return e
	}
	return c.byTTL()
}

// afterLoad returns the expiry of a row that is loaded now, and had e when it was saved.
func (c *core[K, V]) afterLoad(e expiry) expiry {
	ttl := c.byTTL()
	if e.kind == permanent || e.kind == sliding && ttl.before(e) { // the TTL may have been shortened
		return ttl
	}
	return e
}

// before reports whether e is a deadline, and other is a later one or none.
func (e expiry) before(other expiry) bool {
	return e.kind != permanent && (other.kind == permanent || e.at < other.at)
}

func (c *core[K, V]) setDue(b *block[K, V], k K, e expiry) {
	if e.kind == permanent {
		b.due.del(k)
		return
	}
	if b.due == nil {
		c.timed.Store(true)
	}
	b.due = b.due.with(k, e)
}

// gaveUp counts and reports rows that have left the table, with nothing locked.
func (c *core[K, V]) gaveUp(why Why, list []row[K, V]) {
	if why == Expired {
		c.stats.expired.Add(uint64(len(list)))
	} else {
		c.stats.evicted.Add(uint64(len(list)))
	}
	if c.notify == nil {
		return
	}
	for _, x := range list {
		c.notify(Event[K, V]{What: why, Key: x.k, Value: x.v})
	}
}

// sweepSoon sweeps on a goroutine of its own, one at a time: the table may have a function of the user's that stands
// still with a block locked, which is nothing to other tables.
func (c *core[K, V]) sweepSoon() {
	if !c.timed.Load() && !c.untidy.Load() || !c.sweeping.CompareAndSwap(false, true) {
		return
	}
	go func() {
		defer c.sweeping.Store(false)
		if c.foreign {
			defer func() { _ = recover() }() // who asks for the odd key gets the panic
		}
		c.sweep()
	}()
}

// sweep removes the rows that have expired and joins sparse blocks, block by block.
func (c *core[K, V]) sweep() {
	c.untidy.Store(false)
	for at := (cursor[K]{}); !at.end; {
		if next, out, alive := c.sweepBlock(c.dir.at(at)); alive {
			at = next
			if len(out) > 0 {
				c.gaveUp(Expired, out)
			}
		}
	}
}

func (c *core[K, V]) sweepBlock(b *block[K, V]) (next cursor[K], out []row[K, V], alive bool) {
	b.mu.Lock()
	defer func() {
		if alive {
			c.unlockSmaller(b)
		} else {
			b.mu.Unlock()
		}
	}()
	if b.dead {
		return next, nil, false
	}
	next = c.dir.next(b)
	now := c.clock()
	for k, due := range b.due.all() {
		if due.at > now {
			continue
		}
		if len(out) == 0 {
			c.ownCounted(b)
		}
		v, _ := b.rows.get(k)
		c.remove(b, k)
		out = append(out, row[K, V]{k, v})
	}
	return next, out, true
}

// reclaimPause, times the capacity, is the least time between two sweeps of reclaim. It keeps refused writes cheap.
const reclaimPause = 100 * time.Nanosecond

// reclaim sweeps a full table, so that expired rows do not cause ErrFull. It reports whether it has.
func (c *core[K, V]) reclaim() bool {
	now, at := c.clock(), c.reclaimAt.Load()
	if !c.timed.Load() || now < at || !c.reclaimAt.CompareAndSwap(at, now+c.capacity*int64(reclaimPause)) {
		return false
	}
	c.sweep()
	return true
}

// makeRoom gives up one row, whose place is held for who called. again is false if there is none to give up: others
// hold the places of all rows, for writes that run too long to wait for.
func (c *core[K, V]) makeRoom(k K, try int) (held, again bool) {
	switch {
	case c.evict(k):
		return true, true
	case try < roomYields:
		runtime.Gosched()
	case try < roomYields+roomWaits:
		time.Sleep(time.Millisecond)
	default:
		return false, false
	}
	return false, true
}

// How long a write waits for a table in which every place belongs to another write just now, which takes a cap of
// very few rows.
const (
	roomYields = 100
	roomWaits  = 1000
)

// evict gives up one row and keeps its place; false if there is none.
func (c *core[K, V]) evict(k K) bool {
	start := func() *block[K, V] {
		if _, ordered := c.dir.(orderedDirectory[K, V]); ordered {
			return c.dir.first()
		}
		b, _ := c.dir.find(k)
		return b
	}
	at := start()
	for first, wrapped := at, false; ; {
		x, next, state := c.evictFrom(at)
		switch {
		case state == gaveRow:
			c.gaveUp(Evicted, []row[K, V]{x})
			return true
		case state == replaced: // look again from the beginning
			at = start()
			first, wrapped = at, false
			continue
		case next == nil && !wrapped:
			next, wrapped = c.dir.first(), true
		}
		if next == nil || next == first {
			return false
		}
		at = next
	}
}

// evicted is what became of a try to evict a row from a block.
type evicted uint8

const (
	noRow evicted = iota
	gaveRow
	replaced
)

func (c *core[K, V]) evictFrom(b *block[K, V]) (x row[K, V], next *block[K, V], state evicted) {
	b.mu.Lock()
	defer func() {
		if state == gaveRow {
			c.unlockSmaller(b)
		} else {
			b.mu.Unlock()
		}
	}()
	switch {
	case b.dead:
		return x, nil, replaced
	case b.rows.count() == 0:
		return x, c.dir.after(b), noRow
	}
	c.ownCounted(b)
	x = b.victim()
	c.removeKeepingRoom(b, x.k)
	return x, nil, gaveRow
}

// victim is the row that a block gives up: the lowest, or the one that expires first, or any.
func (b *block[K, V]) victim() (x row[K, V]) {
	if _, ordered := b.rows.(*sorted[K, V]); !ordered && b.due.len() > 0 {
		first := int64(never)
		for k, due := range b.due.all() {
			if due.at <= first {
				x.k, first = k, due.at
			}
		}
		x.v, _ = b.rows.get(x.k)
		return x
	}
	b.rows.each(func(k K, v V) bool { x = row[K, V]{k, v}; return false })
	return x
}
