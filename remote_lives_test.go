// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// talker sends to another node when it is let to.
type talker struct{ begun, on chan struct{} }

type talk struct{}

func (talk) Call(s *talker, self *Self) (int, error) {
	close(s.begun)
	<-s.on
	err := Send(self, PID{Node: "far@h", ID: 7, Creation: 1}, "hello")
	if !errors.Is(err, ErrKilled) {
		panic(err)
	}
	return 0, nil
}

// TestBeforeLink: who is killed before a new link is there sends nothing over it, though its handler goes on.
func TestBeforeLink(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, _ *remoteNode) {
		s := &talker{make(chan struct{}), make(chan struct{})}
		ref, err := SpawnState(n, s)
		if err != nil {
			t.Fatal(err)
		}
		remove := internals{}.BeforeLink(n, func() { _ = SendExit(n.Context(context.Background()), ref.PID(), ErrKill) })
		go func() { _, _ = Call(n.Context(t.Context()), ref, talk{}) }() // it is killed
		<-s.begun
		next := &narrow{}
		n.remotes.up(n, next)
		close(s.on)
		synctest.Wait()
		next.mu.Lock()
		for _, sent := range next.sent {
			if sent.From == ref.PID() {
				t.Errorf("it has sent %+v", sent)
			}
		}
		next.mu.Unlock()
		remove()
		if len(n.newLinks.list) != 0 {
			t.Error("the function is kept")
		}
		n.remotes.down(n, next)
	})
}

// TestDisconnectFrom: only the link to that start of the node is ended.
func TestDisconnectFrom(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, _ *remoteNode) {
		for _, pid := range []PID{{Node: "far@h", Creation: 2}, {Node: "other@h", Creation: 1}} {
			if n.DisconnectFrom(pid) || p.ended != nil {
				t.Errorf("the link was ended because of %+v", pid)
			}
		}
		if !n.DisconnectFrom(PID{Node: "far@h", Creation: 1}) || p.ended == nil {
			t.Error("the link was not ended")
		}
	})
}

// TestBeforeLinkPanics: that costs neither the link nor the other functions.
func TestBeforeLinkPanics(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, _ *narrow, _ *remoteNode) {
		called, next := false, &narrow{}
		internals{}.BeforeLink(n, func() { panic("as it should") })
		internals{}.BeforeLink(n, func() { called = true })
		n.remotes.up(n, next)
		if !called || n.remotes.of(next) == nil {
			t.Errorf("the second function was called: %v; links: %v", called, n.Nodes())
		}
		n.remotes.down(n, next)
	})
}
