// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/transport"
)

// Sizes are those that a mailbox counts.
const (
	// flowWindow is how many bytes of a connection may be unacknowledged. The message that fills it may have any size.
	flowWindow = 16 << 20
	markAfter  = flowWindow / 4

	// Each address may get flowAllowance bytes per ack outside the window, so that bulk traffic does not hold up small
	// messages to others. While the peer is over its budget, there is no window, and only the allowance remains.
	flowAllowance = 64 << 10
	maxAllowances = 1024
)

// errAwaitsAck means that a message has to wait for the next flowAck. Callers see ErrLinkFull instead.
var errAwaitsAck = errors.New("flow control window is full")

// outflow is the sending side of a connection's flow control: see remote_flow.go. While the peer has capacity, a
// message touches only the atomic fields.
type outflow struct {
	sent, acked atomic.Int64 // bytes since the connection came up
	marking     atomic.Bool  // a flowMark is unanswered; cleared under mu
	anyFull     atomic.Bool  // full is not empty; written under mu
	peerBusy    atomic.Bool  // the peer is over its budget

	mu        sync.Mutex             // a leaf
	full      map[address]error      // ErrMailboxFull or ErrNodeBusy
	allowance map[address]int64      // bytes used since the last ack
	waits     map[*roomWait]struct{} // for the next ack
	closed    bool
}

// flowSize returns what a signal counts against the window, or 0 if flow control does not apply to it. cast describes
// the value if that is a cast, and is otherwise nil.
func (l *remoteNode) flowSize(s *transport.Signal, cast *record) int64 {
	switch {
	case !l.flowControl.Load() || !isOneWay(s):
		return 0
	case cast != nil && cast.repeated:
		return 0
	case cast != nil:
		return envelopeBytes + int64(cast.msg.plan.Size(dataOf(s.Body.Value))+len(s.Body.Carried))
	}
	return envelopeBytes + int64(sizeOfAny(&s.Body.Value))
}

// isOneWay reports whether s is a cast or a plain message.
func isOneWay(s *transport.Signal) bool {
	return s.Op <= transport.OpSendAlias && (s.Body.Kind == transport.BodyCast || s.Body.Kind == transport.BodyTerm)
}

// tryFlow is trySend under flow control. size is the result of flowSize.
func (l *remoteNode) tryFlow(s *transport.Signal, size int64) error {
	if size == 0 {
		return l.trySend(s)
	}
	f := &l.outflow
	if f.anyFull.Load() {
		if err := l.refusal(addressOf(s)); err != nil {
			return err
		}
	}
	if f.unacked() >= flowWindow || f.peerBusy.Load() {
		if err := l.useAllowance(addressOf(s), size); err != nil {
			return err
		}
	}
	if err := l.trySend(s); err != nil {
		return err
	}
	f.sent.Add(size)
	l.markIfDue()
	return nil
}

// refusal returns the error for a message to an address that the peer has reported as full, and otherwise nil.
func (l *remoteNode) refusal(at address) error {
	f := &l.outflow
	f.mu.Lock()
	err := f.full[at]
	f.mu.Unlock()
	if err != nil {
		l.overflow(at)
	}
	return err
}

// overflow counts a message that was refused on behalf of the peer.
func (l *remoteNode) overflow(at address) {
	if l.n.countOverflow() {
		l.n.logOverflow("peer", string(l.name), "to", at.String())
	}
}

// useAllowance admits a message outside the window.
func (l *remoteNode) useAllowance(at address, size int64) error {
	if size > flowAllowance && l.outflow.peerBusy.Load() {
		l.overflow(at)
		return ErrNodeBusy
	}
	err := l.outflow.charge(at, size)
	l.mark() // its ack renews the allowance
	return err
}

func (f *outflow) charge(at address, size int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return ErrNoConnection
	}
	used, known := f.allowance[at]
	if used+size > flowAllowance {
		return errAwaitsAck
	}
	if !known && len(f.allowance) >= maxAllowances {
		return errAwaitsAck
	}
	if f.allowance == nil {
		f.allowance = map[address]int64{}
	}
	f.allowance[at] = used + size
	return nil
}

func (f *outflow) unacked() int64 { return f.sent.Load() - f.acked.Load() }

func (l *remoteNode) markIfDue() {
	if l.outflow.unacked() >= markAfter {
		l.mark()
	}
}

// mark sends a flowMark, unless one is unanswered.
func (l *remoteNode) mark() {
	f := &l.outflow
	if !f.marking.Load() && f.marking.CompareAndSwap(false, true) {
		l.sendFlow(kernelSignal(l, &flowMark{f.sent.Load()}))
	}
}

// whenAcked calls wake once, after the next ack or when the connection closes. It does so at once if no ack is due.
func (f *outflow) whenAcked(wake func()) (forget func()) {
	f.mu.Lock()
	if f.closed || !f.marking.Load() {
		f.mu.Unlock()
		wake()
		return func() {}
	}
	w := &roomWait{wake}
	if f.waits == nil {
		f.waits = map[*roomWait]struct{}{}
	}
	f.waits[w] = struct{}{}
	f.mu.Unlock()
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.waits, w)
	}
}

func (f *outflow) acknowledge(sent int64) {
	f.mu.Lock()
	f.acked.Store(sent)
	f.marking.Store(false)
	waits := f.waits
	f.waits, f.allowance = nil, nil
	f.mu.Unlock()
	wakeRoom(waits)
}

func (f *outflow) record(m *capacityNotice) {
	if m.At == (address{}) {
		f.peerBusy.Store(m.Full)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.full == nil {
		f.full = map[address]error{}
	}
	switch {
	case !m.Full:
		delete(f.full, m.At)
	case m.Busy:
		f.full[m.At] = ErrNodeBusy
	default:
		f.full[m.At] = ErrMailboxFull
	}
	f.anyFull.Store(len(f.full) > 0)
}

func (f *outflow) close() {
	f.mu.Lock()
	f.closed = true
	waits := f.waits
	f.waits = nil
	f.mu.Unlock()
	wakeRoom(waits)
}
