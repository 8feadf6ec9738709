// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"time"
)

// stream is one direction of a connection: what one end has written and the other has not read.
type stream struct {
	n      *Network
	way    way
	writer *Host
	back   *stream // the other direction
	buffer int

	mu sync.Mutex
	// All guarded by mu. changed is closed and replaced whenever something else changes.
	changed chan struct{}
	random  *rand.Rand
	wire    []segment  // in the order of arrival
	arrived []byte     // ready to be read
	held    bool       // the way is cut: nothing on the wire arrives
	lost    bool       // held for good: what is between the hosts has forgotten the connection, or the reader's host has no power
	deaf    bool       // the way back is cut: the writer hears of nothing that was read
	unheard int        // bytes that were read meanwhile
	acks    []ack      // on their way to the writer
	cuts    *rand.Rand // how much a read takes
	free    time.Time  // when the sender's line is free, with a bandwidth
	last    time.Time  // arrival of the last segment
	queued  int        // bytes that the writer does not know to be read: wire, arrived, unheard and acks

	readErr  error // the reader's end of it: after what has arrived. io.EOF, a reset, or net.ErrClosed
	writeErr error // the writer's end
	closed   bool  // by its reader: nobody will read any more
}

// ack tells the writer that bytes were read, which makes room in its window.
type ack struct {
	bytes int
	at    time.Time // arrival
}

// segment is what travels: bytes, the end of the stream, or a reset.
type segment struct {
	data []byte
	end  error     // io.EOF or ECONNRESET in place of data
	at   time.Time // arrival; of no meaning while held
}

func (n *Network) newStream(w way, number uint64) *stream {
	return &stream{n: n, way: w, writer: n.hosts[w.from], buffer: n.buffer, changed: make(chan struct{}), random: n.random(w, number), cuts: n.random(way{w.to, w.from}, number)}
}

func (s *stream) tell() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// put sends a segment on its way. With mu held.
func (s *stream) put(seg segment, l Link) {
	s.n.doze.Touch()
	now := time.Now()
	leave := s.writer.running(now)
	if l.Bandwidth > 0 {
		if s.free.After(leave) {
			leave = s.free
		}
		leave = leave.Add(time.Duration(int64(len(seg.data)) * int64(time.Second) / int64(l.Bandwidth)))
		s.free = leave
	}
	seg.at = leave.Add(l.draw(s.random))
	if seg.at.Before(s.last) {
		seg.at = s.last
	}
	s.last = seg.at
	s.wire = append(s.wire, seg)
	s.tell()
}

// arrive takes from the wire what has arrived by now. With mu held.
func (s *stream) arrive() {
	if s.held || (s.readErr != nil && s.readErr != io.EOF) {
		return
	}
	now := time.Now()
	for len(s.wire) > 0 && !s.wire[0].at.After(now) {
		seg := s.wire[0]
		s.wire = s.wire[1:]
		switch {
		case seg.end == nil:
			s.arrived = append(s.arrived, seg.data...)
		case s.readErr == nil || seg.end == syscall.ECONNRESET:
			s.readErr = seg.end
		}
	}
}

// hold stops what is on its way.
func (s *stream) hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arrive()
	s.held = true
	s.tell()
}

// release sends what was held again; true if the reader is gone, and will answer with a reset.
func (s *stream) release(l Link) (refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lost {
		return false
	}
	wire := s.wire
	s.wire, s.held, s.last, s.free = nil, false, time.Time{}, time.Time{}
	if s.closed {
		s.tell()
		return len(wire) > 0
	}
	for _, seg := range wire {
		s.put(seg, l)
	}
	s.tell()
	return false
}

// abort breaks the writer's end and sends a reset after what was written.
func (s *stream) abort(l Link) {
	s.mu.Lock()
	if s.writeErr == nil {
		s.writeErr = syscall.ECONNRESET
	}
	s.mu.Unlock()
	s.sendReset(l)
}

