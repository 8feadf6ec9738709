// SPDX-License-Identifier: Apache-2.0

package banyantest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/protocol"
)

const (
	flowWindow = 16 << 20
	bulkSize   = 256 << 10
)

// archive records the numbers of its messages. It handles none until open is closed.
type archive struct {
	open chan struct{}
	got  []int
}

type store struct {
	Number int
	Data   []byte
}

func (m store) Cast(a *archive, _ *banyan.Self) error {
	<-a.open
	a.got = append(a.got, m.Number)
	return nil
}

func (a *archive) Info(self *banyan.Self, m any) error { return m.(store).Cast(a, self) }

type countStored struct{}

func (countStored) Call(a *archive, _ *banyan.Self) (int, error) { return len(a.got), nil }

func init() {
	banyan.RegisterCast[store]("%flow_store")
	banyan.RegisterCall[countStored]("%flow_count")
}

// flowPair is a sending node a@sim and a receiving node b@sim.
type flowPair struct {
	t    *testing.T
	sim  *banyantest.Sim
	a, b *banyan.Node
	ctx  context.Context // of a
	open chan struct{}   // of all archives
}

func withFlowPair(t *testing.T, test func(p *flowPair), opts ...banyan.Option) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"), banyantest.NodeOptions(opts...),
			banyantest.Latency(20*time.Millisecond, 20*time.Millisecond))
		a := sim.Node("a@sim")
		p := &flowPair{t, sim, a, sim.Node("b@sim"), a.Context(t.Context()), make(chan struct{})}
		defer p.release()
		test(p)
	})
}

func (p *flowPair) connect() {
	p.sim.Connect()
	<-time.After(time.Second)
}

// release lets the archives handle their messages.
func (p *flowPair) release() {
	select {
	case <-p.open:
	default:
		close(p.open)
	}
	<-time.After(time.Second)
}

func (p *flowPair) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *flowPair) expectIs(err, want error) {
	p.t.Helper()
	if !errors.Is(err, want) || !errors.Is(err, banyan.ErrNotDelivered) {
		p.t.Fatalf("got %v, want an undelivered %v", err, want)
	}
}

// archive starts one on b, and returns its Ref on a.
func (p *flowPair) archive(opts ...banyan.SpawnOption) (*archive, banyan.Ref[*archive]) {
	state := &archive{open: p.open}
	local, err := banyan.SpawnState(p.b, state, opts...)
	p.check(err)
	ref, err := banyan.RefOf[*archive](p.a, local.PID())
	p.check(err)
	return state, ref
}

// fill sends numbered messages until one fails.
func (p *flowPair) fill(size int, send func(store) error) (accepted int, err error) {
	p.t.Helper()
	data := make([]byte, size)
	for ; accepted*size < 8*flowWindow && accepted < 1_000_000; accepted++ {
		if err := send(store{accepted, data}); err != nil {
			return accepted, err
		}
	}
	p.t.Fatalf("all %d messages were accepted", accepted)
	return 0, nil
}

func (p *flowPair) caster(ctx context.Context, to banyan.Dest[*archive]) func(store) error {
	return func(m store) error { return banyan.Cast(ctx, to, m) }
}

func (p *flowPair) expectAll(a *archive, accepted int) {
	p.t.Helper()
	synctest.Wait()
	if len(a.got) != accepted {
		p.t.Fatalf("%d messages were accepted, and %d handled", accepted, len(a.got))
	}
	for i, number := range a.got {
		if number != i {
			p.t.Fatalf("message %d was handled in place of %d", number, i)
		}
	}
}

var tenMessages = banyan.Mailbox(banyan.Limits{Messages: 10})

func TestFullRemoteMailboxPushesBack(t *testing.T) {
	for name, limits := range map[string]banyan.Limits{"messages": {Messages: 10}, "bytes": {Bytes: 1 << 20}} {
		for _, way := range []string{"cast to a pid", "cast to a name", "send to a pid", "send to a name"} {
			t.Run(name+"/"+way, func(t *testing.T) {
				withFlowPair(t, func(p *flowPair) {
					slow, ref := p.archive(banyan.Name("slow"), banyan.Mailbox(limits))
					_, other := p.archive()
					byName := banyan.At[*archive]("slow", "b@sim")
					send := map[string]func(store) error{
						"cast to a pid":  p.caster(p.ctx, ref),
						"cast to a name": p.caster(p.ctx, byName),
						"send to a pid":  func(m store) error { return banyan.Send(p.ctx, ref.PID(), m) },
						"send to a name": func(m store) error { return banyan.SendName(p.ctx, "slow", "b@sim", m) },
					}[way]
					accepted, err := p.fill(bulkSize, send)
					p.expectIs(err, banyan.ErrMailboxFull)

					<-time.After(time.Minute)
					p.expectIs(send(store{}), banyan.ErrMailboxFull)
					_, err = banyan.Call(p.ctx, ref, countStored{})
					p.expectIs(err, banyan.ErrMailboxFull)
					_, err = banyan.Call(p.ctx, other, countStored{})
					p.check(err)
					p.check(banyan.Cast(banyan.NoWait(p.ctx), other, store{Data: make([]byte, bulkSize)}))

					p.release()
					p.check(send(store{Number: accepted}))
					count, err := banyan.Call(p.ctx, byName, countStored{})
					if count != accepted+1 {
						p.t.Errorf("the call followed %d of %d messages: %v", count, accepted+1, err)
					}
					p.expectAll(slow, accepted+1)
					if s := p.b.Stats(); s.DroppedCasts+s.DeadLetters != 0 || p.a.Stats().Overflows < 2 {
						p.t.Errorf("receiver: %+v, sender: %+v", s, p.a.Stats())
					}
				})
			})
		}
	}
}

