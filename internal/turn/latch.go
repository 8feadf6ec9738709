// SPDX-License-Identifier: Apache-2.0

package turn

import "sync"

// Latch is an event that happens once. The zero value is ready for use, and must not be copied. See pace.Latch.
type Latch struct {
	mu      sync.Mutex
	open    bool
	waiters map[*latchWaiter]struct{}
}

type latchWaiter struct {
	wake func()
	err  error // why it has given up; guarded by Latch.mu
}

// Open releases all waiters, now and later. It may be called any number of times.
func (l *Latch) Open() {
	l.mu.Lock()
	waiters := l.waiters
	l.open, l.waiters = true, nil
	l.mu.Unlock()
	for w := range waiters {
		w.wake()
	}
}

// IsOpen reports whether Open was called.
func (l *Latch) IsOpen() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open
}

// Await calls park unless the latch is open. park returns after a call of wake. It may call giveUp from any goroutine,
// and Await then returns that error, unless the latch has opened first.
func (l *Latch) Await(wake func(), park func(giveUp func(error))) error {
	w := &latchWaiter{wake: wake}
	l.mu.Lock()
	if l.open {
		l.mu.Unlock()
		return nil
	}
	if l.waiters == nil {
		l.waiters = map[*latchWaiter]struct{}{}
	}
	l.waiters[w] = struct{}{}
	l.mu.Unlock()
	park(func(err error) {
		l.mu.Lock()
		if _, isWaiting := l.waiters[w]; isWaiting {
			delete(l.waiters, w)
			w.err = err
		}
		l.mu.Unlock()
		wake()
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	return w.err
}