// sendReset sends a reset, of a reader that is gone or of a program that died.
func (s *stream) sendReset(l Link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.put(segment{end: syscall.ECONNRESET}, l)
}

// cut takes the reader away: its program is dead.
func (s *stream) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readErr, s.closed = syscall.ECONNRESET, true
	s.wire, s.arrived, s.acks, s.unheard, s.queued = nil, nil, nil, 0, 0
	s.tell()
}

// lose lets everything vanish from now on, without a word to either end.
func (s *stream) lose() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arrive()
	s.held, s.lost, s.wire = true, true, nil
	s.tell()
}

// powerOff breaks the writer's end, whose host says nothing any more.
func (s *stream) powerOff() {
	s.lose()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeErr == nil {
		s.writeErr = syscall.ECONNRESET
	}
	s.tell()
}

// unplug lets the reader's host go silent. What was on its way is not answered, and sent again for ever.
func (s *stream) unplug() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held, s.lost, s.closed = true, true, true
	s.readErr, s.arrived = syscall.ECONNRESET, nil
	s.tell()
}

// powerOn lets the reader's host answer again. It does not know the connection: true if something was on its way, which it
// answers with a reset.
func (s *stream) powerOn(l Link) (refused bool) {
	s.mu.Lock()
	s.lost = false
	s.mu.Unlock()
	return s.release(l)
}

// unplugged reports whether the reader's host has lost its power.
func (s *stream) unplugged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lost && s.closed
}

// deafen stops what the reader's host tells the writer's, or lets it go on.
func (s *stream) deafen(on bool, l Link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.heard(time.Now())
	s.deaf = on
	for _, a := range s.acks {
		s.unheard += a.bytes
	}
	s.acks = nil
	if n := s.unheard; !on && n > 0 {
		s.unheard = 0
		s.acks = []ack{{n, time.Now().Add(l.draw(s.cuts))}}
	}
	s.tell()
}

// took notes that the reader has taken bytes. With mu held.
func (s *stream) took(n int, back Link) {
	if s.deaf {
		s.unheard += n
		return
	}
	at := time.Now().Add(back.draw(s.cuts))
	if k := len(s.acks); k > 0 && !s.acks[k-1].at.Before(at) {
		s.acks[k-1].bytes += n // as TCP does, the later one tells of both
		return
	}
	s.acks = append(s.acks, ack{n, at})
}

// heard makes room by what the writer has heard by now, and says when it hears more. With mu held.
func (s *stream) heard(now time.Time) (next time.Time) {
	for len(s.acks) > 0 {
		if s.acks[0].at.After(now) {
			return s.acks[0].at
		}
		s.queued -= s.acks[0].bytes
		s.acks = s.acks[1:]
	}
	return time.Time{}
}

// packetSize is what a network carries at once; more may be split anywhere.
const packetSize = 1460

// part is how many of n bytes travel or are read at once: all, or any part of them. With mu held.
func (s *stream) part(n int) int {
	if n > 1 && s.cuts.IntN(4) == 0 || n > packetSize && s.cuts.IntN(2) == 0 {
		return 1 + s.cuts.IntN(n)
	}
	return n
}

// breakNow breaks both ends of this direction, whatever is on its way.
func (s *stream) breakNow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arrive()
	if s.readErr == nil || s.readErr == io.EOF {
		s.readErr = syscall.ECONNRESET
	}
	if s.writeErr == nil {
		s.writeErr = syscall.ECONNRESET
	}
	s.wire, s.held = nil, false
	s.tell()
}

// reset reports whether a reset has arrived, which ends the other direction's writer too; and else when to look again.
func (s *stream) reset() (is bool, changed chan struct{}, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arrive()
	if s.readErr == syscall.ECONNRESET {
		return true, nil, time.Time{}
	}
	if !s.held {
		for _, seg := range s.wire {
			if seg.end == syscall.ECONNRESET {
				next = seg.at
			}
		}
	}
	return false, s.changed, next
}

