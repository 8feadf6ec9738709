// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/frame"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/internal/transport"
	"github.com/banyan-go/banyan/internal/usercode"
)

// Send encodes s and puts it into the link's buffer; if the link lies idle it puts it onto the socket too. It never blocks
// for longer than a copy, or a write that does not wait.
//
// Terms are encoded outside of the lock, against a table of the message's own; under it the header is made from that
// table, so that headers leave in the order in which they changed the cache.
func (l *link) Send(s *transport.Signal) error { return l.send(s, mayWait(s)) }

// send is Send; what is not limited is taken even if the buffer is full.
func (l *link) send(s *transport.Signal, limited bool) error {
	if l.dead.Load() {
		return banyan.ErrNoConnection
	}
	if l.simple {
		if send, err := l.withoutFlags(s); !send {
			return err
		}
	}
	friend := l.friend.Load()
	if friend && s.From.ID == outsider && usercode.In(reflect.TypeOf(s.Body.Value)) == usercode.Declared {
		l.bulkAt.Store(max(l.now(), 1)) // its decoding may last, and other goroutines' messages must be able to pass it
	}
	if friend && s.From.ID == outsider && l.bulkAt.Load() != 0 {
		ownLane(s)
	}
	if limited && l.full(s) {
		return banyan.ErrLinkFull
	}
	e := l.t.encode.get()
	defer l.t.encode.put(e)
	e.takesHints, e.keepsTypes = friend, friend && l.keepsTypes.Load()
	ctl, err := e.signal(l.t.nobody, s, l.plain, friend, l.forms)
	if err == nil && friend && s.From.ID == outsider && len(e.enc.Bytes()) > frame.PieceSize {
		l.bulkAt.Store(max(l.now(), 1))
		if ownLane(s) { // the first for long: it says of whom it is
			e.buf = e.enc.Bytes()
			ctl, err = e.signal(l.t.nobody, s, l.plain, friend, l.forms)
		}
	}
	if err != nil {
		return err
	}
	data := e.enc.Bytes()
	if len(data) > l.t.cfg.MaxMessage {
		return fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, len(data), l.t.cfg.MaxMessage)
	}
	it := item{atoms: e.table.Atoms(), ctl: ctl, data: data}
	if s.From.ID == outsider {
		it.by = goroutineLane()
	}
	l.mu.Lock()
	if l.reason != nil {
		l.mu.Unlock()
		return banyan.ErrNoConnection
	}
	var kept bool
	switch {
	case s.Op == transport.OpDown && s.From.IsZero():
		kept, err = l.q.putLate(it)
	case s.From.ID == outsider && friend && len(l.q.turn) > 0:
		kept, err = l.q.put(l.q.laneOf(s.From, it.by), it, limited)
	default:
		kept, err = l.q.put(lane(s), it, limited)
	}
	if l.q.mayRefuse() {
		l.filled.Store(true)
	}
	if err != nil {
		l.mu.Unlock()
		if err == errOverrun {
			l.fail(err)
			return banyan.ErrNoConnection
		}
		return err
	}
	if kept { // before the writer can give the bytes back
		l.t.encode.release(e)
	}
	switch {
	case s.Op == transport.OpSendName && s.Name == term.Leases && l.direct != nil && l.idle():
		l.writeNow() // on an overloaded node, the writer would first wait for a CPU
	case !s.Soon || len(l.q.small) > maxNow: // else Flush follows
		l.startWrite()
	}
	l.mu.Unlock()
	l.t.stats.sent.Add(1)
	return nil
}

// startWrite sees to it that a message is written which was just put in line. Call with mu held; it may let go of it meanwhile.
func (l *link) startWrite() {
	if l.lies() || l.takesOver() {
		l.writeNow()
	} else {
		l.kick()
	}
}

// Flush sends what was to be sent soon. Whoever calls it has nothing to send meanwhile, so he writes if nobody else does.
func (l *link) Flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.reason != nil || l.q.empty():
	case l.direct != nil && !l.t.yielder.active() && l.asleep && l.idle() && len(l.q.small) <= maxNow:
		l.writeNow()
	default:
		l.kick()
	}
}

// A sender writes itself if nothing was written for quietFor, or something came from the peer since: they take turns. In a
// stream of messages only the first would be written so. And if another follows on the heels of what a sender wrote, then
// senders leave the next patience such moments to the writer, who takes many messages at once: one message ahead of its
// crowd costs a write more.
const (
	quietFor = int64(10 * time.Microsecond)
	patience = 32
)

// maxNow is how much a sender writes itself.
const maxNow = 16 << 10

