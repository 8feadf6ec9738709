// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

var poolSeeds = flag.Uint64("seeds", 8, "the number of histories of a pool")

// mill is a simulated cluster with one pool. It records each message and each worker.
type mill struct {
	t    *testing.T
	sim  *banyantest.Sim
	spec supervisor.Spec
	tops map[string]supervisor.Ref
	// mayRefuse reports whether a sender may get an error. It is nil if none may.
	mayRefuse func(error) bool
	// onStart is part of the constructor, if it is set.
	onStart atomic.Pointer[func(context.Context, *banyan.Self) error]

	mu       sync.Mutex
	accepted map[parcelID]bool
	handled  map[parcelID]int
	last     map[string]int       // the highest Seq of each stream
	exits    map[banyan.PID]error // nil while it runs
}

// parcelID names a message. A stream is one sender's messages for one key.
type parcelID struct {
	Stream string
	Seq    int
}

type miller struct{ m *mill }

func (w *miller) Terminate(self *banyan.Self, reason error) {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	w.m.exits[self.PID()] = reason
}

func (w *miller) record(id parcelID, ordered bool) {
	m := w.m
	m.mu.Lock()
	defer m.mu.Unlock()
	m.handled[id]++
	if ordered && id.Seq < m.last[id.Stream] {
		m.t.Errorf("%v was handled after %d", id, m.last[id.Stream])
	}
	m.last[id.Stream] = id.Seq
}

type grind struct {
	ID      parcelID
	Takes   time.Duration
	Ordered bool
}

func (g grind) Cast(w *miller, _ *banyan.Self) error {
	<-time.After(g.Takes)
	w.record(g.ID, g.Ordered)
	return nil
}

// weigh is answered by a goroutine, after a time.
type weigh struct {
	ID    parcelID
	After time.Duration
}

func (g weigh) Call(w *miller, self *banyan.Self) (bool, error) {
	w.record(g.ID, false)
	if g.After == 0 {
		return true, nil
	}
	reply := banyan.Defer[bool](self)
	self.Go(func(ctx context.Context) error {
		select {
		case <-time.After(g.After):
			_ = reply.Reply(true)
		case <-ctx.Done():
		}
		return nil
	})
	return false, nil
}

func init() {
	banyan.RegisterCast[grind]("%grind")
	banyan.RegisterCall[weigh]("%weigh")
}

// runMill supervises a pool on the first of the nodes.
func runMill(
	t *testing.T, seed uint64, latency time.Duration, size int, nodes []string, f func(m *mill), opts ...banyan.Option,
) {
	synctest.Test(t, func(t *testing.T) {
		m := &mill{
			t: t, tops: map[string]supervisor.Ref{}, accepted: map[parcelID]bool{}, handled: map[parcelID]int{},
			last: map[string]int{}, exits: map[banyan.PID]error{},
		}
		m.sim = banyantest.Cluster(t, banyantest.Nodes(nodes...), banyantest.Seed(seed),
			banyantest.Latency(latency/4, latency), banyantest.TickTime(8*time.Second), banyantest.NodeOptions(opts...))
		m.spec = route.Pool("mill", m.newMiller, size)
		m.sim.Connect()
		sleep(time.Second)
		m.supervise(nodes[0])
		f(m)
	})
}

