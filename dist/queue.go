// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"encoding/binary"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/frame"
	"github.com/banyan-go/banyan/etf"
)

// queue is what waits to be written to one peer. It belongs to the holder of the link's lock.
//
// Small messages are framed at once, one after another, in small. A message over frame.PieceSize opens a stream for its
// sender: the writer takes a piece of it per turn, behind whatever small messages there are, and while the stream is
// open everything else of that sender is put behind it. So order holds for each sender, hence for each pair, and nobody
// else waits for more than a few pieces.
//
//	sender A: small -----------------------------> [ small ] --\
//	sender B: BIG, small, BIG ---> stream B  --\                 >--> one write
//	sender C: BIG -----------> stream C  -------> a piece each --/
//
// Invariant: a header is built when its bytes are put in line for the socket, never earlier.
type queue struct {
	limit int             // LinkBuffer
	cache *frame.OutCache // nil: no headers, terms stand alone
	cut   bool            // fragments were agreed

	rest    []byte // of frames that a write has begun; they go first
	whole   []byte // what rest is the end of
	small   []byte // frames, ready to be written
	urgent  int    // bytes of signals that passed the limit and are in small
	held    int    // bytes of those that are in streams and late. Invariant: with urgent, below urgentTimes limits
	streams map[banyan.PID]*stream
	turn    []*stream // in the order of their turns
	bulk    int       // bytes in streams
	born    uint64    // streams opened so far; also the last sequence id
	late    []lateItem

	spares *spareBuffers // nil: none are kept

	smallWaits, bulkWaits []func() // of senders that found it full
	sawSmall, sawBulk     bool     // somebody was refused and there has not been room since
}

// item is an encoded message: the atoms that its terms refer to, control term and payload.
type item struct {
	atoms []etf.Atom
	ctl   int // length of the control term
	data  []byte
	sent  int // of data
	left  uint64
	seq   uint64

	urgent bool   // it passed the limit
	by     uint32 // the lane of the goroutine that has sent it, if that is no process
}

// stream is what waits behind an unfinished big message of one sender, and that message.
type stream struct {
	from  banyan.PID
	born  uint64
	items []item
	size  int // bytes in items, but for the first
}

// lateItem is a signal that has to go behind all streams opened up to after: it may be from any of their senders.
type lateItem struct {
	item
	after uint64
}

// bulkTimes is how many limits of bulk may wait.
const bulkTimes = 2

// urgentTimes is how many limits of signals that must not be refused may wait before the peer is given up.
const urgentTimes = 64

func (q *queue) empty() bool     { return len(q.small) == 0 && q.smallOnly() }
func (q *queue) smallOnly() bool { return len(q.rest) == 0 && len(q.turn) == 0 && len(q.late) == 0 }
func (q *queue) smallFull() bool { return mark(&q.sawSmall, len(q.small) >= q.limit) }
func (q *queue) bulkFull() bool  { return mark(&q.sawBulk, q.bulk >= bulkTimes*q.limit) }

// mayRefuse reports whether refuses could be true for any message.
func (q *queue) mayRefuse() bool { return len(q.small) >= q.limit || q.bulk >= q.limit }

// refuses reports whether a sender must wait before its next message. fragmented says that it would open a stream.
func (q *queue) refuses(from banyan.PID, fragmented bool) bool {
	switch s := q.streams[from]; {
	case s != nil:
		return mark(&q.sawBulk, s.size >= q.limit) || q.bulkFull()
	case fragmented:
		return q.bulkFull()
	}
	return q.smallFull()
}

// mark remembers that somebody found it full.
func mark(saw *bool, full bool) bool {
	if full {
		*saw = true
	}
	return full
}

// put takes a message of from. kept means that it.data is the queue's now. ErrLinkFull: nothing was taken. errOverrun: the
// link is beyond help.
func (q *queue) put(from banyan.PID, it item, limited bool) (kept bool, err error) {
	if it.urgent = !limited; it.urgent && q.overrun(&it) {
		return false, errOverrun
	}
	fragmented := q.cut && len(it.data)-it.ctl > frame.PieceSize
	if limited && q.mayRefuse() && q.refuses(from, fragmented) {
		return false, banyan.ErrLinkFull
	}
	if s := q.streams[from]; s != nil {
		q.hold(&it)
		kept = len(it.data) > frame.PieceSize
		it = it.own(kept)
		s.items = append(s.items, it)
		s.size += len(it.data)
		q.bulk += len(it.data)
		return kept, nil
	}
	if fragmented {
		q.hold(&it)
		q.openStream(from, it.own(true))
		return true, nil
	}
	q.frame(&it)
	return false, nil
}

