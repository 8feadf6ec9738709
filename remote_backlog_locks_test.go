// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"testing"

	"github.com/banyan-go/banyan/internal/transport"
)

// curious is an error whose text takes what the one who asks for it may hold.
type curious struct{ look func() }

func (e curious) Error() string { e.look(); return "curious" }

// What users wrote is asked for sizes, texts and terms while nobody holds the lock of the link.
func TestRepliesAreMeasuredAndEncodedWithoutLock(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		from, looked := PID{Node: "far@h", ID: 9, Creation: 1}, 0
		look := func() {
			looked++
			if !l.mu.TryLock() {
				t.Error("the link is locked")
				return
			}
			l.mu.Unlock()
		}
		p.full, p.asked = true, func(*transport.Signal) { look() }
		for i := range 3 {
			l.control(replySignal(from, callOf(i), nil, nil, curious{look}))
		}
		if sent := p.open(); len(sent) != 3 || looked < 6 {
			t.Errorf("%d sent, looked %d times", len(sent), looked)
		}
	})
}

// Who waits for room in a link hears that it is gone, also if it goes while the backlog is being sent.
func TestLinkThatGoesWhileItsBacklogIsSent(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		from := PID{Node: "far@h", ID: 9, Creation: 1}
		p.full = true
		for i := range 3 {
			l.control(replySignal(from, callOf(i), nil, nil, nil))
		}
		p.asked = func(*transport.Signal) {
			p.asked = nil
			n.remotes.down(n, p)
		}
		p.open()
		if err := l.trySend(&transport.Signal{Op: transport.OpSend, To: from}); errors.Is(err, ErrLinkFull) {
			t.Error("a link that is gone is full for ever")
		}
	})
}

// A signal that had to wait is not kept for a flush, which may have come before.
func TestSignalsThatWaitedAreSentAtOnce(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		p.full = true
		l.control(&transport.Signal{Op: transport.OpDown, To: PID{Node: "far@h", ID: 9, Creation: 1}, Reason: ErrNormal, Soon: true})
		if sent := p.open(); len(sent) != 1 || sent[0].Soon {
			t.Errorf("%+v", sent)
		}
	})
}

// Replies that were dropped leave nothing behind, however many there are while the link stands still.
func TestDroppedRepliesTakeNoRoom(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		from := PID{Node: "far@h", ID: 9, Creation: 1}
		p.full = true
		const kept = 5
		for i := range 10_000 {
			l.control(replySignal(from, callOf(i), nil, nil, nil))
			if i%2000 != 0 {
				l.forget(callOf(i))
			}
		}
		if len(l.backlog.list) > 4*kept {
			t.Errorf("%d in the backlog", len(l.backlog.list))
		}
		sent := p.open()
		for i, s := range sent {
			if s.Body.Tag != callOf(2000*i) {
				t.Errorf("%d: %v", i, s.Body.Tag)
			}
		}
		if len(sent) != kept || l.waiting.Load() || l.backlog.size != 0 {
			t.Errorf("%d sent, %+v", len(sent), l.backlog)
		}
	})
}
