// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/transport"
)

// narrow is a peer that takes nothing while it is full.
type narrow struct {
	mu    sync.Mutex
	full  bool
	sent  []transport.Signal
	wakes []func()
	waits int // how often somebody asked for room
	gone  bool
	ended error
	asked func(*transport.Signal) // is called for each signal, taken or not
}

func (*narrow) Node() Atom       { return "far@h" }
func (*narrow) Creation() uint32 { return 1 }
func (*narrow) Hidden() bool     { return false }

func (p *narrow) Send(s *transport.Signal) error {
	if p.asked != nil {
		p.asked(s)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone {
		return ErrNoConnection
	}
	if p.full {
		return ErrLinkFull
	}
	p.sent = append(p.sent, *s)
	return nil
}

func (p *narrow) OnRoom(wake func()) {
	p.mu.Lock()
	p.waits++
	if p.waits > 10_000 {
		panic("somebody asks for room again and again")
	}
	if p.full && !p.gone {
		p.wakes = append(p.wakes, wake)
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	wake()
}

func (p *narrow) Disconnect(reason error) { p.ended = reason }

// open makes room, and gives what was sent since.
func (p *narrow) open() []transport.Signal {
	p.mu.Lock()
	p.full, p.sent = false, nil
	wakes := p.wakes
	p.wakes = nil
	p.mu.Unlock()
	for _, wake := range wakes {
		wake()
	}
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sent
}

// linked runs a test on a node with a link to such a peer.
func linked(t *testing.T, f func(t *testing.T, n *Node, p *narrow, l *remoteNode)) {
	synctest.Test(t, func(t *testing.T) {
		n, err := Start("near@h", WithLogger(slog.New(slog.DiscardHandler)))
		if err != nil {
			t.Fatal(err)
		}
		p := &narrow{}
		n.remotes.up(n, p)
		l := n.remotes.get("far@h")
		l.banyan.Store(true)
		f(t, n, p, l)
		n.remotes.down(n, p)
		if err := n.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
}

func callOf(i int) Reference {
	return Reference{Node: "far@h", Creation: 1, Len: 3, Words: [5]uint32{uint32(i), 0, 1}}
}

// What waits for a link is bounded in bytes, replies first: the peer decides how many there are.
func TestBacklogIsBounded(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		from, large := PID{Node: "far@h", ID: 9, Creation: 1}, make([]byte, 1<<20)
		reply := func(i int) { l.control(replySignal(from, callOf(i), nil, &large, nil)) }
		p.full = true
		for i := range 1000 {
			reply(i)
			if l.refuses() != (l.backlog.size >= backlogRefuses) {
				t.Fatalf("with %d bytes waiting, refuses: %v", l.backlog.size, l.refuses())
			}
		}
		if most := backlogFull + 2<<20; l.backlog.size > most || l.backlog.size < backlogFull {
			t.Errorf("%d bytes wait", l.backlog.size)
		}
		kept := 0 // of the others the callers hear that there was no room
		for _, w := range l.backlog.list {
			if w.Body.Err == nil {
				kept++
			} else if !strings.Contains(w.Body.Err.Error(), "128 MiB of replies are queued") {
				t.Fatal(w.Body.Err)
			}
		}
		refused := len(l.backlog.list) - kept
		if late := n.Stats().Late; late != uint64(1000-kept) || refused != 1000-kept {
			t.Errorf("%d replies dropped, %d kept, %d refused", late, kept, refused)
		}
		l.control(&transport.Signal{Op: transport.OpExit, From: n.outsider(), To: from, Reason: ErrKilled}) // must not get lost
		server, err := Spawn(n, func(context.Context, *Self) (*boundServer, error) { return &boundServer{}, nil })
		if err != nil {
			t.Fatal(err)
		}
		body := transport.Body{Kind: transport.BodyCall, Value: "x", Tag: callOf(5000), From: from}
		n.deliverBody(l, &transport.Signal{Op: transport.OpSend, From: from, To: server.PID(), Body: body}, nil, nil)

		// Callers give up: what they have asked for goes, what is not there yet does not come.
		for i := range kept / 2 {
			l.forget(callOf(i))
		}
		l.forget(callOf(6000))
		reply(6000)
		if l.backlog.size > backlogFull/2+2<<20 {
			t.Errorf("%d bytes wait for nobody", l.backlog.size)
		}
		sent := p.open()
		if len(sent) != kept-kept/2+refused+2 {
			t.Fatalf("%d signals of %d", len(sent), kept)
		}
		for i, s := range sent[:len(sent)-2] {
			if s.Body.Tag != callOf(kept/2+i) {
				t.Fatalf("%d: %v", i, s.Body.Tag)
			}
		}
		if s := sent[len(sent)-2]; s.Op != transport.OpExit {
			t.Errorf("%+v", s)
		}
		if err := sent[len(sent)-1].Body.Err; !errors.Is(err, ErrNodeBusy) || !errors.Is(err, ErrNotDelivered) {
			t.Errorf("a call that was refused: %v", err)
		}
		if l.waiting.Load() || l.backlog.size != 0 || len(l.backlog.replies) != 0 {
			t.Errorf("%+v", l.backlog)
		}
		p.full = true
		for i := 0; p.ended == nil && i < 1000; i++ {
			l.control(&transport.Signal{Op: transport.OpExit, From: n.outsider(), To: from, Reason: &RemoteError{Text: string(large)}})
		}
		if p.ended == nil || l.backlog.size > backlogLost+2<<20 {
			t.Errorf("%d bytes of what must not get lost wait, ended: %v", l.backlog.size, p.ended)
		}
	})
}

// Callers give up while a server stands still and the link is idle. Its late replies do not go before exit signals.
func TestRepliesForNobodyDoNotPileUp(t *testing.T) {
	linked(t, func(t *testing.T, _ *Node, p *narrow, l *remoteNode) {
		for i := range 100 {
			l.forget(callOf(i))
		}
		p.full = true
		for i := range 101 {
			l.control(replySignal(PID{Node: "far@h", ID: 9, Creation: 1}, callOf(i), nil, new(int), nil))
		}
		if sent := p.open(); len(sent) != 1 || sent[0].Body.Tag != callOf(100) {
			t.Errorf("%d replies are sent, and one caller waits", len(sent))
		}
	})
}

type boundServer struct{}

type boundQuery struct{}

func (boundQuery) Call(*boundServer, *Self) (int, error) { return 0, nil }

// Calls to other nodes that are over leave nothing behind, however they were left.
func TestGivenUpCallsAreForgotten(t *testing.T) {
	RegisterCall[boundQuery]("bound")
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		ctx := n.Context(t.Context())
		refs := make([]Ref[*boundServer], 5)
		for i := range refs {
			refs[i], _ = RefOf[*boundServer](n, PID{Node: "far@h", ID: uint32(i + 1), Creation: 1})
		}
		empty := func(how string) {
			t.Helper()
			synctest.Wait()
			left := 0
			n.remotes.calls.Range(func(any, any) bool { left++; return true })
			if left != 0 || len(l.calls) != 0 {
				t.Errorf("%s: %d calls still wait for a reply, %d of the link", how, left, len(l.calls))
			}
		}
		if _, err := Call(ctx, refs[0], boundQuery{}); !errors.Is(err, ErrTimeout) {
			t.Error(err)
		}
		if s := p.sent[len(p.sent)-1]; s.Name != kernelName || s.Body.Value.(*gaveUp).Call != p.sent[len(p.sent)-2].Body.Tag {
			t.Errorf("the callee's node is not told: %+v", s)
		}
		empty("a call")
		for range CallAll(ctx, Refs(refs...), boundQuery{}, Timeout(time.Second)) { // all end together
			break
		}
		empty("CallAll, left early")
		func() {
			defer func() { _ = recover() }()
			for range CallAll(ctx, Refs(append(refs, Ref[*boundServer]{})...), boundQuery{}) {
				panic("in the loop")
			}
		}()
		empty("CallAll, left by a panic")
	})
}