// laneOf is the lane for a signal of the goroutine by, which is no process and sends as from: where it has something
// waiting, if it has. So it does not overtake itself when lanes begin or end.
func (q *queue) laneOf(from banyan.PID, by uint32) banyan.PID {
	own, shared := from, from
	own.Serial, shared.Serial = by, 0
	if q.streams[own] != nil {
		return own
	}
	if s := q.streams[shared]; s != nil && from != shared {
		for i := len(s.items) - 1; i >= 0; i-- {
			if s.items[i].by == by {
				return shared
			}
		}
	}
	return from
}

// overrun reports whether so much waits that must not be refused that the peer must be given up. One message is always taken.
func (q *queue) overrun(it *item) bool {
	waiting := q.urgent + q.held
	return waiting > 0 && waiting+len(it.data) >= urgentTimes*q.limit
}

// hold counts an item that does not go into small yet, and free one that leaves.
func (q *queue) hold(it *item) {
	if it.urgent {
		q.held += len(it.data)
	}
}

func (q *queue) free(it *item) {
	if it.urgent {
		q.held -= len(it.data)
	}
}

// own makes the item independent of the encoder it came from, but for its data if that is kept.
func (it item) own(kept bool) item {
	it.atoms = append([]etf.Atom(nil), it.atoms...)
	if !kept {
		it.data = append([]byte(nil), it.data...)
	}
	return it
}

// maxLate is how many signals of unknown senders may wait before the peer is given up.
const maxLate = 1 << 16

// putLate takes a signal of an unknown sender: it goes behind everything.
func (q *queue) putLate(it item) (kept bool, err error) {
	switch {
	case len(q.turn) == 0:
		return q.put(banyan.PID{}, it, false)
	case len(q.late) >= maxLate, q.overrun(&it):
		return false, errOverrun
	}
	it.urgent = true
	q.hold(&it)
	kept = len(it.data) > frame.PieceSize
	q.late = append(q.late, lateItem{it.own(kept), q.born})
	return kept, nil
}

// openStream begins a big message.
func (q *queue) openStream(from banyan.PID, it item) {
	q.born++
	s := &stream{from: from, born: q.born, items: []item{it}}
	if q.streams == nil {
		q.streams = make(map[banyan.PID]*stream)
	}
	q.streams[from] = s
	q.turn = append(q.turn, s)
	q.bulk += len(it.data)
}

// frame puts a whole message in line for the socket.
func (q *queue) frame(it *item) {
	if it.urgent {
		q.urgent += len(it.data)
	}
	q.reserve(len(it.data))
	at := len(q.small)
	b := append(q.small, 0, 0, 0, 0)
	if q.cache == nil {
		b = append(b, frame.PassThrough)
	} else {
		b = append(b, frame.Version, frame.Header)
		b = q.cache.AppendHeader(b, it.atoms)
	}
	b = append(b, it.data...)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	q.small = b
}

// reserve prepares small for a frame with n bytes of terms.
func (q *queue) reserve(n int) {
	if q.small == nil {
		q.small = q.spares.get()
	}
	if at := len(q.small); at+n > maxNow && cap(q.small)-at < n+frameHead {
		q.small = q.spares.grown(q.small, min(q.limit, mostAtOnce)/4*5)
	}
}

// piece is one fragment to be written behind the small messages: its head and, by reference, its bytes.
// whole is not nil with the last piece of a message: what may be recycled once it is written.
type piece struct {
	head, data, whole []byte
}

// nextPiece takes a piece of the stream whose turn it is. ok is false if there is none, or if messages had to be framed
// into small instead, which must be written first: the caller then takes those. buf is for the head.
func (q *queue) nextPiece(buf []byte) (p piece, ok bool) {
	for len(q.turn) > 0 && len(q.small) == 0 {
		s := q.turn[0]
		it := &s.items[0]
		if it.sent == 0 && len(it.data)-it.ctl <= frame.PieceSize {
			q.frame(it) // a small one behind a big one
			q.shift(s)
			continue
		}
		p = q.cutPiece(it, buf)
		q.bulk -= len(p.data)
		if it.left == 0 {
			p.whole = it.data
			q.shift(s)
		}
		if len(q.turn) > 1 && q.turn[0] == s {
			copy(q.turn, q.turn[1:])
			q.turn[len(q.turn)-1] = s
		}
		return p, true
	}
	return piece{}, false
}

