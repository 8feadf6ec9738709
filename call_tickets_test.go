// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/transport"
)

type forgetful struct{ self *Self }

type neverAnswered struct{}

func (neverAnswered) Call(_ *forgetful, self *Self) (int, error) {
	Defer[int](self)
	return 0, nil
}

// A server that never answers does not keep the tickets of callers who have given up.
func TestTicketsOfGoneCallersAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := Start("near@h")
		if err != nil {
			t.Fatal(err)
		}
		s := &forgetful{}
		ref, err := Spawn(n, func(_ context.Context, self *Self) (*forgetful, error) { s.self = self; return s, nil })
		if err != nil {
			t.Fatal(err)
		}
		for range 1000 {
			if _, err := Call(n.Context(t.Context()), ref, neverAnswered{}, Timeout(time.Second)); !errors.Is(err, ErrTimeout) {
				t.Fatal(err)
			}
		}
		s.self.mu.Lock()
		if kept := len(s.self.ext.tickets); kept > 20 {
			t.Errorf("%d tickets", kept)
		}
		s.self.mu.Unlock()
		if err := n.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Tickets of callers on a node that is gone are dropped like those of callers who have given up.
func TestTicketsOfLostCallersAreDropped(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		s := &forgetful{}
		ref, err := Spawn(n, func(_ context.Context, self *Self) (*forgetful, error) { s.self = self; return s, nil })
		if err != nil {
			t.Fatal(err)
		}
		r := callRecord[*forgetful, int, neverAnswered]()
		ask := func(l *remoteNode, i int) {
			from := PID{Node: "far@h", ID: 9, Creation: 1}
			body := transport.Body{Kind: transport.BodyCall, Type: &r.asType, Value: &neverAnswered{}, Tag: callOf(i), From: from}
			n.deliverBody(l, &transport.Signal{Op: transport.OpSend, From: from, To: ref.PID(), Body: body}, nil, nil)
		}
		for i := range 1000 {
			ask(l, i)
		}
		synctest.Wait()
		n.remotes.up(n, &narrow{}) // in place of the other
		for i := range 1100 {      // until they are looked through again
			ask(n.remotes.get("far@h"), i)
		}
		synctest.Wait()
		s.self.mu.Lock()
		if kept := len(s.self.ext.tickets); kept > 1200 {
			t.Errorf("%d tickets", kept)
		}
		s.self.mu.Unlock()
		n.remotes.down(n, n.remotes.get("far@h").Peer)
	})
}
