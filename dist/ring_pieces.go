// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan/dist/internal/frame"
	"github.com/banyan-go/banyan/dist/internal/shm"
)

// minInRing is the least that is worth a slot.
const minInRing = 4 << 10

// ringPatience is how long the writer waits for room in a ring. Then it writes to the connection, which alone can tell
// it that the peer has gone.
const ringPatience = 250 * time.Millisecond

// pace says how fast fragments go into a ring.
type pace struct {
	pieces int // in one write
	window int // how many slots may be in use; a small message waits behind all of them
}

var (
	widePace = pace{maxPiecesPerWrite, shm.Slots}
	// narrowPace is for messages over keepEncoded. The peer puts them into new memory, which is many times slower.
	narrowPace = pace{piecesPerWrite, 12}
)

// nextPace gives the pace of the next write. Call with mu held.
func (l *link) nextPace() pace {
	switch {
	case len(l.q.turn) == 0 || l.rings.out.Load() == nil:
		return pace{piecesPerWrite, shm.Slots}
	case len(l.q.turn[0].items[0].data) > keepEncoded:
		return narrowPace
	}
	return widePace
}

// ringFor gives the ring for the pieces of b; nil if the link has none. It waits until they fit, or for
// ringPatience. What does not fit then goes over the connection. It is for who has writing,
// without mu.
//
// The small messages of b wait too, and lose no time by it: the peer would first have to take what is in the ring.
func (l *link) ringFor(b *batch, window int) *shm.Writer {
	if len(b.pieces) == 0 {
		return nil
	}
	bytes, slots := 0, 0
	for _, p := range b.pieces {
		if bytes += len(p.data); len(p.data) >= minInRing {
			slots++
		}
	}
	out := l.rings.out.Load()
	if out == nil {
		l.wantRing(bytes)
	} else if len(b.rest) == 0 { // else the peer may not know of all that is in the ring
		out.Wait(window-slots, min(window-slots, window/2), time.Now().Add(ringPatience))
	}
	return out
}

// addPiece lists a fragment for the write. Its bytes go into the ring if that takes them.
func (b *batch) addPiece(ring *shm.Writer, p piece) {
	if ring == nil || len(p.data) < minInRing || !ring.Put(p.data) {
		b.add(p.head, p.data)
		return
	}
	at := len(b.inRing)
	b.inRing = frame.AppendInRing(b.inRing, len(p.data), p.head[4:])
	b.add(b.inRing[at:])
	b.ringBytes += len(p.data)
}

// fromRing handles a frame InRing.
func (r *receiver) fromRing(body []byte) error {
	in := r.l.rings.in.Load()
	if in == nil || !r.fragments() {
		return fmt.Errorf("%w: a fragment in shared memory, which was not agreed", frame.ErrProtocol)
	}
	size, head, err := frame.ParseInRing(body)
	if err != nil {
		return err
	}
	kind, seq, id, rest, err := frame.Parse(head)
	if err != nil {
		return err
	}
	if kind == frame.First {
		if rest, err = r.header(rest); err != nil {
			return err
		}
	}
	if kind != frame.First && kind != frame.Next || len(rest) > 0 {
		return fmt.Errorf("%w: what is in shared memory has not the head of a fragment", frame.ErrProtocol)
	}
	data, err := in.Peek(size)
	if err != nil {
		return fmt.Errorf("%w: %w", frame.ErrProtocol, err)
	}
	whole, err := r.assemble(kind, seq, id, data)
	in.Release()
	r.l.countIn(size)
	if err != nil || whole == nil {
		return err
	}
	return r.assembled(whole)
}
