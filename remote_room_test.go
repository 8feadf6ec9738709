// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/transport"
)

// Who waits for room in a link and gives up leaves nothing behind, however many there are while it stays full.
func TestWaitsForRoomAreForgotten(t *testing.T) {
	RegisterCall[boundQuery]("bound")
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		to, _ := RefOf[*boundServer](n, PID{Node: "far@h", ID: 1, Creation: 1})
		p.full = true
		for range 100 {
			if _, err := Call(n.Context(t.Context()), to, boundQuery{}, Timeout(time.Second)); !errors.Is(err, ErrTimeout) {
				t.Fatal(err)
			}
			for r := range CallAll(n.Context(t.Context()), Refs(to, to), boundQuery{}, Timeout(time.Second)) {
				if !errors.Is(r.Err, ErrTimeout) {
					t.Fatal(r.Err)
				}
			}
		}
		if len(p.wakes) != 1 || len(l.room.waits)+len(l.room.behind) != 0 {
			t.Errorf("%d functions at the link, %d and %d here", len(p.wakes), len(l.room.waits), len(l.room.behind))
		}
		done := make(chan error)
		go func() {
			_, err := Call(n.Context(t.Context()), to, boundQuery{}, Timeout(time.Minute))
			done <- err
		}()
		synctest.Wait()
		if sent := p.open(); len(sent) != 1 || sent[0].Body.Kind != transport.BodyCall {
			t.Errorf("%d signals once there is room", len(sent))
		}
		if err := <-done; !errors.Is(err, ErrTimeout) {
			t.Error(err)
		}
	})
}

type ticketServer struct{ tickets []Later[int] }

type ticketQuery struct{}

func (ticketQuery) Call(s *ticketServer, self *Self) (int, error) {
	s.tickets = append(s.tickets, Defer[int](self))
	return 0, nil
}

// A caller on another node gives up on a reply that was put off: the ticket is of no use any more, and is not kept.
func TestTicketsOfCallersThatGaveUp(t *testing.T) {
	RegisterCall[ticketQuery]("ticket")
	linked(t, func(t *testing.T, n *Node, _ *narrow, l *remoteNode) {
		state := &ticketServer{}
		server, err := SpawnState(n, state)
		if err != nil {
			t.Fatal(err)
		}
		from := PID{Node: "far@h", ID: 9, Creation: 1}
		mt := (&serverTarget{server.h.proc.kind.server}).Lookup(true, "ticket", 0)
		for i := range 10 {
			body := transport.Body{Kind: transport.BodyCall, Value: mt.New(), Type: mt, Tag: callOf(i), From: from}
			n.deliverBody(l, &transport.Signal{Op: transport.OpSend, From: from, To: server.PID(), Body: body}, nil, nil)
		}
		synctest.Wait()
		owed := func() int { i, _ := n.Info(server.PID()); return i.Owed }
		if owed() != 10 {
			t.Fatalf("%d tickets", owed())
		}
		for i := range 9 {
			l.forget(callOf(i))
		}
		if owed() != 1 || len(l.deferred.m) != 1 {
			t.Errorf("%d tickets are kept, and %d calls", owed(), len(l.deferred.m))
		}
		if err := state.tickets[0].Reply(1); err != ErrTimeout {
			t.Error(err)
		}
		if err := state.tickets[9].Reply(1); err != nil || l.deferred.any.Load() {
			t.Error(err)
		}
	})
}

// A Peer may find room while it sends a signal, and links and monitors are sent with the lock of the remoteNode held.
func TestRoomIsReportedDuringSend(t *testing.T) {
	linked(t, func(t *testing.T, _ *Node, p *narrow, l *remoteNode) {
		p.full = true
		woken := make(chan struct{})
		l.whenRoom(func() { close(woken) })

		l.mu.Lock()
		p.wakes[0]() // must not take the lock
		l.mu.Unlock()
		<-woken
	})
}