func (m *mill) newMiller(ctx context.Context, self *banyan.Self) (*miller, error) {
	if f := m.onStart.Load(); f != nil {
		if err := (*f)(ctx, self); err != nil {
			return nil, err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.exits[self.PID()] = nil
	return &miller{m}, nil
}

func (m *mill) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *mill) supervise(node string) {
	m.t.Helper()
	top, err := supervisor.New("top", supervisor.OneForOne, m.spec).Start(m.sim.Node(node))
	m.check(err)
	m.tops[node] = top
}

func (m *mill) unsupervise(node string) {
	m.t.Helper()
	m.check(supervisor.Stop(banyan.Within(outside(m.sim.Node(node)), time.Hour), m.tops[node], nil))
	delete(m.tops, node)
}

// drain does what package boot does after a signal.
func (m *mill) drain(name string) {
	m.t.Helper()
	node := m.sim.Node(name)
	node.SetDraining(true)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for _, hook := range clusterhook.DrainHooks(node) {
		m.check(hook(ctx))
	}
	if _, supervises := m.tops[name]; supervises {
		m.unsupervise(name)
	}
	m.check(node.Stop(context.Background()))
}

func (m *mill) router(node string) *route.Router[*miller] {
	return route.New(m.sim.Node(node), route.Workers[*miller]("mill", "a@sim"))
}

func (m *mill) accept(id parcelID, err error) {
	if err != nil {
		if m.mayRefuse == nil || !m.mayRefuse(err) {
			m.t.Errorf("%v: %v", id, err)
		}
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.accepted[id] = true
}

// burst casts n messages for each of the keys.
func (m *mill) burst(node, name string, keys, n int, takes time.Duration) {
	ctx, r := outside(m.sim.Node(node)), m.router(node)
	for seq := range n {
		for key := range keys {
			id := parcelID{fmt.Sprint(name, "/", key), seq}
			m.accept(id, banyan.Cast(ctx, r.Key(fmt.Sprint(key)), grind{id, takes, true}))
		}
	}
}

// load sends casts with keys and without, and calls, until stop is called.
func (m *mill) load(node string) (stop func()) {
	ctx, r := outside(m.sim.Node(node)), m.router(node)
	done := make(chan struct{})
	var senders sync.WaitGroup
	every := func(d time.Duration, send func(seq int)) {
		senders.Go(func() {
			for seq := 0; ; seq++ {
				send(seq)
				select {
				case <-done:
					return
				case <-time.After(d):
				}
			}
		})
	}
	every(30*time.Millisecond, func(seq int) {
		key := fmt.Sprint(seq % 8)
		id := parcelID{node + "/" + key, seq}
		m.accept(id, banyan.Cast(ctx, r.Key(key), grind{id, 5 * time.Millisecond, true}))
	})
	every(100*time.Millisecond, func(seq int) {
		id := parcelID{node + "/any", seq}
		m.accept(id, banyan.Cast(ctx, r, grind{ID: id}))
	})
	every(100*time.Millisecond, func(seq int) {
		id := parcelID{node + "/call", seq}
		_, err := banyan.Call(ctx, r, weigh{id, time.Duration(seq%3) * time.Second}, banyan.Timeout(time.Minute))
		m.accept(id, err)
	})
	return func() {
		close(done)
		senders.Wait()
	}
}

func (m *mill) expectEachOnce() {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	wrong := map[int]int{}
	for id := range m.accepted {
		if n := m.handled[id]; n != 1 {
			wrong[n]++
		}
	}
	if len(wrong) > 0 || len(m.accepted) == 0 {
		m.t.Errorf("of %d accepted messages, these were not handled once, by count: %v", len(m.accepted), wrong)
	}
}

// expectWorkers compares the workers that have not run Terminate, by node.
func (m *mill) expectWorkers(want string) {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	count := map[string]int{}
	for pid, reason := range m.exits {
		if reason == nil {
			count[string(pid.Node[:1])]++
		}
	}
	if got := fmt.Sprint(count); got != "map["+want+"]" {
		m.t.Errorf("the workers are %s, want %s", got, want)
	}
}

func (m *mill) countExits(reason error) (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, err := range m.exits {
		if errors.Is(err, reason) && errors.Is(err, banyan.ErrShutdown) {
			n++
		}
	}
	return n
}

// Nodes join and drain under load, among them the one that supervises the pool. Node z only stays.
func TestPoolHistories(t *testing.T) {
	for seed := range *poolSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			latency := []time.Duration{200, 1, 50, 200}[seed%4] * time.Millisecond
			runMill(t, seed+1, latency, 6, []string{"a@sim", "y@sim", "z@sim"}, func(m *mill) {
				stopY, stopZ := m.load("y@sim"), m.load("z@sim")
				others, joined := []string{"a@sim"}, 0
				for step := range 5 {
					m.burst("z@sim", fmt.Sprint("burst", step), 4, random.IntN(40), 50*time.Millisecond)
					if len(others) > 0 && random.IntN(2) == 0 {
						i := random.IntN(len(others))
						m.drain(others[i])
						others = slices.Delete(others, i, i+1)
					} else {
						name := fmt.Sprintf("%c@sim", 'b'+joined)
						joined++
						m.sim.Start(name)
						others = append(others, name)
						m.sim.Connect(append([]string{"y@sim", "z@sim"}, others...)...)
						if random.IntN(2) == 0 {
							m.supervise(name)
						}
					}
					<-time.After(time.Duration(random.IntN(3000)) * time.Millisecond)
				}
				for _, name := range others {
					m.drain(name)
				}
				stopY()
				stopZ()
				sleep(30 * time.Second)
				m.expectEachOnce()
				m.expectWorkers("y:3 z:3")
				if moved := m.countExits(route.ErrMoved); moved != len(m.exits)-6 {
					m.t.Errorf("%d of %d workers have exited with ErrMoved", moved, len(m.exits)-6)
				}
			})
		})
	}
}

