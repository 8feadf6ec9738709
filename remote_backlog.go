// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pausepoint"
	"github.com/banyan-go/banyan/internal/transport"
)

// backlog is what found a link full and can neither wait at its sender nor be refused: replies, mostly. It goes first
// when there is room. Guarded by the mu of its remoteNode.
type backlog struct {
	list    []*waitingSignal
	dropped int                          // of list, since those that were dropped were last taken out
	size    int                          // signalBytes of all in list
	replies map[Reference]*waitingSignal // those in list, by call
	gaveUp  map[Reference]struct{}       // calls whose callers have said so before there was a reply
}

// waitingSignal is one of a backlog; the zero one was dropped, and is passed over.
type waitingSignal struct {
	transport.Signal
	size int
}

// The bounds of a backlog. How many replies there are is the peer's decision, so new calls of his are refused while
// the first is passed; what he has called for by then may take it to the second. Refusals, ends of processes and
// answers to links may take it to the third, where the peer is given up. One more signal is always taken.
const (
	backlogRefuses = 64 << 20
	backlogFull    = 128 << 20
	backlogLost    = 192 << 20

	signalBytes = int(unsafe.Sizeof(waitingSignal{}))
	maxGaveUp   = 1000
)

// errBacklogFull is what goes in place of a reply for which there is no room.
var errBacklogFull = fmt.Errorf("more than %d MiB of replies are queued on the connection to the caller's node", backlogFull>>20)

// control sends a signal that must not wait: what does not fit goes first when there is room. Of replies beyond the
// backlog's bound the caller gets an error; what else there is must not get lost, and the link ends if it cannot be
// kept.
func (l *remoteNode) control(s *transport.Signal) {
	if !l.waiting.Load() { // without the lock: what users wrote encodes their values
		s = l.post(s)
		if s == nil {
			return
		}
	}
	size := sizeOfSignal(s) // without the lock too: it asks errors for their texts
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep(s, size)
}

// controlLocked is control for who holds l.mu. The signal must hold nothing that users wrote.
func (l *remoteNode) controlLocked(s *transport.Signal) {
	if !l.gone && len(l.backlog.list) == 0 {
		s = l.post(s)
		if s == nil {
			return
		}
	}
	l.keep(s, sizeOfSignal(s))
}

// post gives a signal to the transport, or what must go in its place. What comes back found the link full.
func (l *remoteNode) post(s *transport.Signal) (left *transport.Signal) {
	err := l.Peer.Send(s)
	if err != nil && err != ErrLinkFull && err != ErrNoConnection {
		logqueue.Of(l.n).Error("signal cannot be sent", "to", string(l.Node()), "op", s.Op, "error", guard.ErrorText(err))
		s = inPlaceOfUnsendable(s, err)
		if s == nil {
			return nil
		}
		err = l.Peer.Send(s)
	}
	if err == ErrLinkFull {
		return s
	}
	return nil
}

// inPlaceOfUnsendable is what goes in place of a signal that is too large, or cannot be encoded: whoever waits for it
// must hear something. nil if nobody does.
func inPlaceOfUnsendable(s *transport.Signal, err error) *transport.Signal {
	instead := *s
	switch text := guard.ErrorText(err); {
	case s.Op == transport.OpExit || s.Op == transport.OpExit2 || s.Op == transport.OpDown:
		instead.Reason = &RemoteError{Text: "the message cannot be sent: " + text}
	case s.Op == transport.OpSpawnReply && s.Reason != nil:
		instead.Reason = nil // Err remains
	case s.Body.Kind == transport.BodyReply:
		instead.Body.Value, instead.Body.Typed, instead.Body.Err = nil, false, fmt.Errorf("%w: %s", ErrReplyLost, text)
	default:
		return nil
	}
	return &instead
}

// keep puts a signal into the backlog, and has that sent when there is room. With mu held.
func (l *remoteNode) keep(s *transport.Signal, size int) {
	b := &l.backlog
	switch reply := s.Body.Kind == transport.BodyReply; {
	case l.gone:
		return
	case reply && (b.unwanted(s) || b.size >= backlogLost):
		l.n.late.Add(1)
		return
	case reply && s.Body.Err == nil && b.size >= backlogFull:
		l.n.late.Add(1)
		s = inPlaceOfUnsendable(s, errBacklogFull) // the caller must not wait for nothing
		size = sizeOfSignal(s)
	case b.size >= backlogLost:
		l.Peer.Disconnect(ErrLinkFull)
		return
	}
	w := &waitingSignal{*s, size}
	w.Soon = false // whoever was to flush may have done so before this is sent
	b.list = append(b.list, w)
	b.count(w)
	l.waiting.Store(true)
	if len(b.list) == 1 { // else somebody waits for room, or is sending the first
		l.OnRoom(func() { l.n.goroutines.start(l.drain) })
	}
}

