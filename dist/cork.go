// SPDX-License-Identifier: Apache-2.0

package dist

import "time"

// cork holds back the casts of a process that sends a long stream of them, until they are worth a write. The sender
// makes that write himself. Else the writer would run beside him all the time, with a few messages for each write.
//
// Whoever else sends something has all written at once. And whatever the peer says ends the stream, for the sender may
// wait for such an answer. So only the last casts of a stream wait, for corkTime. It is guarded by the link's mu.
type cork struct {
	sender   uint32 // the ID of who has cast last, or the lane of an outside goroutine
	read     uint64 // the link's bytesIn when he began
	streamed int    // bytes since then, up to corkAfter

	timer *time.Timer
	armed bool // Invariant: true while anything is held back
}

const (
	corkAfter = 1 << 20
	corkBytes = readBuffer - 8<<10 // the peer takes them with one read
	corkTime  = time.Millisecond
)

// from notes who casts, and how much the link has read so far.
func (c *cork) from(sender uint32, read uint64) {
	if sender == outsider {
		sender = goroutineLane()
	}
	if c.sender != sender || c.read != read {
		c.sender, c.read, c.streamed = sender, read, 0
	}
}

// corks reports whether a cast of n bytes, which was just put in line, is held back. Call with mu held.
func (l *link) corks(n int) bool {
	c := &l.cork
	switch {
	case c.streamed < corkAfter:
		c.streamed += n
		c.armed = false
	case l.direct == nil || len(l.q.small) >= min(corkBytes, l.q.limit/2):
		c.armed = false
	case c.timer == nil:
		c.timer, c.armed = time.AfterFunc(corkTime, l.uncork), true
	case !c.armed:
		c.timer.Reset(corkTime)
		c.armed = true
	}
	return c.armed
}

// uncork has what is held back written: the stream has ended, or is slow.
func (l *link) uncork() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cork.armed = false
	if l.asleep && !l.q.empty() {
		l.cork.streamed = 0
		l.kick()
	}
}