// Whoever has to send behind the backlog sleeps until it is sent, though the link has room before, or until the link is
// gone: he does not keep a processor busy with asking.
func TestSendersSleepBehindTheBacklog(t *testing.T) {
	RegisterCall[boundQuery]("bound")
	to := PID{Node: "far@h", ID: 9, Creation: 1}
	for _, way := range []struct {
		name string
		send func(n *Node) error
	}{
		{"Send", func(n *Node) error { return Send(n.Context(context.Background()), to, "behind") }},
		{"CallAll", func(n *Node) error {
			ref, err := RefOf[*boundServer](n, to)
			for reply := range CallAll(n.Context(context.Background()), Refs(ref), boundQuery{}, Timeout(time.Minute)) {
				err = reply.Err
			}
			return err
		}},
	} {
		for _, lost := range []bool{false, true} {
			linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
				p.full = true
				l.control(&transport.Signal{Op: transport.OpExit, From: n.outsider(), To: to, Reason: ErrKilled})
				p.mu.Lock()
				p.full, p.sent = false, nil // there is room, but who sends the backlog has not got that far
				p.mu.Unlock()
				sent := make(chan error, 1)
				go func() { sent <- way.send(n) }()
				<-time.After(time.Second)
				if len(p.sent) != 0 {
					t.Errorf("%s: %v overtakes the backlog", way.name, p.sent)
				}
				if lost {
					p.mu.Lock()
					p.gone = true
					p.mu.Unlock()
					n.remotes.down(n, p)
					if err := <-sent; !errors.Is(err, ErrNoConnection) {
						t.Errorf("%s over a link that is lost: %v", way.name, err)
					}
					return
				}
				if got := p.open(); len(got) != 2 || got[0].Op != transport.OpExit || got[1].Op != transport.OpSend {
					t.Errorf("%s: sent %+v", way.name, got)
				}
				n.remotes.down(n, p)
				<-sent
			})
		}
	}
}
