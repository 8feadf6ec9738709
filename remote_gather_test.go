// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/transport"
)

// collector keeps the numbers that it gets, and may be held up.
type collector struct {
	got  []int
	hold chan struct{}
}

type collect struct{ N int }

func (m collect) Cast(c *collector, _ *Self) error {
	if m.N == 0 {
		<-c.hold
	}
	c.got = append(c.got, m.N)
	return nil
}

type collected struct{}

func (collected) Call(c *collector, _ *Self) (int, error) { return len(c.got), nil }

// reading is a link's reader, made by hand.
func reading(n *Node, p *narrow) (turns *readerTurns, cast func(to PID, i int)) {
	turns = (&nodePort{n}).NewTurns(func() {}).(*readerTurns)
	rec, from := castRecord[*collector, collect](), PID{Node: "far@h", ID: 9, Creation: 1}
	return turns, func(to PID, i int) {
		turns.Deliver(p, &transport.Signal{Op: transport.OpSend, From: from, To: to, Body: transport.Body{Kind: transport.BodyCast, Type: &rec.asType, Value: &collect{i}}})
	}
}

// What a link brings for one process at a time goes into its mailbox together: in order, before all that comes
// behind it, and when the reader has nothing else to do.
func TestGatheredMessagesKeepTheirOrder(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, _ *remoteNode) {
		a, b := &collector{}, &collector{}
		toA, errA := SpawnState(n, a)
		toB, errB := SpawnState(n, b)
		if err := errors.Join(errA, errB); err != nil {
			t.Fatal(err)
		}
		turns, cast := reading(n, p)
		defer turns.Close()
		turns.Last(false)
		var all []int
		for i := 1; i <= 10; i++ {
			cast(toA.PID(), i)
			all = append(all, i)
		}
		synctest.Wait()
		if len(a.got) > 0 {
			t.Error("woken for each of them")
		}
		cast(toB.PID(), 1)
		synctest.Wait()
		if !slices.Equal(a.got, all) || len(b.got) > 0 {
			t.Errorf("behind a message for another process: %v %v", a.got, b.got)
		}
		p.sent = nil
		rec := callRecord[*collector, int, collected]()
		turns.Deliver(p, &transport.Signal{Op: transport.OpSend, To: toB.PID(), Body: transport.Body{Kind: transport.BodyCall, Type: &rec.asType, Value: &collected{}, Tag: callOf(1),
			From: PID{Node: "far@h", ID: 9, Creation: 1}}})
		synctest.Wait()
		if len(p.sent) != 1 || *p.sent[0].Body.Value.(*int) != 1 {
			t.Errorf("a call has overtaken a cast: %+v", p.sent)
		}
		for i := 11; i < 11+3*gatherMost; i++ {
			cast(toA.PID(), i)
			all = append(all, i)
		}
		if len(turns.gathered.list) > gatherMost {
			t.Errorf("%d are kept", len(turns.gathered.list))
		}
		turns.Run()
		synctest.Wait()
		if !slices.Equal(a.got, all) {
			t.Errorf("%d of %d have come, or not in order", len(a.got), len(all))
		}
	})
}

// Bounds, and who is told of what was lost, are those of single messages.
func TestGatheredMessagesAreBounded(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, l *remoteNode) {
		c := &collector{hold: make(chan struct{})}
		to, err := SpawnState(n, c, Mailbox(Limits{Messages: 10}))
		if err != nil {
			t.Fatal(err)
		}
		turns, cast := reading(n, p)
		defer turns.Close()
		turns.Last(false)
		cast(to.PID(), 0)
		turns.HandOver()
		synctest.Wait()
		p.sent = nil
		for i := 1; i <= 30; i++ {
			cast(to.PID(), i)
		}
		turns.HandOver()
		if s := n.Stats(); s.DeadLetters != 20 || s.Overflows != 20 {
			t.Errorf("%+v", s)
		}
		if len(p.sent) != 1 {
			t.Errorf("the sender was told %d times", len(p.sent))
		}
		close(c.hold)
		synctest.Wait()
		if len(c.got) != 11 || c.got[10] != 10 {
			t.Error(c.got)
		}
	})
}

// A process may end while messages for it are gathered.
func TestGatheredMessagesForTheDead(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, _ *remoteNode) {
		to, err := SpawnState(n, &collector{})
		if err != nil {
			t.Fatal(err)
		}
		var late []any
		defer n.onLateCast(func(pid PID, m any, _ carry.Set) {
			if hinted, ok := m.(hint.Late); ok {
				m = hinted.Term
			}
			if pid != to.PID() {
				t.Error(pid)
			}
			late = append(late, m)
		})()
		turns, cast := reading(n, p)
		defer turns.Close()
		turns.Last(false)
		cast(to.PID(), 1)
		turns.Deliver(p, &transport.Signal{Op: transport.OpSend, To: to.PID(), Body: transport.Body{Kind: transport.BodyCast, Value: Atom("term")}})
		n.procs.get(to.PID()).receiveExit(PID{}, ErrKilled, exitSignal)
		synctest.Wait()
		cast(to.PID(), 2) // for whom the process is not there any more
		turns.Run()
		if !slices.Equal(late, []any{collect{1}, Atom("term"), collect{2}}) {
			t.Error(late)
		}
	})
}
