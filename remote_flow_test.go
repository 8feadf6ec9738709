// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/transport"
)

// flowMessages returns the messages of flow control that the peer has got.
func (p *narrow) flowMessages() (list []any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sent {
		if s.From.ID == 0 && s.Name == kernelName {
			list = append(list, s.Body.Value)
		}
	}
	return list
}

func fromPeer(m any) *transport.Signal {
	return &transport.Signal{Op: transport.OpSendName, Name: kernelName, Body: transport.Body{Kind: transport.BodyCast, Value: m}}
}

// A sender that receives nothing from its peer stops at the window, and then waits as for a full connection.
func TestWindowBoundsTheExcess(t *testing.T) {
	slow, other := PID{Node: "far@h", ID: 9, Creation: 1}, PID{Node: "far@h", ID: 10, Creation: 1}
	ends := map[error]func(n *Node, p *narrow, l *remoteNode){
		nil: func(n *Node, p *narrow, l *remoteNode) {
			n.deliverBody(l, fromPeer(&flowAck{p.flowMessages()[0].(*flowMark).Sent}), nil, nil)
		},
		ErrMailboxFull: func(n *Node, _ *narrow, l *remoteNode) {
			n.deliverBody(l, fromPeer(&capacityNotice{At: address{PID: slow}, Full: true}), nil, nil)
			n.deliverBody(l, fromPeer(&flowAck{markAfter}), nil, nil)
		},
		ErrNoConnection: func(n *Node, p *narrow, _ *remoteNode) { n.remotes.down(n, p) },
	}
	for want, end := range ends {
		linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
			l.flowControl.Store(true)
			ctx, bulk := n.Context(t.Context()), make([]byte, flowWindow/16)
			for range 16 {
				if err := Send(NoWait(ctx), slow, bulk); err != nil {
					t.Fatal(err)
				}
			}
			if marks := p.flowMessages(); len(marks) != 1 {
				t.Errorf("%d marks were sent", len(marks))
			}
			if err := Send(NoWait(ctx), slow, bulk); !errors.Is(err, ErrLinkFull) {
				t.Errorf("under NoWait: %v", err)
			}
			brief, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			if err := Send(brief, slow, bulk); !errors.Is(err, ErrTimeout) && !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("with a deadline: %v", err)
			}
			for _, to := range []PID{slow, other} {
				small := 0
				for small < 100 && Send(NoWait(ctx), to, bulk[:flowAllowance/8]) == nil {
					small++
				}
				if small != 7 {
					t.Errorf("%v got %d small messages outside the window", to, small)
				}
			}

			waited := make(chan error)
			go func() { waited <- Send(ctx, slow, bulk) }()
			synctest.Wait()
			end(n, p, l)
			if err := <-waited; !errors.Is(err, want) {
				t.Errorf("the sender that waited got %v, want %v", err, want)
			}
		})
	}
}

// Or else the sender would get a new window before it learns of the full mailbox.
func TestNoticePrecedesTheAck(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		l.flowControl.Store(true)
		c := &collector{hold: make(chan struct{})}
		to, err := SpawnState(n, c, Mailbox(Limits{Messages: 10}))
		if err != nil {
			t.Fatal(err)
		}
		turns, cast := reading(n, p)
		defer turns.Close()
		turns.Last(false)
		for i := range 30 {
			cast(to.PID(), i)
		}
		turns.Deliver(p, fromPeer(&flowMark{7}))
		close(c.hold)
		<-time.After(time.Second)
		synctest.Wait()
		at, got := address{PID: to.PID()}, p.flowMessages()
		want := []any{&capacityNotice{At: at, Full: true}, &flowAck{7}, &capacityNotice{At: at}}
		if !reflect.DeepEqual(got, want) || len(c.got) != 30 {
			t.Errorf("%d casts were handled, and the peer got %+v", len(c.got), got)
		}
	})
}

type collectRepeated struct{ Data []byte }

func (collectRepeated) RepeatedIfLost() {}

func (m collectRepeated) Cast(c *collector, _ *Self) error {
	c.got = append(c.got, len(m.Data))
	return nil
}

type collectedPadded struct{ Data []byte }

func (collectedPadded) Call(c *collector, _ *Self) (int, error) { return len(c.got), nil }

