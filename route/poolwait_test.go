// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

func only(name banyan.Atom) route.PoolOption {
	return route.Where(func(n route.NodeInfo) bool { return n.Name == name })
}

// A pool whose only node is away for a while waits for it, without a restart that counts, and fills up again.
func TestPoolWaitsForANode(t *testing.T) {
	for _, away := range []time.Duration{time.Millisecond, 100 * time.Millisecond, 10 * time.Second, time.Hour} {
		t.Run(away.String(), func(t *testing.T) {
			bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
				a, sup := pool(t, c, 8, only("b@sim"), route.Intensity(1, time.Hour))
				first, _ := a.Whereis("clerk")
				c.Reset("a@sim", "b@sim")
				sleep(away)
				p := explain(t, a)
				if away > time.Second && (!p.Slots[0].PID.IsZero() || !strings.Contains(p.Slots[0].Why, "a@sim: the pool is not for it")) {
					t.Errorf("a slot does not say why it waits: %+v", p.Slots[0])
				}
				c.Connect()
				sleep(3 * time.Second)
				if now, _ := a.Whereis("clerk"); now != first {
					t.Fatal("the pool has ended")
				}
				expectSpread(t, a, 0, 8, 0, 0)
				if p := explain(t, a); p.Restarts != 0 {
					t.Errorf("%d restarts are counted", p.Restarts)
				}
				if err := supervisor.Stop(outside(a), sup, nil); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// A node that is frozen, or cut off, and still linked holds up a pool for a second, and not for as long as a
// constructor may take.
func TestPoolAndAFrozenNode(t *testing.T) {
	bubble(t, 1, four[:3], func(t *testing.T, c *banyantest.Sim) {
		a, _ := pool(t, c, 4, route.Where(func(n route.NodeInfo) bool { return n.Name != "a@sim" }))
		c.Partition("a@sim", "b@sim")
		c.Kill("c@sim")
		sleep(100 * time.Millisecond)
		began := time.Now()
		p := explain(t, a)
		if took := time.Since(began); took > 1500*time.Millisecond {
			t.Errorf("the pool has answered after %v", took)
		}
		for _, s := range p.Slots {
			if s.PID.IsZero() && !strings.Contains(s.Why, "b@sim has not answered for") {
				t.Errorf("a worker is missing, because %s", s.Why)
			}
		}
		c.HealAll()
		sleep(15 * time.Second)
		expectSpread(t, a, 0, 4, 0, 0)
	})
}

// moody is a worker whose constructor fails when it is told to, and which lives on when somebody tells it to end.
type moody struct{}

var errMoody = errors.New("not today")

func newMoody(_ context.Context, self *banyan.Self) (*moody, error) {
	closing.mu.Lock()
	defer closing.mu.Unlock()
	closing.ended--
	if closing.ended < 0 {
		return nil, errMoody
	}
	self.TrapExits(true)
	return &moody{}, nil
}

func (*moody) Info(*banyan.Self, any) error { return nil }

func init() { route.Register("moody", newMoody) }

// starts says how many constructors succeed from now on.
func starts(n int) {
	closing.mu.Lock()
	defer closing.mu.Unlock()
	closing.ended = n
}

func count(n *banyan.Node, kind string) (k int) {
	n.Processes(func(i banyan.ProcessInfo) bool {
		if strings.Contains(i.Kind, kind) {
			k++
		}
		return true
	})
	return k
}

// A pool that cannot start all its workers takes back those that it has started, also the ones that do not end by an
// exit signal.
func TestPoolThatDoesNotStartLeavesNothing(t *testing.T) {
	bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
		starts(5)
		a, b := c.Node("a@sim"), c.Node("b@sim")
		_, err := supervisor.New("top", supervisor.OneForOne, route.Pool("moody", newMoody, 8, route.Patience(time.Second))).Start(a)
		if !errors.Is(err, route.ErrNoNode) {
			t.Fatal(err)
		}
		sleep(10 * time.Second)
		if n := count(a, "moody") + count(b, "moody"); n != 0 {
			t.Errorf("%d workers are left", n)
		}
	})
}

// A constructor that fails is counted, as in a supervisor.
func TestPoolCountsFailedConstructors(t *testing.T) {
	bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
		starts(2)
		a := c.Node("a@sim")
		if _, err := supervisor.New("top", supervisor.OneForOne, route.Pool("moody", newMoody, 2, route.Intensity(3, time.Minute), route.Patience(time.Second))).Start(a); err != nil {
			t.Fatal(err)
		}
		first, _ := a.Whereis("moody")
		p, err := route.Explain(outside(a), banyan.At[*route.PoolServer]("moody", "a@sim"))
		if err != nil {
			t.Fatal(err)
		}
		if err := banyan.SendExit(outside(a), p.Slots[0].PID, banyan.ErrKill); err != nil {
			t.Fatal(err)
		}
		sleep(20 * time.Second)
		if now, _ := a.Whereis("moody"); now == first {
			t.Error("the pool tries for ever")
		}
	})
}

