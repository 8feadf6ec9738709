// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"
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

func fromPeer(m any) *Signal {
	return &Signal{Op: OpSendName, Name: kernelName, Body: Body{Kind: BodyCast, Value: m}}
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
