// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"os"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/frame"
)

// A large binary need not be copied to be sent. The encoder leaves a gap for it, and the sender itself writes the
// message, with the binary from where it is. The sender may change that once Send has returned. So what the socket
// has not taken after borrowTime is copied after all, and left to the writer. On a link that is too slow that is
// tried ever more rarely.
const borrowTime = 3 * time.Millisecond

// gap is where an encoded message lacks the bytes of a binary.
type gap struct {
	at    int
	bytes []byte // the sender's; nil: there is no gap
}

// leaveGap is etf.Encoder.Gap. A message has one gap at most.
func (e *encoder) leaveGap(at int, b []byte) bool {
	if !e.mayBorrow || e.gap.bytes != nil || len(b) > keepEncoded {
		return false
	}
	e.gap = gap{at, b}
	return true
}

// split gives message[from:to] as what is before the gap, what belongs into it, and what is behind it.
func (g gap) split(message []byte, from, to int) (before, within, behind []byte) {
	lo, hi := max(from, g.at), min(to, g.at+len(g.bytes))
	if lo >= hi {
		return message[from:to], nil, nil
	}
	return message[from:lo], g.bytes[lo-g.at : hi-g.at], message[hi:to]
}

// fill copies what is lacking in message[from:].
func (g gap) fill(message []byte, from int) {
	before, within, _ := g.split(message, from, len(message))
	to := message[from+len(before):]
	for part := range slices.Chunk(within, keepBuffer) { // Go cannot interrupt a copy
		to = to[copy(to, part):]
	}
}

// writeBorrowed sends the message that e has encoded with a gap. Meanwhile the sender is the link's writer, also for
// what others send: so nobody else reads the gap. It is called with mu held on an idle link, and returns without it.
func (l *link) writeBorrowed(from banyan.PID, it item, e *encoder) {
	l.q.openStream(from, it.own(true))
	l.t.encode.release(e)
	l.t.stats.sent.Add(1)
	mine, cut := l.q.streams[from], 0 // cut is how much of the message has left the queue
	b := &l.borrower
	b.small, l.spare = l.spare, nil
	var rest []byte
	pieces := piecesPerWrite
	if l.fast {
		pieces = piecesPerFastWrite
	}
	deadline := time.Now().Add(borrowTime)
	err := l.conn.SetWriteDeadline(deadline)
	for l.writing = true; cut < len(it.data) && err == nil && l.reason == nil; {
		pace := l.nextPace(pieces)
		b.fill(&l.q, pace.pieces)
		l.beginWrite()
		b.add(b.small)
		ring := l.ringFor(b, pace.window, deadline)
		for _, p := range b.pieces {
			if p.of != mine || cut == len(it.data) {
				b.addPiece(ring, p, p.data)
				continue
			}
			before, within, behind := e.gap.split(it.data, cut, cut+len(p.data))
			b.addPiece(ring, p, before, within, behind)
			cut += len(p.data)
		}
		var n int64
		b.unwritten = b.buffers
		if n, err = b.unwritten.WriteTo(l.conn); err != nil {
			rest = slices.Concat(b.unwritten...)
			e.gap.fill(it.data, cut)
		}
		l.wrote(int(n) + b.ringBytes)
		b.done(l.t.encode)
		l.mu.Lock()
	}
	l.borrows.tried(err == nil)
	l.fast = err == nil && cut > piecesPerFastWrite*frame.PieceSize
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		err = l.conn.SetWriteDeadline(time.Time{})
	}
	l.spare, b.small = b.small[:0], nil
	l.endWrite(rest, nil, err)
	l.mu.Unlock()
}

// awaitWriter waits a moment until all is written. It is for a sender who has found the link busy, and has put a copy
// in line: else each of his next messages would find the link busy with the one before. Call with mu held; it lets go
// of it meanwhile.
func (l *link) awaitWriter() {
	if l.reason != nil || l.idle() {
		return
	}
	drained := l.whenDrained()
	l.mu.Unlock()
	timer := time.NewTimer(borrowTime)
	defer timer.Stop()
	select {
	case <-drained:
		l.mu.Lock()
	case <-timer.C:
		l.mu.Lock()
		l.borrows.tried(false)
	}
}

// idle reports whether nobody writes, and only small messages wait. Call with mu held.
func (l *link) idle() bool { return !l.writing && l.q.smallOnly() }