func TestFullRemoteMailboxPushesBackOnAnAlias(t *testing.T) {
	withFlowPair(t, func(p *flowPair) {
		aliases, received := make(chan banyan.Reference), 0
		_, err := banyan.Go(p.b, func(self *banyan.Self) error {
			aliases <- self.Alias()
			<-p.open
			for ; ; received++ {
				if _, err := self.Receive(self); err != nil {
					return err
				}
			}
		}, tenMessages)
		p.check(err)
		alias := <-aliases
		send := func(m store) error { return banyan.SendAlias(p.ctx, alias, m.Data) }
		accepted, err := p.fill(bulkSize, send)
		p.expectIs(err, banyan.ErrMailboxFull)
		p.release()
		p.check(send(store{}))
		<-time.After(time.Second)
		synctest.Wait()
		if received != accepted+1 {
			p.t.Errorf("%d messages were accepted, and %d received", accepted+1, received)
		}
	})
}

func TestWindowReopensForAFastReceiver(t *testing.T) {
	withFlowPair(t, func(p *flowPair) {
		fast, ref := p.archive()
		p.release()
		const count = 3
		data := make([]byte, flowWindow+1)
		for i := range count {
			p.check(banyan.Cast(p.ctx, ref, store{i, data}))
		}
		<-time.After(time.Minute)
		p.check(banyan.Cast(banyan.NoWait(p.ctx), ref, store{count, data[:bulkSize]}))
		<-time.After(time.Second)
		p.expectAll(fast, count+1)
	})
}

// Without a notice for the whole node, each further mailbox would take a window beyond the budget.
func TestRemoteNodeBudgetPushesBack(t *testing.T) {
	const budget = 1 << 20
	withFlowPair(t, func(p *flowPair) {
		p.connect()
		accepted := map[*archive]int{}
		for i := range 12 {
			slow, ref := p.archive()
			size := []int{bulkSize, 4 << 10}[i%2]
			count, err := p.fill(size, p.caster(p.ctx, ref))
			p.expectIs(err, banyan.ErrNodeBusy)
			if i > 0 && count*size > 256<<10 {
				p.t.Errorf("a busy node has accepted %d casts of %d bytes for one process", count, size)
			}
			accepted[slow] = count
		}
		idle, ref := p.archive()
		p.check(banyan.Cast(banyan.NoWait(p.ctx), ref, store{}))

		p.release()
		p.check(banyan.Cast(p.ctx, ref, store{1, make([]byte, bulkSize)}))
		<-time.After(time.Second)
		accepted[idle] = 2
		for a, count := range accepted {
			p.expectAll(a, count)
		}
		if queued := p.b.Stats().QueuedBytes; queued != 0 {
			p.t.Errorf("%d bytes of the budget are still in use", queued)
		}
	}, banyan.WithQueueBudget(budget))
}

func TestFullNameIsFreeAfterItsProcessWasKilled(t *testing.T) {
	withFlowPair(t, func(p *flowPair) {
		_, ref := p.archive(banyan.Name("slow"), tenMessages)
		byName := p.caster(p.ctx, banyan.At[*archive]("slow", "b@sim"))
		for _, send := range []func(store) error{byName, p.caster(p.ctx, ref)} {
			_, err := p.fill(bulkSize, send)
			p.expectIs(err, banyan.ErrMailboxFull)
		}
		p.check(banyan.SendExit(p.ctx, ref.PID(), banyan.ErrKill))
		<-time.After(time.Second)
		successor, _ := p.archive(banyan.Name("slow"))
		p.check(byName(store{}))
		p.release()
		p.expectAll(successor, 1)
	})
}

func TestOlderPeerHasNoFlowControl(t *testing.T) {
	for _, old := range []string{"a@sim", "b@sim"} {
		t.Run(old, func(t *testing.T) {
			withFlowPair(t, func(p *flowPair) {
				protocol.Pretend(p.sim.Node(old), protocol.Oldest)
				slow, ref := p.archive(tenMessages)
				accepted, err := p.fill(bulkSize, p.caster(p.ctx, ref))
				p.expectIs(err, banyan.ErrMailboxFull)
				<-time.After(time.Second)
				p.release()
				synctest.Wait()
				if dropped := int(p.b.Stats().DroppedCasts); dropped == 0 || dropped+len(slow.got) != accepted {
					p.t.Errorf("of %d casts, %d were handled and %d counted as dropped", accepted, len(slow.got), dropped)
				}
			})
		})
	}
}
