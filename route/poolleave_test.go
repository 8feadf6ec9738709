// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// Node z gets the workers from the coordinator, and connects to their node only after the fence has begun.
func TestFenceCoversANodeThatIsStillDialing(t *testing.T) {
	runMill(t, 1, time.Millisecond, 2, four[:2], func(m *mill) {
		z := m.sim.Start("z@sim")
		m.sim.Connect("a@sim", "z@sim")
		sleep(time.Second)
		m.sim.Delay("b@sim", "z@sim", 200*time.Millisecond, 200*time.Millisecond)
		members := route.NewStatic(route.NodeInfo{Name: "a@sim"}, route.NodeInfo{Name: "b@sim"})
		r := route.New(z, route.Workers[*miller]("mill", "a@sim"), route.Among(members))
		var senders sync.WaitGroup
		for key := range 16 {
			senders.Go(func() {
				id := parcelID{fmt.Sprint(key), 0}
				m.accept(id, banyan.Cast(outside(z), r.Key(id.Stream), grind{ID: id}))
			})
		}
		sleep(time.Millisecond)
		m.sim.Node("b@sim").SetDraining(true)
		senders.Wait()
		sleep(10 * time.Second)
		m.expectEachOnce()
		m.expectWorkers("a:1 z:1")
	})
}

// blockConstructors makes them wait until the test is over.
func (m *mill) blockConstructors() (release func()) {
	released := make(chan struct{})
	m.onStart.Store(new(func(context.Context, *banyan.Self) error {
		<-released
		return nil
	}))
	return func() { close(released) }
}

func TestSupervisorStopsWhileTheCoordinatorIsStuck(t *testing.T) {
	for _, leaving := range four[:2] {
		t.Run(leaving, func(t *testing.T) {
			runMill(t, 1, time.Millisecond, 2, four[:2], func(m *mill) {
				m.supervise("b@sim")
				sleep(3 * time.Second)
				defer m.blockConstructors()()
				m.burst("a@sim", "backlog", 8, 10, time.Second)
				node := m.sim.Node(leaving)
				node.SetDraining(true)
				sleep(time.Second)
				m.check(supervisor.Stop(banyan.Within(outside(node), 3*time.Minute), m.tops[leaving], nil))
				if n := count(node, "miller"); n != 0 {
					m.t.Errorf("%d workers have outlived the supervisor", n)
				}
				sleep(2 * time.Minute)
				m.expectEachOnce()
			})
		})
	}
}

// stopUnderLoad stops node a while its worker has queued casts, and owes a reply.
func (m *mill) stopUnderLoad(takes time.Duration) {
	ctx, r := outside(m.sim.Node("b@sim")), m.router("b@sim")
	var poll sync.WaitGroup
	poll.Go(func() { _, _ = banyan.Call(ctx, r, weigh{After: time.Hour}, banyan.Timeout(time.Minute)) })
	sleep(10 * time.Millisecond)
	m.burst("b@sim", "backlog", 1, 100, takes)
	sleep(10 * time.Millisecond)
	m.check(m.sim.Node("a@sim").Stop(context.Background()))
	poll.Wait()
	sleep(time.Minute)
	m.expectEachOnce()
}

func (m *mill) superviseUnderApp() {
	m.unsupervise("a@sim")
	sleep(time.Second)
	a := m.sim.Node("a@sim")
	_, err := app.Start(outside(a), a, supervisor.New("top", supervisor.OneForOne, m.spec))
	m.check(err)
}

func TestNodeStopMovesAWorkerWithALongPoll(t *testing.T) {
	for _, underApp := range []bool{false, true} {
		t.Run(fmt.Sprint("app=", underApp), func(t *testing.T) {
			runMill(t, 1, time.Millisecond, 1, four[:2], func(m *mill) {
				if underApp {
					m.superviseUnderApp()
				}
				m.stopUnderLoad(200 * time.Millisecond)
				m.expectWorkers("b:1")
			})
		})
	}
}

func TestNodeStopUnderAppDoesNotWaitForASlowSuccessor(t *testing.T) {
	runMill(t, 1, time.Millisecond, 1, four[:2], func(m *mill) {
		m.superviseUnderApp()
		defer m.blockConstructors()()
		m.stopUnderLoad(30 * time.Millisecond)
		m.expectWorkers("")
	})
}

// spin is a loop: each turn casts the next.
type spin struct{ StartedOn string }

func (s spin) Cast(w *miller, self *banyan.Self) error {
	<-time.After(100 * time.Millisecond)
	w.record(parcelID{Stream: s.StartedOn}, false)
	return banyan.Cast(self, banyan.Me[*miller](self), s)
}

func init() { banyan.RegisterCast[spin]("%spin") }

func TestWorkerHasOneLoopAfterAMove(t *testing.T) {
	runMill(t, 1, time.Millisecond, 1, four[:2], func(m *mill) {
		m.unsupervise("a@sim")
		m.onStart.Store(new(func(_ context.Context, self *banyan.Self) error {
			return banyan.Cast(self, banyan.Me[*miller](self), spin{string(self.Node().Name())})
		}))
		m.supervise("a@sim")
		m.burst("b@sim", "backlog", 1, 10, 100*time.Millisecond)
		m.drain("a@sim")
		sleep(5 * time.Second)
		m.expectEachOnce()
		m.expectWorkers("b:1")
		m.mu.Lock()
		clear(m.handled)
		m.mu.Unlock()
		sleep(time.Second)
		m.mu.Lock()
		if len(m.handled) != 1 || m.handled[parcelID{Stream: "b@sim"}] == 0 {
			m.t.Errorf("the loops are %v, want only the successor's", m.handled)
		}
		m.mu.Unlock()
		m.drain("b@sim")
	})
}

// Node b starts the pool alone, and its host follows node a before the last worker has started. As b may put
// workers on no other node, only its own host can tell it.
func TestPoolIsDeposedWhileItStarts(t *testing.T) {
	runMill(t, 1, time.Millisecond, 4, four[:1], func(m *mill) {
		m.onStart.Store(new(func(context.Context, *banyan.Self) error {
			<-time.After(time.Second)
			return nil
		}))
		m.sim.Start("b@sim")
		time.AfterFunc(1500*time.Millisecond, func() { m.sim.Connect() })
		m.spec = route.Pool("mill", m.newMiller, 4, only("b@sim"))
		m.supervise("b@sim")
		sleep(time.Minute)
		m.expectWorkers("a:2 b:2")
		m.unsupervise("a@sim")
		sleep(time.Minute)
		m.expectWorkers("b:4")
		m.unsupervise("b@sim")
		m.expectWorkers("")
	})
}
