// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"time"

	"github.com/banyan-go/banyan/internal/pausepoint"
	"github.com/banyan-go/banyan/internal/sched"
)

// Limits bound what may be queued. Every field has a default: zero means that, a negative value means no bound.
type Limits struct {
	// Messages in one mailbox, 100,000 by default. Timers, replies and signals (Down, Exit) pass this bound and Bytes.
	Messages int
	// Bytes in one mailbox, 64 MiB by default: the size of the messages with their strings and slices, roughly. An empty
	// mailbox takes one message of any size.
	Bytes int64
}

func (l Limits) withDefaults() Limits {
	if l.Messages == 0 {
		l.Messages = 100_000
	}
	if l.Bytes == 0 {
		l.Bytes = 64 << 20
	}
	if l.Messages < 0 {
		l.Messages = 1<<31 - 1
	}
	if l.Bytes < 0 {
		l.Bytes = 1<<62 - 1
	}
	return l
}

const (
	envelopeBytes = 56                    // what a message costs beyond its own content
	freeBytes     = 16 << 10              // a mailbox holds that much without asking the node's budget
	chunkBytes    = 64 << 10              // and then reserves by this much, so that the shared counter is touched rarely
	manyQueued    = 512                   // a sender that finds more waits for the receiver to swap its queue
	maxRoomWait   = 10 * time.Millisecond // but never longer, so that cycles of waiting senders end
)

// enqueue puts a message into the mailbox and makes the process ready if it was idle. co is the coroutine that the
// sender runs on, nil for none. force passes the bounds. crowded tells the sender to wait for room afterwards.
func (p *Self) enqueue(e *envelope, co *sched.Coro, force bool) (crowded bool, err error) {
	wake, crowded, err := p.put(e, force)
	if wake {
		p.wake(co, e.rec.kind == kindCall)
	}
	return crowded, err
}

// put is enqueue for one who wakes the process himself, if wake says so.
func (p *Self) put(e *envelope, force bool) (wake, crowded bool, err error) {
	p.mu.Lock()
	if p.dead.leaving() && p.refuses(e) {
		p.mu.Unlock()
		return false, false, ErrNoProcess
	}
	n := 0
	if p.outer != nil {
		n = p.outer.queued()
	}
	if p.bytes == 0 && p.outer == nil && p.firstState == firstEmpty && e.size <= freeBytes-envelopeBytes && p.batch.Load() == 0 {
		e.size += envelopeBytes // no bound is near: the mailbox is empty, and the message is small
		p.bytes = int64(e.size)
		p.first.set(e)
		p.firstState = firstFull
		p.stats.in++
	} else if err := p.take(e, n, force); err != nil {
		p.mu.Unlock()
		p.node.overflow(p)
		return false, false, err
	}
	wake = p.schedule(e)
	p.mu.Unlock()
	pausepoint.Here("mailbox: message queued, process not woken")
	return wake, n > manyQueued, nil
}

// take puts a message behind the n that are in outer, if there is room. With mu held.
func (p *Self) take(e *envelope, n int, force bool) error {
	size := int64(e.size) + envelopeBytes
	queued := n + int(p.batch.Load())
	if p.firstState == firstFull {
		queued++
	}
	// An empty mailbox takes one message of any size, or a large one could never be delivered.
	if !force && (queued >= p.limits.Messages || queued > 0 && p.bytes+size > p.limits.Bytes) {
		return ErrMailboxFull
	}
	if p.bytes += size; p.unreserved() && !p.reserve() && !force {
		p.bytes -= size
		return ErrNodeBusy
	}
	e.size = uint32(size)
	if p.outer == nil && p.firstState == firstEmpty {
		p.first.set(e)
		p.firstState = firstFull
	} else {
		if p.outer == nil {
			p.outer = newBuffer()
		}
		p.outer.add(e)
	}
	p.stats.in++
	return nil
}

// takeExcess is take for a message that its sender can no longer take back. It overdraws the node's budget if need be.
// With mu held.
func (p *Self) takeExcess(e *envelope, n int) {
	_ = p.take(e, n, true) // it cannot fail
	if p.unreserved() {
		chunks := p.missingChunks()
		p.node.queuedBytes.Add(chunks * chunkBytes)
		p.reserved += int32(chunks)
	}
}

// overBudget reports whether takeExcess has overdrawn the node's budget.
func (n *Node) overBudget() bool { return n.queuedBytes.Load() > n.cfg.queueBudget }

// hasCapacity reports whether the mailbox would take a small message.
func (p *Self) hasCapacity() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	queued := p.queueLen()
	switch {
	case queued == 0:
		return true
	case queued >= p.limits.Messages, p.bytes >= p.limits.Bytes:
		return false
	}
	// The rest of its last chunk does not count: each excess reserves a new one, so the mailbox would grow without bound.
	return p.bytes < freeBytes || !p.node.overBudget()
}

// wake makes an idle process ready. The caller has just set scheduled. Where the sender of a call is going to wait anyhow,
// and others are ready, these go first: they may call the same process, which then handles all calls in one turn.
func (p *Self) wake(co *sched.Coro, called bool) {
	if p.plain != nil {
		p.plain.Wake()
		return
	}
	if called {
		p.node.sched.ReadyBehind(&p.Task, co)
		return
	}
	p.node.sched.Ready(&p.Task, co)
}

// unreserved reports whether the mailbox holds more than it has of the node's budget. With mu held.
func (p *Self) unreserved() bool { return p.bytes > freeBytes+int64(p.reserved)*chunkBytes }

// missingChunks is how much more of the node's budget an unreserved mailbox needs. With mu held.
func (p *Self) missingChunks() int64 {
	return (p.bytes-freeBytes+chunkBytes-1)/chunkBytes - int64(p.reserved)
}

// reserve takes more of the node's byte budget. With mu held.
func (p *Self) reserve() bool {
	chunks := p.missingChunks()
	if used := p.node.queuedBytes.Add(chunks * chunkBytes); used > p.node.cfg.queueBudget {
		p.node.queuedBytes.Add(-chunks * chunkBytes)
		return false
	}
	p.reserved += int32(chunks)
	return true
}

// unchargeAll is called when a server takes its queue, and when the mailbox of a plain process is empty. With mu held.
func (p *Self) unchargeAll() {
	p.bytes = 0
	if p.reserved > 0 {
		p.node.queuedBytes.Add(-int64(p.reserved) * chunkBytes)
		p.reserved = 0
	}
}

func (p *Self) takeRoom() *waiter {
	w := p.room
	p.room = nil
	return w
}

// waitRoom lets a sender wait until the receiver has taken its queue, a bounded time.
func (p *Self) waitRoom(c caller) {
	if c.self == p {
		return
	}
	p.mu.Lock()
	if p.dead.Load() || p.outer == nil || p.outer.queued() <= manyQueued {
		p.mu.Unlock()
		return
	}
	w := newWaiter(c)
	w.next = p.room
	p.room = w
	p.mu.Unlock()
	t := time.AfterFunc(maxRoomWait, func() { w.wake(nil) })
	if c.co != nil {
		c.co.Throttled = true
		defer func() { c.co.Throttled = false }()
	}
	w.wait(c)
	t.Stop()
}

// queueLen is the number of messages not yet handled. With mu held.
func (p *Self) queueLen() int {
	n := 0
	if p.firstState == firstFull {
		n++
	}
	if p.outer != nil {
		n += p.outer.queued()
	}
	return n + int(p.batch.Load())
}