// lies reports whether the link lies idle, so that the sender should write what is in the queue. Waking the writer would cost
// as much, and the peer would have to wait for that too. Call with mu held, after a message was put in line.
func (l *link) lies() bool {
	if l.direct == nil || l.t.yielder.active() {
		return false
	}
	if !l.asleep || !l.idle() || len(l.q.small) > maxNow {
		l.crowd()
		return false
	}
	if l.lastRead.Load() < l.wroteAt && l.now()-l.lastWrite.Load() < quietFor {
		l.crowd()
		return false
	}
	if l.crowded > 0 {
		l.crowded--
		return false
	}
	l.alone = true
	return true
}

// idle reports whether no write is in progress and only small messages wait. Call with mu held.
func (l *link) idle() bool { return !l.writing && l.q.smallOnly() }

// muchSmall is how much may wait for a writer that does not come.
const muchSmall = 64 << 10

// takesOver reports whether the sender should write, as much waits and nobody does. The writer has been woken, but other threads
// have the processors; until it comes the buffer would only grow. Call with mu held.
func (l *link) takesOver() bool {
	return len(l.q.small) >= muchSmall && l.direct != nil && l.idle()
}

// crowd notes that a message came soon after another. Call with mu held.
func (l *link) crowd() {
	if l.alone {
		l.alone, l.crowded = false, patience
	}
}

// writeNow writes the small messages, as far as the socket takes them at once; the writer is told to do the rest. It is
// called with mu held and returns with it, but lets it go meanwhile.
func (l *link) writeNow() {
	b := l.q.take(l.spare)
	l.spare = nil
	l.beginWrite()
	n, err := l.direct.Write(b)
	l.wrote(n)
	l.mu.Lock()
	if n < len(b) {
		l.endWrite(b[n:], b, err)
		return
	}
	l.spare = b[:0]
	l.endWrite(nil, nil, err)
}

// endWrite ends a sender's write, and leaves to the writer what there is still to do. rest is what was not written, whole the
// buffer that it is the end of. It is called with mu held and returns with it.
func (l *link) endWrite(rest, whole []byte, err error) {
	if err != nil { // before anybody else writes behind half a frame
		l.mu.Unlock()
		l.fail(err)
		l.mu.Lock()
	}
	l.writing = false
	if l.reason != nil {
		return
	}
	l.q.rest, l.q.whole = rest, whole
	if !l.q.empty() || l.drained != nil {
		l.kick()
	}
}

// lane is whose order a signal keeps: its sender's. What no process sent, as some replies, keeps the receiver's.
func lane(s *transport.Signal) banyan.PID {
	if s.From.IsZero() {
		return s.To
	}
	return s.From
}

// kick tells the writer that there is something to do. Call with mu held.
func (l *link) kick() {
	if l.asleep && !l.writing { // who writes while it is asleep looks himself afterwards
		l.asleep = false
		l.wake <- struct{}{} // has room: one token per sleep
	}
}

// mayWait reports whether whoever sends s can be asked to wait. What the runtime itself sends (exits, downs, acks) is
// taken always, up to a point at which the peer must be given up.
func mayWait(s *transport.Signal) bool {
	switch s.Op {
	case transport.OpSend, transport.OpSendName, transport.OpSendAlias, transport.OpSpawn:
		return true
	}
	return false
}

// full spares the encoding of a message that would not be taken.
func (l *link) full(s *transport.Signal) bool {
	if !l.filled.Load() {
		return false
	}
	large := roughSize(reflect.ValueOf(s.Body.Value), 4) > frame.PieceSize
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.q.mayRefuse() {
		l.filled.Store(false)
		return false
	}
	from := lane(s)
	if s.From.ID == outsider && l.friend.Load() {
		from = l.q.laneOf(from, goroutineLane())
	}
	return l.q.refuses(from, large && l.q.cut)
}

// roughSize guesses how large a message is, by the strings and binaries in it that are not nested deeper than depth.
func roughSize(v reflect.Value, depth int) int {
	switch v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Slice:
		n := v.Len() * int(v.Type().Elem().Size())
		if v.Type() == reflect.TypeFor[etf.Tuple]() && depth > 0 {
			for i := range v.Len() {
				n += roughSize(v.Index(i), depth-1)
			}
		}
		return n
	case reflect.Pointer, reflect.Interface:
		if depth > 0 {
			return roughSize(v.Elem(), depth-1)
		}
	case reflect.Struct:
		n := 0
		if depth > 0 {
			for i := range v.NumField() {
				n += roughSize(v.Field(i), depth-1)
			}
		}
		return n
	}
	return 0
}

// OnRoom calls wake once, when there is room or the link is gone; at once if that is so now.
func (l *link) OnRoom(wake func()) {
	l.mu.Lock()
	if l.reason == nil && l.q.wait(wake) {
		l.mu.Unlock()
		return
	}
	l.mu.Unlock()
	wake()
}