// read waits for bytes.
func (s *stream) read(b []byte, deadline *deadline) (int, error) {
	s.n.mu.Lock()
	back := s.n.linkOf(s.back.way)
	s.n.mu.Unlock()
	for {
		s.mu.Lock()
		s.arrive()
		if n := copy(b, s.arrived[:s.part(min(len(b), len(s.arrived)))]); n > 0 {
			if s.arrived = s.arrived[n:]; len(s.arrived) == 0 {
				s.arrived = nil
			}
			s.took(n, back)
			s.tell()
			s.mu.Unlock()
			return n, nil
		}
		if err := s.readErr; err != nil {
			s.mu.Unlock()
			return 0, err
		}
		if len(b) == 0 {
			s.mu.Unlock()
			return 0, nil
		}
		var next time.Time
		if !s.held && len(s.wire) > 0 {
			next = s.wire[0].at
		}
		changed := s.changed
		s.mu.Unlock()
		if err := deadline.wait(next, changed, nil); err != nil {
			return 0, err
		}
	}
}

// write waits for room.
func (s *stream) write(b []byte, deadline *deadline) (int, error) {
	written, least := 0, 1
	for {
		if deadline.passed() {
			return written, os.ErrDeadlineExceeded
		}
		broken, back, at := s.back.reset()
		s.n.mu.Lock()
		l := s.n.linkOf(s.way)
		s.n.mu.Unlock()
		s.mu.Lock()
		switch {
		case s.writeErr != nil:
			err := s.writeErr
			s.mu.Unlock()
			return written, err
		case broken:
			s.writeErr = syscall.ECONNRESET
			s.mu.Unlock()
			return written, syscall.ECONNRESET
		case written == len(b):
			s.mu.Unlock()
			return written, nil
		}
		if s.closed && !s.held { // the reader's host answers with a reset, a round trip later
			s.mu.Unlock()
			s.back.sendReset(Link{Min: 2 * l.Min, Max: l.Min + l.Max})
			return len(b), nil
		}
		more := s.heard(time.Now())
		if room := s.buffer - s.queued; room >= min(least, len(b)-written) {
			least = 1
			n := s.part(min(room, len(b)-written))
			s.queued += n
			s.put(segment{data: append([]byte(nil), b[written:written+n]...)}, l)
			written += n
			s.mu.Unlock()
			if written == len(b) {
				return written, nil
			}
			continue
		}
		least = max(s.buffer/4, 1) // as TCP does, or a full window would travel in ever smaller pieces
		changed := s.changed
		s.mu.Unlock()
		if at.IsZero() || !more.IsZero() && more.Before(at) {
			at = more
		}
		if err := deadline.wait(at, changed, back); err != nil {
			return written, err
		}
	}
}

// deadline is a time that can be moved while somebody waits for it.
type deadline struct {
	mu      sync.Mutex
	at      time.Time
	changed chan struct{}
}

func newDeadline() *deadline { return &deadline{changed: make(chan struct{})} }

func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.at = t
	close(d.changed)
	d.changed = make(chan struct{})
}

func (d *deadline) passed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.at.IsZero() && !time.Now().Before(d.at)
}

// wait waits for a time, a change, or the deadline, which alone is an error. The zero time never comes.
func (d *deadline) wait(next time.Time, a, b <-chan struct{}) error {
	d.mu.Lock()
	at, moved := d.at, d.changed
	d.mu.Unlock()
	if !at.IsZero() && !time.Now().Before(at) {
		return os.ErrDeadlineExceeded
	}
	if next.IsZero() || (!at.IsZero() && at.Before(next)) {
		next = at
	}
	var c <-chan time.Time
	if !next.IsZero() {
		t := time.NewTimer(time.Until(next))
		defer t.Stop()
		c = t.C
	}
	select {
	case <-a:
	case <-b:
	case <-moved:
	case <-c:
	}
	return nil
}
