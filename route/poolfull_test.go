// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/route"
)

const millHost, millCoordinator = "banyan_pool_mill", "mill"

func runSmallMill(t *testing.T, size int, nodes []string, f func(m *mill)) {
	runMill(t, 1, time.Millisecond, size, nodes, f, banyan.WithMailbox(banyan.Limits{Messages: 30}))
}

// jam keeps the mailbox of a process full for a time. It returns when that refuses the messages of each sender's node.
func (m *mill) jam(node string, name banyan.Atom, d time.Duration, senders ...string) {
	m.t.Helper()
	ctx := outside(m.sim.Node(node))
	pid, _ := m.sim.Node(node).Whereis(name)
	m.check(banyan.Suspend(ctx, pid))
	time.AfterFunc(d, func() {
		if err := banyan.Resume(ctx, pid); err != nil {
			m.t.Error(err)
		}
	})
	for _, sender := range append([]string{node}, senders...) {
		from := outside(m.sim.Node(sender))
		for banyan.Send(from, pid, "filler") == nil {
			sleep(time.Millisecond)
		}
		for banyan.SendName(from, name, pid.Node, "filler") == nil { // a connection tracks each address
			sleep(time.Millisecond)
		}
	}
}

func (m *mill) placedBy(node string) (pids []banyan.PID) {
	m.t.Helper()
	placement, err := route.Explain(outside(m.sim.Node(node)), banyan.At[*route.PoolServer]("mill", ""))
	m.check(err)
	for _, s := range placement.Slots {
		pids = append(pids, s.PID)
	}
	return pids
}

func TestFullCoordinatorIsDeposed(t *testing.T) {
	runSmallMill(t, 6, four[1:3], func(m *mill) {
		m.sim.Start("a@sim")
		m.sim.Connect()
		sleep(5 * time.Second)
		m.jam("b@sim", millCoordinator, 3*time.Second, "a@sim", "c@sim")
		m.supervise("a@sim")
		sleep(10 * time.Second)
		m.drain("c@sim")
		sleep(time.Minute)
		if a, b := m.placedBy("a@sim"), m.placedBy("b@sim"); !slices.Equal(a, b) {
			m.t.Errorf("the pool has two coordinators, with the workers %v and %v", a, b)
		}
		m.expectWorkers("a:3 b:3")
	})
}

func TestFullCoordinatorLearnsOfAnotherSupervisor(t *testing.T) {
	runSmallMill(t, 4, four[:2], func(m *mill) {
		m.jam("a@sim", millCoordinator, 3*time.Second, "b@sim")
		m.supervise("b@sim")
		sleep(10 * time.Second)
		m.unsupervise("a@sim")
		sleep(10 * time.Second)
		if n := m.countExits(route.ErrRemoved); n != 0 {
			m.t.Errorf("%d workers have stopped, although the pool has a supervisor", n)
		}
	})
}

// The worker was requested by the previous coordinator.
func TestFullCoordinatorLearnsOfALateWorker(t *testing.T) {
	runSmallMill(t, 2, four[1:3], func(m *mill) {
		var delayed atomic.Bool
		m.onStart.Store(new(func(context.Context, *banyan.Self) error {
			if delayed.CompareAndSwap(false, true) {
				<-time.After(3 * time.Second)
			}
			return nil
		}))
		c := m.sim.Node("c@sim")
		m.check(banyan.SendExit(outside(c), pidsOf(c, "miller")[0], banyan.ErrKill))
		m.sim.Start("a@sim")
		m.sim.Connect()
		sleep(100 * time.Millisecond)
		m.supervise("a@sim")
		sleep(time.Second)
		m.jam("a@sim", millCoordinator, 5*time.Second, "c@sim")
		sleep(time.Minute)
		workers := 0
		for _, name := range four[:3] {
			workers += count(m.sim.Node(name), "miller")
		}
		if workers != 2 {
			m.t.Errorf("%d workers run, want 2", workers)
		}
	})
}

func TestFullHostLearnsThatItsCastsHaveArrived(t *testing.T) {
	runSmallMill(t, 1, four[:2], func(m *mill) {
		m.burst("a@sim", "slow", 1, 1, time.Second)
		large := parcelID{strings.Repeat("x", 4<<20), 0}
		m.accept(large, banyan.Cast(outside(m.sim.Node("a@sim")), m.router("a@sim"), grind{ID: large}))
		m.sim.Bandwidth("a@sim", "b@sim", time.Millisecond, time.Millisecond, 2<<20)
		m.sim.Node("a@sim").SetDraining(true)
		sleep(1100 * time.Millisecond) // the large cast is on its way to the successor
		m.jam("a@sim", millHost, 8*time.Second, "b@sim")
		sleep(20 * time.Second)
		m.drain("a@sim")
		m.expectEachOnce()
	})
}

func TestFullHostDelaysTheFence(t *testing.T) {
	runSmallMill(t, 1, four[:3], func(m *mill) {
		m.burst("c@sim", "first", 1, 1, 0)
		m.jam("c@sim", millHost, 3*time.Second, "a@sim")
		ctx, r := outside(m.sim.Node("c@sim")), m.router("c@sim")
		m.sim.Node("a@sim").SetDraining(true)
		for seq := range 50 {
			id := parcelID{"during", seq}
			m.accept(id, banyan.Cast(ctx, r, grind{ID: id}))
			sleep(100 * time.Millisecond)
		}
		sleep(10 * time.Second)
		m.expectEachOnce()
	})
}

func TestSupervisorWaitsForAFullHost(t *testing.T) {
	for draining, want := range map[bool]string{false: "", true: "b:4"} {
		t.Run(fmt.Sprint("draining=", draining), func(t *testing.T) {
			runSmallMill(t, 4, four[:2], func(m *mill) {
				m.jam("a@sim", millHost, 2*time.Second)
				m.sim.Node("a@sim").SetDraining(draining)
				m.unsupervise("a@sim")
				m.expectWorkers(want)
				sleep(time.Minute)
				m.expectWorkers(want)
			})
		})
	}
}