// unwanted reports whether the caller has given up on the call that s answers.
func (b *backlog) unwanted(s *transport.Signal) bool {
	_, ok := b.gaveUp[s.Body.Tag]
	delete(b.gaveUp, s.Body.Tag)
	return ok
}

// count lets a signal in list be found and measured; uncount makes it the caller's alone.
func (b *backlog) count(w *waitingSignal) {
	b.size += w.size
	if w.Body.Kind == transport.BodyReply {
		if b.replies == nil {
			b.replies = map[Reference]*waitingSignal{}
		}
		b.replies[w.Body.Tag] = w
	}
}

func (b *backlog) uncount(w *waitingSignal) {
	b.size -= w.size
	if w.Body.Kind == transport.BodyReply {
		delete(b.replies, w.Body.Tag)
	}
}

// sizeOfSignal is about what a signal takes while it waits.
func sizeOfSignal(s *transport.Signal) int {
	n := signalBytes
	if s.Body.Value != nil {
		n += anyPayload().plan.Size(unsafe.Pointer(&s.Body.Value))
	}
	for _, err := range []error{s.Reason, s.Body.Err} {
		if err != nil {
			n += len(guard.ErrorText(err))
		}
	}
	return n
}

// drain sends the backlog. There is one at a time: what it is sending stays first in the list, and only who puts
// something into an empty one asks for the next.
func (l *remoteNode) drain() {
	var behind map[*roomWait]struct{}
	defer func() { wakeRoom(behind) }()
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &l.backlog
	for len(b.list) > 0 {
		w := b.list[0]
		if w.size != 0 {
			b.uncount(w)
			l.mu.Unlock()
			left := l.post(&w.Signal)
			pausepoint.Here("backlog: the first is sent, and others wait")
			l.mu.Lock()
			if l.gone {
				return
			}
			if left != nil {
				w.Signal, w.size = *left, sizeOfSignal(left)
				b.count(w)
				l.OnRoom(func() { l.n.goroutines.start(l.drain) })
				return
			}
		}
		b.list[0] = nil
		b.list = b.list[1:]
	}
	b.list = nil
	l.waiting.Store(false)
	behind, l.room.behind = l.room.behind, nil
}

// refuses reports whether so many replies wait for the link that its node is to call nobody here.
func (l *remoteNode) refuses() bool {
	if !l.waiting.Load() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.backlog.size >= backlogRefuses
}

// gaveUp tells the callee's node that nobody waits for the reply to a call any more.
type gaveUp struct{ Call Reference }

// Cast is only what makes it a message: the link's reader takes it, see greeted.
func (gaveUp) Cast(*kernel, *Self) error { return nil }

// tellGaveUp spares the peer a reply that nobody wants. If it does not get through, the reply is dropped here.
func (l *remoteNode) tellGaveUp(call Reference) {
	if !l.banyan.Load() || l.waiting.Load() {
		return
	}
	m := gaveUp{call}
	_ = l.Peer.Send(kernelSignal(l, &m))
}

// forget drops the reply to a call whose caller has given up. A reply that is not made yet is dropped if it would
// have to wait: a server that has stood still makes many at once.
func (l *remoteNode) forget(call Reference) {
	if l.deferred.drop(call) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &l.backlog
	if w := b.replies[call]; w != nil {
		b.uncount(w)
		*w = waitingSignal{}
		l.n.late.Add(1)
		b.dropped++
		if b.dropped > len(b.list)/2 {
			rest := slices.DeleteFunc(b.list[1:], func(w *waitingSignal) bool { return w.size == 0 })
			b.list, b.dropped = b.list[:1+len(rest)], 0 // the first is the drain's
		}
		return
	}
	if b.gaveUp == nil || len(b.gaveUp) >= maxGaveUp {
		b.gaveUp = map[Reference]struct{}{}
	}
	b.gaveUp[call] = struct{}{}
}