// The backlog takes far longer than a drain may, and than any timer of the pool.
func TestBacklogFollowsItsWorker(t *testing.T) {
	runMill(t, 1, 200*time.Millisecond, 2, four[:2], func(m *mill) {
		m.burst("b@sim", "before", 8, 50, time.Second)
		m.drain("a@sim")
		ctx, r := outside(m.sim.Node("b@sim")), m.router("b@sim")
		for key := range 8 {
			id := parcelID{fmt.Sprint("before/", key), 50}
			m.accept(id, banyan.Cast(ctx, r.Key(fmt.Sprint(key)), grind{id, 0, true}))
		}
		sleep(10 * time.Minute)
		m.expectEachOnce()
		m.expectWorkers("b:2")
	})
}

func TestDeferredReplyDoesNotDelayTheSuccessor(t *testing.T) {
	runMill(t, 1, time.Millisecond, 2, four[:1], func(m *mill) {
		ctx, r := outside(m.sim.Node("a@sim")), m.router("a@sim")
		var polls sync.WaitGroup
		refs, err := r.ResolveAll(ctx)
		m.check(err)
		for i, ref := range refs {
			polls.Go(func() {
				id := parcelID{"poll", i}
				_, err := banyan.Call(ctx, ref, weigh{id, 2 * time.Minute}, banyan.Timeout(time.Hour))
				m.accept(id, err)
			})
		}
		m.sim.Start("b@sim")
		m.sim.Connect()
		sleep(time.Second)
		m.burst("a@sim", "after", 8, 1, 0)
		sleep(time.Second)
		m.expectEachOnce()
		m.expectWorkers("a:2 b:1")
		polls.Wait()
		sleep(time.Second)
		m.expectEachOnce()
		m.expectWorkers("a:1 b:1")
	})
}

func TestCastsOutliveTheSuccessor(t *testing.T) {
	runMill(t, 1, 10*time.Millisecond, 1, four[:2], func(m *mill) {
		m.burst("b@sim", "backlog", 1, 10, 3*time.Second)
		sleep(time.Second)
		b := m.sim.Node("b@sim")
		time.AfterFunc(time.Second, func() { // the old worker is in its first turn
			_ = banyan.SendExit(outside(b), pidsOf(b, "miller")[0], errRefused)
		})
		m.drain("a@sim")
		sleep(time.Minute)
		m.expectEachOnce()
		m.expectWorkers("b:1")
	})
}

func TestPoolStopHandlesTheBacklog(t *testing.T) {
	runMill(t, 1, 200*time.Millisecond, 4, four[:3], func(m *mill) {
		m.burst("c@sim", "backlog", 8, 40, time.Second)
		m.unsupervise("a@sim")
		m.expectEachOnce()
		if n := m.countExits(route.ErrRemoved); n != 4 {
			m.t.Errorf("%d workers have exited with ErrRemoved, want 4", n)
		}
		sleep(time.Minute)
		m.expectWorkers("")
		for _, name := range four[:3] {
			if n := count(m.sim.Node(name), "*route."); n != 0 {
				m.t.Errorf("%s still has %d processes of the pool", name, n)
			}
		}
		if err := banyan.Cast(outside(m.sim.Node("c@sim")), m.router("c@sim"), grind{}); err == nil {
			m.t.Error("a stopped pool has accepted a cast")
		}
	})
}

func TestNodeStopMovesTheWorkers(t *testing.T) {
	for _, node := range four[:2] {
		runMill(t, 1, 20*time.Millisecond, 3, four[:3], func(m *mill) {
			m.burst("c@sim", "backlog", 8, 40, 100*time.Millisecond)
			m.check(m.sim.Node(node).Stop(context.Background()))
			m.burst("c@sim", "after", 8, 1, 0)
			sleep(time.Minute)
			m.expectEachOnce()
			if n := m.countExits(route.ErrMoved); n != 1 || len(m.exits) != 4 {
				m.t.Errorf("after the stop of %s: %v", node, m.exits)
			}
		})
	}
}

