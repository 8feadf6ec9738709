// SPDX-License-Identifier: Apache-2.0

package pressure

import "sync"

// Budget limits how many things start in one round of its gauge. Nothing is returned when they finish, so those that
// hang delay no others. It is safe for concurrent use.
type Budget struct {
	gauge   *Gauge
	lenient bool // it bears twice the delay, and recovers faster

	mu      sync.Mutex
	limit   Limit
	used    int      // in this round
	waiting []func() // oldest first; empty while used < limit
}

// Take reports whether one more may start now. If not, later is called when it may, and must not block.
func (b *Budget) Take(later func()) bool {
	b.mu.Lock()
	granted := b.used < int(b.limit)
	if granted {
		b.used++
	} else {
		b.waiting = append(b.waiting, later)
	}
	busy := b.used > int(b.limit)/2
	b.mu.Unlock()
	if busy {
		b.gauge.Measure()
	}
	return granted
}

// Wait is like Take, but blocks. It reports false if done is closed first.
func (b *Budget) Wait(done <-chan struct{}) bool {
	granted := make(chan struct{})
	if b.Take(func() { close(granted) }) {
		return true
	}
	select {
	case <-granted:
		return true
	case <-done:
		return false
	}
}

// Pass gives a start that is no longer needed to the next in line.
func (b *Budget) Pass() {
	b.mu.Lock()
	next := b.dequeue(1)
	b.mu.Unlock()
	for _, start := range next {
		start()
	}
}

func (b *Budget) refill(r Round) {
	growth := 4
	if b.lenient {
		r.Delay /= 2
		growth = 16
	}
	b.mu.Lock()
	b.limit.Adjust(r, b.used, growth*b.used)
	next := b.dequeue(int(b.limit))
	b.used = len(next)
	b.mu.Unlock()
	if len(next) > 0 {
		b.gauge.Measure()
	}
	for _, start := range next {
		start()
	}
}

// dequeue is called with mu held.
func (b *Budget) dequeue(most int) []func() {
	n := min(most, len(b.waiting))
	next := b.waiting[:n:n]
	b.waiting = b.waiting[n:]
	if len(b.waiting) == 0 {
		b.waiting = nil
	}
	return next
}