// A worker that was moved and does not end, whatever it is told, is killed at last.
func TestPoolKillsWhoDoesNotLeave(t *testing.T) {
	bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
		starts(100)
		nodes := route.NewStatic(route.NodeInfo{Name: "a@sim"}, route.NodeInfo{Name: "b@sim"})
		a := c.Node("a@sim")
		if _, err := supervisor.New("top", supervisor.OneForOne, route.Pool("moody", newMoody, 4, route.Over(nodes), route.Patience(time.Second))).Start(a); err != nil {
			t.Fatal(err)
		}
		b := c.Node("b@sim")
		for _, pid := range pidsOf(b, "moody") { // they do not take what is queued either
			go func() { _ = banyan.Suspend(outside(b), pid) }()
		}
		nodes.Set(route.NodeInfo{Name: "a@sim"}, route.NodeInfo{Name: "b@sim", State: route.Draining})
		sleep(5 * time.Minute)
		if n := count(b, "moody"); n != 0 {
			t.Errorf("%d workers are still there", n)
		}
		if n := count(a, "moody"); n != 4 {
			t.Errorf("%d workers run", n)
		}
	})
}

// Functions of the user that panic end neither the pool nor its workers.
func TestPoolOutlivesItsOptions(t *testing.T) {
	bubble(t, 1, four[:3], func(t *testing.T, c *banyantest.Sim) {
		a, _ := pool(t, c, 6, route.OnMove(func(route.Moved) { panic("moved") }), route.Where(func(n route.NodeInfo) bool {
			if n.Name == "c@sim" {
				panic("where")
			}
			return true
		}))
		first, _ := a.Whereis("clerk")
		expectSpread(t, a, 3, 3, 0, 0)
		c.Kill("b@sim")
		sleep(time.Second)
		expectSpread(t, a, 6, 0, 0, 0)
		if now, _ := a.Whereis("clerk"); now != first {
			t.Error("the pool has ended")
		}
		for _, n := range explain(t, a).Nodes {
			if n.Node == "c@sim" && !strings.Contains(n.Why, "panics: where") {
				t.Errorf("%+v", n)
			}
		}
	})
}

// A follower whose mailbox is full for a while hears in the end where each worker is.
func TestFollowerThatWasFull(t *testing.T) {
	bubble(t, 1, four[:3], func(t *testing.T, c *banyantest.Sim) {
		a, _ := pool(t, c, 9)
		at := map[int]banyan.PID{}
		read, done := make(chan struct{}), make(chan struct{})
		ready := make(chan struct{})
		pid, err := banyan.Go(a, func(self *banyan.Self) error {
			defer close(done)
			p, err := route.Follow(self, banyan.At[*route.PoolServer]("clerk", "a@sim"))
			if err != nil {
				t.Error(err)
			}
			for _, s := range p.Slots {
				at[s.Slot] = s.PID
			}
			close(ready)
			<-read
			for {
				m, err := self.Receive(banyan.Within(self, 5*time.Second), banyan.OfType[route.Moved](), banyan.OfType[string]())
				if err != nil {
					return nil
				}
				if m, ok := m.(route.Moved); ok {
					if at[m.Slot] != m.From {
						t.Errorf("slot %d went from %v, which was not there", m.Slot, m.From)
					}
					at[m.Slot] = m.To
				}
			}
		}, banyan.Mailbox(banyan.Limits{Messages: 8}))
		if err != nil {
			t.Fatal(err)
		}
		<-ready
		for banyan.Send(outside(a), pid, "junk") == nil {
		}
		c.Kill("c@sim")
		sleep(time.Second)
		c.Restart("c@sim")
		c.Connect()
		sleep(10 * time.Second)
		close(read)
		<-done
		for _, s := range explain(t, a).Slots {
			if at[s.Slot] != s.PID {
				t.Errorf("slot %d is believed to be at %v, it is at %v", s.Slot, at[s.Slot], s.PID)
			}
		}
	})
}

func pidsOf(n *banyan.Node, kind string) (pids []banyan.PID) {
	n.Processes(func(i banyan.ProcessInfo) bool {
		if strings.Contains(i.Kind, kind) {
			pids = append(pids, i.PID)
		}
		return true
	})
	return pids
}