// Only the messages at the workers of the lost node are lost.
func TestPoolOutlivesItsSupervisorsNode(t *testing.T) {
	losses := map[string]func(m *mill){
		"kill":      func(m *mill) { m.sim.Kill("a@sim") },
		"power cut": func(m *mill) { m.sim.PowerOff("a@sim") },
		"stop without time": func(m *mill) {
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			_ = m.sim.Node("a@sim").Stop(ctx) // a handler may still be running
		},
	}
	for _, name := range slices.Sorted(maps.Keys(losses)) {
		t.Run(name, func(t *testing.T) {
			runMill(t, 1, 200*time.Millisecond, 6, four[:3], func(m *mill) {
				ctx, r := outside(m.sim.Node("c@sim")), m.router("c@sim")
				for key := range 30 {
					home, err := r.Explain(ctx, fmt.Sprint(key))
					m.check(err)
					for seq := 0; seq < 5 && home.Target.Node != "a@sim"; seq++ {
						id := parcelID{fmt.Sprint("backlog/", key), seq}
						m.accept(id, banyan.Cast(ctx, r.Key(fmt.Sprint(key)), grind{id, time.Second, true}))
					}
				}
				losses[name](m)
				sleep(20 * time.Second)
				m.sim.Start("d@sim")
				m.sim.Connect(four[1:]...)
				m.burst("d@sim", "from a new node", 8, 3, 0)
				id := parcelID{"from the old router", 0}
				m.accept(id, banyan.Cast(ctx, r, grind{ID: id}))
				sleep(2 * time.Minute)
				m.expectEachOnce()
				m.mu.Lock()
				maps.DeleteFunc(m.exits, func(pid banyan.PID, _ error) bool { return pid.Node == "a@sim" })
				m.mu.Unlock()
				m.expectWorkers("b:2 c:2 d:2")
			})
		})
	}
}

func TestSupervisorReturnsToItsPool(t *testing.T) {
	runMill(t, 1, 50*time.Millisecond, 6, four[:3], func(m *mill) {
		stop := m.load("c@sim")
		m.drain("a@sim")
		sleep(3 * time.Second)
		m.sim.Kill("a@sim")
		m.sim.Restart("a@sim")
		m.supervise("a@sim") // before it is connected
		m.sim.Connect()
		sleep(10 * time.Second)
		stop()
		sleep(5 * time.Second)
		m.expectEachOnce()
		m.expectWorkers("a:2 b:2 c:2")
		m.unsupervise("a@sim")
		sleep(time.Minute)
		m.expectWorkers("")
	})
}

func TestPoolStopsWithItsLastSupervisor(t *testing.T) {
	for _, together := range []bool{false, true} {
		runMill(t, 1, 50*time.Millisecond, 6, four[:3], func(m *mill) {
			m.supervise("b@sim")
			sleep(3 * time.Second)
			placement, err := route.Explain(outside(m.sim.Node("b@sim")), banyan.At[*route.PoolServer]("mill", ""))
			if err != nil || len(placement.Slots) != 6 || len(m.exits) != 6 {
				m.t.Fatal(placement, err, m.exits)
			}
			if together {
				m.unsupervise("b@sim")
				m.unsupervise("a@sim")
			} else {
				m.unsupervise("a@sim")
				sleep(time.Minute)
				m.expectWorkers("a:2 b:2 c:2")
				m.unsupervise("b@sim")
			}
			sleep(time.Minute)
			m.expectWorkers("")
		})
	}
}

func TestStopReachesANodeThatWasCutOff(t *testing.T) {
	runMill(t, 1, time.Millisecond, 4, four[:2], func(m *mill) {
		m.sim.Partition("a@sim", "b@sim")
		sleep(20 * time.Second)
		m.expectWorkers("a:4 b:4")
		m.unsupervise("a@sim")
		m.sim.HealAll()
		m.sim.Connect()
		sleep(time.Minute)
		m.expectWorkers("")
	})
}

func TestWorkersStopWithAKilledPool(t *testing.T) {
	runMill(t, 1, time.Millisecond, 4, four[:2], func(m *mill) {
		m.unsupervise("a@sim")
		m.spec.Restart = supervisor.Temporary
		m.supervise("a@sim")
		m.expectWorkers("a:2 b:2")
		a := m.sim.Node("a@sim")
		pool, _ := a.Whereis("mill")
		m.check(banyan.SendExit(outside(a), pool, banyan.ErrKill))
		sleep(time.Minute)
		m.expectWorkers("")
	})
}
