// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/transport"
)

// A message may take long to decode: it has tens of megabytes, or its type has an UnmarshalTerm that lasts. Others
// do not wait for it. Its goroutine goes on with it, and another one reads on; what comes from the same sender
// meanwhile is put behind it, so that order is kept.
const (
	// slowFrom is the size of messages that may last.
	slowFrom = 64 << 10
	// slowAfter is how long one may take before another goroutine reads on.
	slowAfter = 5 * time.Millisecond
	// maxSlow is how many may last at a time on one link; maxHeld how many messages, and bytes in MaxMessages, may wait
	// behind one. Beyond that the reader waits.
	maxSlow, maxHeld = 256, 10_000
	// maxLarge is maxSlow for a message of slowFrom bytes or more.
	maxLarge = 8
)

// slowMessage is one that may last, and what waits behind it.
type slowMessage struct {
	from  banyan.PID
	timer *time.Timer
	over  chan struct{} // closed when all is delivered, if another goroutine reads on

	mu      sync.Mutex
	state   slowState // guarded by mu
	queue   []held    // guarded by mu
	bytes   int       // guarded by mu; of queue
	anyLane bool      // guarded by mu; something has joined queue that may be of any goroutine that is no process
}

type slowState uint8

const (
	decoding   slowState = iota // by the reader
	decoded                     // before it had lasted
	leftBehind                  // another goroutine reads on
	delivered                   // and all behind it
)

// held is a message that waits behind another one.
type held struct {
	atoms []etf.Atom
	data  []byte
}

// lasts is called before something that may last.
func (rd *reader) lasts() {
	if rd.slow != nil || rd.relieved {
		return
	}
	rd.handOver() // what came before does not wait for this
	if len(rd.behind) >= maxSlow || rd.large && len(rd.behind) >= maxLarge {
		return
	}
	m := &slowMessage{from: rd.msg.Signal.From, over: make(chan struct{})}
	rd.slow = m
	m.timer = time.AfterFunc(slowAfter, func() { rd.leaveBehind(m) })
}

// handOver has the processes get what was delivered to turns. Before a slow message that was done, and turns may be
// closed since.
func (r *receiver) handOver() {
	if t, ok := r.to.(transport.Turns); ok && r.slow == nil {
		t.HandOver()
	}
}

// leaveBehind lets another goroutine read on. This one belongs to a timer; the reader's is decoding, and does not
// touch what the other one takes over.
func (rd *reader) leaveBehind(m *slowMessage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state != decoding {
		return
	}
	m.state = leftBehind
	if rd.turns != nil {
		rd.turns.Close() // what waits for this goroutine's turn does not wait on
	}
	go rd.l.read(rd.successor(m))
}

// successor makes the reader that goes on behind the message that is being decoded: m, unless it is lost.
func (rd *reader) successor(m ...*slowMessage) *reader {
	next := newReader(rd.l)
	next.src, next.near, next.pieces = rd.src, rd.near, rd.pieces
	rd.in.CopyTo(&next.in) // rd may read its header once more, see castAlike
	next.behind = slices.Concat(rd.behind, m)
	rest := rd.buf[rd.next:rd.have]
	if len(rest) > len(next.buf) {
		next.buf = make([]byte, len(rest))
	}
	next.have = copy(next.buf, rest)
	return next
}

// quit is the last thing that a goroutine does which runtime.Goexit ends while it handles frames. If a type's own
// method has called that, its message is lost and another goroutine goes on. Else nobody knows where: the link ends.
func (rd *reader) quit() {
	l := rd.l
	if rd.slow == nil && !rd.relieved {
		go l.finish(rd, guard.ErrGoexit)
		return
	}
	l.t.stats.undecodable.Add(1)
	if rd.slow != nil {
		rd.settle()
	}
	if !rd.relieved {
		l.lastRead.Or(waitsForMore)
		go l.read(rd.successor())
		return
	}
	go func() {
		var err error
		defer func() {
			if err == nil { // deliverHeld returns an error
				rd.quit()
			}
		}()
		err = rd.deliverHeld(nil)
	}()
}

// out is where goes what has been decoded.
func (r *receiver) out() transport.Deliverer {
	if r.slow != nil {
		r.settle()
	}
	return r.to
}

