// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"sync"
	"sync/atomic"
	"time"
)

// A deadline travels as the time that is left, so it does not depend on wall clocks. The time in transit is not
// subtracted: the callee's deadline is that much later than the caller's. The callee's sweeper does not know the call.
// The caller's node reports the timeout, and the callee's only has to avoid work that nobody waits for.

// timeLeft returns the time until a deadline on the node's clock. It is positive even if the deadline has passed.
func (n *Node) timeLeft(deadline int64) time.Duration {
	return max(time.Duration(deadline-n.sched.Exact()), 1)
}

// abandoned reports whether nobody waits for the reply to c: its deadline has passed, or its caller is on a Banyan node
// and has given up or lost its connection. It may be called with the mutex of a process held.
func (rc *remoteCaller) abandoned(c *call) bool {
	l := rc.l
	if d := c.deadline.Load(); d != 0 && l.n.sched.Exact() >= d {
		return true
	}
	return l.banyan.Load() && (l.abandoned.has(rc.tag) || l.lost())
}

// maxAbandoned is the size of one generation of abandonedCalls.
const maxAbandoned = 8192

// abandonedCalls holds the latest calls of a connection for which gave_up has arrived, at least maxAbandoned of them.
// A call that has been evicted runs unless its deadline has passed.
type abandonedCalls struct {
	// highest is the greatest serial ever added. Serials grow, so a new call is ruled out without the lock.
	highest atomic.Uint64

	mu            sync.Mutex // a leaf
	recent, older map[uint64]struct{}
}

// serialOf returns the counter that newRef has put into a reference.
func serialOf(r Reference) uint64 {
	return uint64(r.Words[0]) | uint64(r.Words[1])<<18 | uint64(r.Words[2])<<50
}

func (a *abandonedCalls) add(tag Reference) {
	serial := serialOf(tag)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.recent == nil || len(a.recent) >= maxAbandoned {
		a.older, a.recent = a.recent, map[uint64]struct{}{}
	}
	a.recent[serial] = struct{}{}
	a.highest.Store(max(a.highest.Load(), serial))
}

func (a *abandonedCalls) has(tag Reference) bool {
	serial := serialOf(tag)
	if serial > a.highest.Load() {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	_, recent := a.recent[serial]
	_, older := a.older[serial]
	return recent || older
}