// cutPiece builds the next fragment of it.
func (q *queue) cutPiece(it *item, buf []byte) piece {
	first := it.sent == 0
	end := it.sent + frame.PieceSize
	if first {
		payload := len(it.data) - it.ctl
		it.left = uint64((payload + frame.PieceSize - 1) / frame.PieceSize)
		q.born++
		it.seq = q.born
		end += it.ctl
	}
	end = min(end, len(it.data))
	b := frame.AppendPieceHead(append(buf, 0, 0, 0, 0), first, it.seq, it.left)
	if first {
		b = q.cache.AppendHeader(b, it.atoms)
	}
	data := it.data[it.sent:end]
	binary.BigEndian.PutUint32(b, uint32(len(b)-4+len(data)))
	it.sent = end
	it.left--
	return piece{head: b, data: data}
}

// shift ends the first item of s, and s if it was the last. s has the turn.
func (q *queue) shift(s *stream) {
	if it := &s.items[0]; it.sent == 0 { // framed whole: its bytes are in small now
		q.bulk -= len(it.data)
	}
	q.free(&s.items[0])
	s.items[0] = item{}
	s.items = s.items[1:]
	if len(s.items) > 0 {
		s.size -= len(s.items[0].data)
		return
	}
	delete(q.streams, s.from)
	q.turn = q.turn[1:]
	q.release()
}

// release frames the late signals that no open stream holds back any more.
func (q *queue) release() {
	n := 0
	for ; n < len(q.late); n++ {
		for _, s := range q.turn {
			if s.born <= q.late[n].after {
				q.late = q.late[n:]
				return
			}
		}
		q.free(&q.late[n].item)
		q.frame(&q.late[n].item)
	}
	q.late = q.late[n:]
}

// take hands the framed messages to the writer, which gives back the buffer of last time.
func (q *queue) take(old []byte) []byte {
	b := q.small
	if cap(old) == 0 {
		old = q.spares.get()
	}
	q.small, q.urgent = old[:0], 0
	return b
}

// shrink lets go of an empty buffer that is larger than keep.
func (q *queue) shrink(keep int) {
	if len(q.small) == 0 {
		q.small = q.spares.keep(q.small, keep)
	}
}

// spareBuffers are outgoing buffers that are too large for a link that lies idle. A link that is busy again a moment later
// takes one back; else the garbage collector does.
type spareBuffers struct{ pool sync.Pool }

func (s *spareBuffers) get() []byte {
	if s != nil {
		if b, ok := s.pool.Get().(*[]byte); ok {
			return *b
		}
	}
	return nil
}

// grown is b in a buffer of at least that size, so that it need not grow in steps.
func (s *spareBuffers) grown(b []byte, size int) []byte {
	if cap(b) >= size {
		return b // it is beyond the limit, and grows as it must
	}
	larger := s.get()
	if cap(larger) < size {
		larger = make([]byte, 0, size)
	}
	return append(larger, b...)
}

// mostAtOnce is for how large a limit a buffer is made at once. One for a larger limit grows with what waits.
const mostAtOnce = 1 << 20

// frameHead is about what a frame has beside its terms: mostly numbers of atoms.
const frameHead = 256

// keep gives back b, or nil if it is larger than most.
func (s *spareBuffers) keep(b []byte, most int) []byte {
	if cap(b) <= most {
		return b
	}
	if s != nil {
		spare := b[:0] // not &b: that would be allocated at every call
		s.pool.Put(&spare)
	}
	return nil
}

// wait notes who wants room; false if there is.
func (q *queue) wait(wake func()) bool {
	switch {
	case q.sawSmall:
		q.smallWaits = append(q.smallWaits, wake)
	case q.sawBulk:
		q.bulkWaits = append(q.bulkWaits, wake)
	default:
		return false
	}
	return true
}

// room returns who may be told that there is room, at half the limits so that they are not woken for every message.
func (q *queue) room() (wake []func()) {
	if q.sawSmall && len(q.small) < q.limit/2 {
		q.sawSmall = false
		wake, q.smallWaits = q.smallWaits, nil
	}
	if q.sawBulk && q.bulk < bulkTimes*q.limit/2 {
		q.sawBulk = false
		wake = append(wake, q.bulkWaits...)
		q.bulkWaits = nil
	}
	return wake
}

// drop empties the queue for good and returns all who wait.
func (q *queue) drop() []func() {
	wake := append(q.smallWaits, q.bulkWaits...)
	*q = queue{limit: q.limit, spares: q.spares}
	return wake
}