// settle ends the decoding of a message that may have lasted.
func (r *receiver) settle() {
	m := r.slow
	r.slow = nil
	m.timer.Stop()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state == decoding {
		m.state = decoded
		return
	}
	r.relieved, r.last = true, m
	r.to = r.port
}

// deliverHeld delivers what waits behind the message that has lasted, unless that has shown that the link cannot
// be kept. It is the last thing that its goroutine does.
func (r *receiver) deliverHeld(err error) error {
	m, began := r.last, r.l.now()
	for {
		if err != nil {
			r.l.fail(err)
		}
		drop := err != nil || r.l.drops(began)
		m.mu.Lock()
		if len(m.queue) == 0 || drop {
			m.state, m.queue = delivered, nil
			m.mu.Unlock()
			close(m.over)
			return errRelieved
		}
		h := m.queue[0]
		m.queue[0] = held{}
		m.queue = m.queue[1:]
		m.bytes -= len(h.data)
		m.mu.Unlock()
		err = r.message(h.atoms, h.data)
	}
}

// holds puts a message behind those that it must not overtake; false if there is none. Of whom it is may be
// unknown: then it goes behind all.
func (r *receiver) holds(s *transport.Signal, atoms []etf.Atom, data []byte) bool {
	r.handOver() // what came before does not wait with this one, nor is it overtaken by it
	for i := 0; i < len(r.behind); {
		m := r.behind[i]
		later := r.behind[i+1:]
		if s.From.IsZero() && len(later) > 0 ||
			lacksLane(s) && m.ofOutsider() && slices.ContainsFunc(later, (*slowMessage).ofOutsider) {
			<-m.over
		}
		most := r.l.t.cfg.MaxMessage
		if i >= maxLarge { // the memory of a link must not grow with maxSlow
			most = min(most, slowFrom)
		}
		switch m.hold(s, atoms, data, most) {
		case delivered:
			r.behind = slices.Delete(r.behind, i, i+1)
		case leftBehind:
			return true
		default:
			i++
		}
	}
	return false
}

// hold tells what has become of m, or leftBehind if the message is in its queue now.
func (m *slowMessage) hold(s *transport.Signal, atoms []etf.Atom, data []byte, most int) slowState {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.state == delivered:
		return delivered
	case !m.mayBeOf(s):
		return decoding
	case len(m.queue) >= maxHeld || m.bytes >= most:
		m.mu.Unlock()
		<-m.over
		m.mu.Lock()
		return delivered
	}
	m.queue = append(m.queue, held{slices.Clone(atoms), slices.Clone(data)})
	m.bytes += len(data)
	m.anyLane = m.anyLane || lacksLane(s)
	return leftBehind
}

// mayBeOf reports whether m, or what waits behind it, may have the same sender as s. A goroutine that is no process may
// have sent the one with a lane and the other without. Call with mu held.
func (m *slowMessage) mayBeOf(s *transport.Signal) bool {
	return s.From == m.from || s.From.IsZero() ||
		s.From.ID == outsider && m.ofOutsider() && (m.from.Serial == 0 || m.anyLane || lacksLane(s))
}

func (m *slowMessage) ofOutsider() bool { return m.from.ID == outsider }

// outsider is the ID in whose name goroutines send that are no process. To them order matters for each goroutine:
// once one has sent something large, or a type with methods for decoding, each has a lane of its own in the link.
const outsider = 1

// apart is how long after a large message that is so.
const apart = time.Minute

// ownLane gives the sender of s a lane of its own, if it is a goroutine that is no process.
func ownLane(s *transport.Signal) bool {
	if !lacksLane(s) {
		return false
	}
	s.From.Serial = goroutineLane()
	return true
}

// lacksLane reports whether s has no lane, though it would have one while there are lanes.
func lacksLane(s *transport.Signal) bool {
	if s.From.ID != outsider || s.From.Serial != 0 {
		return false
	}
	switch s.Op {
	case transport.OpSend, transport.OpSendName, transport.OpSendAlias, transport.OpExit2, transport.OpSpawn:
		return true
	}
	return false
}

// goroutineLane is the serial by which the calling goroutine differs from other outsiders.
func goroutineLane() uint32 { return uint32(goid.ID()>>4) | 1 }