func TestRepeatedCastPassesABusySender(t *testing.T) {
	RegisterCast[collectRepeated]("%collect_repeated")
	linked(t, func(t *testing.T, n *Node, _ *narrow, l *remoteNode) {
		l.flowControl.Store(true)
		l.outflow.record(&capacityNotice{Full: true, Busy: true})
		l.outflow.record(&capacityNotice{At: address{Name: "full"}, Full: true})
		ctx := NoWait(n.Context(t.Context()))
		for i := range maxAllowances {
			if err := SendName(ctx, Atom(strconv.Itoa(i)), "far@h", i); err != nil {
				t.Fatal(err)
			}
		}
		if err := SendName(ctx, "idle", "far@h", 0); !errors.Is(err, ErrLinkFull) {
			t.Fatalf("without an allowance: %v", err)
		}
		counted := l.outflow.sent.Load()
		for _, name := range []Atom{"idle", "full"} {
			for _, size := range []int{1, 2 * flowAllowance} {
				if err := Cast(ctx, At[*collector](name, "far@h"), collectRepeated{make([]byte, size)}); err != nil {
					t.Errorf("%d bytes to %s: %v", size, name, err)
				}
			}
		}
		if more := l.outflow.sent.Load() - counted; more != 0 {
			t.Errorf("%d bytes were counted against the window", more)
		}
	})
}

// overdrawn runs test with an idle collector on a node that is over its budget.
func overdrawn(t *testing.T, test func(t *testing.T, n *Node, p *narrow, c *collector, to PID)) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		l.flowControl.Store(true)
		c := &collector{hold: make(chan struct{})}
		defer close(c.hold)
		to, err := SpawnState(n, c, Mailbox(Limits{Messages: 10}))
		if err != nil {
			t.Fatal(err)
		}
		n.queuedBytes.Add(n.cfg.queueBudget + 1)
		p.sent = nil
		test(t, n, p, c, to.PID())
	})
}

func TestRepeatedCastCausesNoNotice(t *testing.T) {
	overdrawn(t, func(t *testing.T, n *Node, p *narrow, c *collector, to PID) {
		rec := castRecord[*collector, collectRepeated]()
		for _, size := range []int{2 * freeBytes, 1} {
			body := transport.Body{Kind: transport.BodyCast, Type: &rec.asType, Value: &collectRepeated{make([]byte, size)}}
			(&nodePort{n}).Deliver(p, &transport.Signal{Op: transport.OpSend, To: to, Body: body})
		}
		synctest.Wait()
		if dropped := n.Stats().DroppedCasts; dropped != 1 || !slices.Equal(c.got, []int{1}) {
			t.Errorf("%d casts were dropped, and those of sizes %v handled", dropped, c.got)
		}
		if len(p.sent) != 0 {
			t.Errorf("the peer got %+v", p.sent)
		}
	})
}

func TestRefusedCallCausesANoticeOnlyAtAFullMailbox(t *testing.T) {
	overdrawn(t, func(t *testing.T, n *Node, p *narrow, _ *collector, to PID) {
		expectRefusal := func(size int, want error) {
			t.Helper()
			body := transport.Body{Kind: transport.BodyCall, Type: &callRecord[*collector, int, collectedPadded]().asType,
				Value: &collectedPadded{make([]byte, size)}, Tag: callOf(size), From: PID{Node: "far@h", ID: 9, Creation: 1}}
			(&nodePort{n}).Deliver(p, &transport.Signal{Op: transport.OpSend, To: to, Body: body})
			synctest.Wait()
			if err := p.sent[len(p.sent)-1].Body.Err; !errors.Is(err, want) {
				t.Fatalf("a call of %d bytes got %v, want %v", size, err, want)
			}
		}
		expectRefusal(2*freeBytes, ErrNodeBusy)
		if got := p.flowMessages(); len(got) != 0 {
			t.Fatalf("the mailbox is empty, and the peer got %+v", got)
		}

		turns, cast := reading(n, p)
		defer turns.Close()
		turns.Last(false)
		cast(to, 0) // holds the collector
		turns.HandOver()
		synctest.Wait()
		for q := n.procs.get(to); q.hasCapacity(); turns.HandOver() {
			cast(to, 1)
		}
		expectRefusal(1, ErrMailboxFull)
		want := []any{&capacityNotice{Full: true, Busy: true}, &capacityNotice{At: address{PID: to}, Full: true}}
		if got := p.flowMessages(); !reflect.DeepEqual(got, want) {
			t.Errorf("the mailbox is full, and the peer got %+v", got)
		}
	})
}
