// SPDX-License-Identifier: Apache-2.0

package budget

import (
	"container/list"
	"context"
	"math"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/pace"
)

// Priority is how much a class may hold, in quarters of the free memory.
type Priority int64

// The comments give the part of the pool that a class can fill if it is alone.
const (
	Spare     Priority = 1  // 1/5: it only saves a read
	Useful    Priority = 2  // 1/3: it lets work run concurrently
	Essential Priority = 4  // 1/2: without it, work waits for unrelated work
	Accepting Priority = 8  // 2/3: without it, work is refused
	Draining  Priority = 32 // 8/9: likewise, and that work frees memory
)

// Pool is the budget of a node.
type Pool struct {
	size, used atomic.Int64
	// reserved is the part of used that Reserve has granted. Accounts do not yield to it: a page that is read in order
	// to fill an account would otherwise take the memory for its own items.
	reserved atomic.Int64
	classes  sync.Map // name to *class
}

type class struct {
	pool *Pool
	used atomic.Int64

	mu      sync.Mutex
	waiting list.List // of *reservation; empty unless another reservation is held
}

// New returns a pool of a number of bytes.
func New(size int) *Pool {
	p := &Pool{}
	p.Resize(size)
	return p
}

// Resize takes nothing back that is held.
func (p *Pool) Resize(size int) { p.size.Store(int64(size)) }

// Size returns the bytes of the pool. A nil Pool has no limit.
func (p *Pool) Size() int {
	if p == nil {
		return math.MaxInt
	}
	return int(p.size.Load())
}

// Used returns the bytes that all classes hold.
func (p *Pool) Used() int { return int(p.used.Load()) }

func (p *Pool) class(name string) *class {
	c, ok := p.classes.Load(name)
	if !ok {
		c, _ = p.classes.LoadOrStore(name, &class{pool: p})
	}
	return c.(*class)
}

// allows treats a number of used bytes as free.
func (c *class) allows(bytes int, p Priority, ignored int64) bool {
	free := c.pool.size.Load() - c.pool.used.Load() + ignored - int64(bytes)
	return 4*(c.used.Load()+int64(bytes)) <= int64(p)*free
}

func (c *class) add(bytes int) {
	c.used.Add(int64(bytes))
	c.pool.used.Add(int64(bytes))
}

// Account is what one owner holds of a class. It is nil for a nil Pool.
type Account struct {
	class *class

	mu     sync.Mutex
	held   int
	closed bool
}

// Open returns an empty account. The names of classes must come from a bounded set.
func (p *Pool) Open(class string) *Account {
	if p == nil {
		return nil
	}
	return &Account{class: p.class(class)}
}

// Allows reports whether the account's class may grow by a number of bytes.
func (a *Account) Allows(bytes int, p Priority) bool {
	return a == nil || a.class.allows(bytes, p, a.class.pool.reserved.Load())
}

// Add charges bytes, whether or not they are allowed. A negative number returns them.
func (a *Account) Add(bytes int) { a.update(func() { a.held += bytes }) }

// Set replaces what the account holds.
func (a *Account) Set(bytes int) { a.update(func() { a.held = bytes }) }

// Close returns what the account holds. Later charges are ignored.
func (a *Account) Close() {
	a.update(func() {
		a.held = 0
		a.closed = true
	})
}

func (a *Account) update(change func()) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}
	before := a.held
	change()
	a.class.add(a.held - before)
}

type reservation struct {
	bytes   int
	granted chan struct{}
}

// Reserve waits for memory that is needed briefly, in the order of the calls. A class always gets one reservation,
// however large. It must have no accounts, and a caller must not hold two of its reservations.
func (p *Pool) Reserve(ctx context.Context, class string, bytes int) (release func(), _ error) {
	if p == nil {
		return func() {}, nil
	}
	c := p.class(class)
	r := &reservation{bytes, make(chan struct{})}
	c.mu.Lock()
	queued := c.waiting.PushBack(r)
	c.grant()
	c.mu.Unlock()

	release = func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if pace.Closed(r.granted) {
			c.add(-bytes)
			p.reserved.Add(-int64(bytes))
		} else {
			c.waiting.Remove(queued)
		}
		c.grant()
	}
	if pace.Closed(r.granted) {
		return release, nil
	}
	select {
	case <-r.granted:
		return release, nil
	case <-ctx.Done():
		release()
		return nil, ctx.Err()
	}
}

// grant is called with mu held.
func (c *class) grant() {
	for c.waiting.Len() > 0 {
		r := c.waiting.Front().Value.(*reservation)
		if c.used.Load() > 0 && !c.allows(r.bytes, Spare, 0) {
			return
		}
		c.waiting.Remove(c.waiting.Front())
		c.pool.reserved.Add(int64(r.bytes))
		c.add(r.bytes)
		close(r.granted)
	}
}
