// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

type job struct {
	Version int
	Tags    map[string]string
	Cleanup time.Duration // how long Terminate takes
}

// worker is the process of one key.
type worker struct {
	w    *world
	key  string
	args job
}

func (p *worker) Terminate(self *banyan.Self, _ error) {
	pass(p.args.Cleanup)
	p.w.exited(p.key, self.PID())
}

type describe struct{}

type description struct {
	Node banyan.Atom
	Args job
}

func (describe) Call(p *worker, self *banyan.Self) (description, error) {
	return description{self.Node().Name(), p.args}, nil
}

type crash struct{}

func (crash) Cast(*worker, *banyan.Self) error { return fmt.Errorf("injected crash") }

// work takes some time, and is then counted.
type work struct{ For time.Duration }

func (m work) Cast(p *worker, _ *banyan.Self) error {
	pass(m.For)
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.w.worked++
	return nil
}

func init() {
	banyan.RegisterCall[describe]("%describe")
	banyan.RegisterCast[crash]("%crash")
	banyan.RegisterCast[work]("%work")
}

// pass lets virtual time pass.
func pass(d time.Duration) { <-time.After(d) }

// member is a running node.
type member struct {
	node    *banyan.Node
	ctx     context.Context
	members *cluster.Cluster
	top     banyan.Ref[*supervisor.Server]
}

// world is a simulated cluster that runs one roster, and records its processes.
type world struct {
	t       *testing.T
	sim     *banyantest.Sim
	jobs    *roster.Roster[*worker, job]
	nodes   map[string]*member
	started map[string]bool // names that have ever run

	unplugged map[string]bool       // nodes that have lost power
	configure func(*cluster.Config) // changes the nodes that start from now on; may be nil

	mu        sync.Mutex
	construct func(self *banyan.Self, key string) error // nil: it succeeds at once
	live      map[string][]banyan.PID
	dead      map[*banyan.Node]bool
	starts    map[banyan.Atom]int
	overlaps  []string // starts of a key that was running
	worked    int
	logs      []string // warnings and errors
}

// simulate runs f in a cluster of the named nodes.
func simulate(t *testing.T, seed uint64, names []string, f func(w *world), opts ...supervisor.ChildOption) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			t:         t,
			nodes:     map[string]*member{},
			started:   map[string]bool{},
			unplugged: map[string]bool{},
			live:      map[string][]banyan.PID{},
			dead:      map[*banyan.Node]bool{},
			starts:    map[banyan.Atom]int{},
		}
		w.jobs = roster.New("jobs", w.newWorker, opts...)
		w.sim = banyantest.Cluster(t, banyantest.Nodes("seed@sim"), banyantest.Seed(seed), banyantest.LogFilter(w.record),
			banyantest.Latency(time.Millisecond, 5*time.Millisecond))
		for _, name := range names {
			w.join(name)
		}
		pass(3 * time.Second)
		f(w)
	})
}

func (w *world) record(_ string, r slog.Record) bool {
	if r.Level >= slog.LevelWarn {
		w.mu.Lock()
		defer w.mu.Unlock()
		line := r.Message
		for attr := range r.Attrs {
			if attr.Key == "reason" && strings.HasPrefix(r.Message, "process") { // of a crash
				line += ": " + attr.Value.String()
			}
		}
		w.logs = append(w.logs, line)
	}
	return testing.Verbose() && r.Level >= slog.LevelWarn
}

func (w *world) newWorker(_ context.Context, self *banyan.Self, key string, args job) (*worker, error) {
	w.mu.Lock()
	construct := w.construct
	w.starts[self.Node().Name()]++
	w.mu.Unlock()
	if construct != nil {
		if err := construct(self, key); err != nil {
			return nil, err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.dead[self.Node()] {
		if len(w.live[key]) > 0 {
			w.overlaps = append(w.overlaps, fmt.Sprintf("%s started on %s next to %v", key, self.Node().Name(), w.live[key]))
		}
		w.live[key] = append(w.live[key], self.PID())
	}
	return &worker{w, key, args}, nil
}

func (w *world) exited(key string, pid banyan.PID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.live[key] = slices.DeleteFunc(w.live[key], func(p banyan.PID) bool { return p == pid })
}

func (w *world) setConstructor(f func(self *banyan.Self, key string) error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.construct = f
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// joinWithoutRoster starts a member of the cluster.
func (w *world) joinWithoutRoster(name string) *member {
	w.t.Helper()
	if w.unplugged[name] {
		delete(w.unplugged, name)
		for other := range w.started {
			if other != name && !w.unplugged[other] {
				w.sim.Heal(name, other)
			}
		}
	}
	var node *banyan.Node
	if w.started[name] {
		node = w.sim.Restart(name)
	} else {
		node = w.sim.Start(name)
	}
	w.started[name] = true
	address := func(name string) string { return net.JoinHostPort(w.sim.Host(name).IP().String(), "7946") }
	var seeds []string
	for other := range w.started {
		seeds = append(seeds, address(other))
	}
	slices.Sort(seeds)
	m := &member{node: node, ctx: node.Context(context.Background())}
	config := cluster.Config{
		Secret:    "a secret that is long enough",
		Listen:    address(name),
		Network:   w.sim.Host(name),
		Discovery: []cluster.Discovery{discover.Static(seeds...)},
	}
	if w.configure != nil {
		w.configure(&config)
	}
	var err error
	m.members, err = cluster.Start(m.ctx, node, config)
	w.check(err)
	w.nodes[name] = m
	return m
}

func (w *world) join(name string) { w.startRoster(w.joinWithoutRoster(name), w.jobs.Spec()) }

func (w *world) startRoster(m *member, spec supervisor.Spec) {
	w.t.Helper()
	var err error
	m.top, err = supervisor.New("top", supervisor.OneForOne, spec).Start(m.node)
	w.check(err)
}

// forgetNode stops counting the processes of a node that is about to be killed.
func (w *world) forgetNode(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dead[w.nodes[name].node] = true
	for key, pids := range w.live {
		w.live[key] = slices.DeleteFunc(pids, func(p banyan.PID) bool { return string(p.Node) == name })
	}
	delete(w.nodes, name)
}

func (w *world) kill(name string) {
	w.forgetNode(name)
	w.sim.Kill(name)
}

func (w *world) powerOff(name string) {
	w.forgetNode(name)
	w.sim.PowerOff(name)
	w.sim.Isolate(name) // or its host would refuse connections, which proves that the node is dead
	w.unplugged[name] = true
}

// leave stops a node as boot.Main does.
func (w *world) leave(name string) error {
	m := w.nodes[name]
	ctx, cancel := context.WithTimeout(m.ctx, 20*time.Second)
	defer cancel()
	err := m.members.Drain(ctx)
	w.check(supervisor.Stop(m.ctx, m.top, nil, banyan.Timeout(time.Minute)))
	pass(time.Millisecond) // Node.Stop writes the last signals before it closes the connections
	w.kill(name)
	return err
}

func (w *world) names() []string { return slices.Sorted(maps.Keys(w.nodes)) }

func (w *world) on(name string) context.Context { return w.nodes[name].ctx }

// fill makes the roster the keys k0, k1 and so on.
func (w *world) fill(count int) {
	w.t.Helper()
	w.check(w.jobs.Sync(w.on(w.names()[0]), func(context.Context) (map[string]job, error) {
		all := map[string]job{}
		for i := range count {
			all[fmt.Sprint("k", i)] = job{}
		}
		return all, nil
	}))
	pass(time.Second)
}

// placement returns the node of each key. The test fails unless count keys run, each once.
func (w *world) placement(count int) map[string]banyan.Atom {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	nodes := map[string]banyan.Atom{}
	for key, pids := range w.live {
		if len(pids) > 1 {
			w.t.Fatalf("%s runs as %v", key, pids)
		}
		if len(pids) == 1 {
			nodes[key] = pids[0].Node
		}
	}
	if len(nodes) != count {
		w.t.Fatalf("%d keys run, want %d", len(nodes), count)
	}
	return nodes
}

// runningOn counts the processes of a node.
func (w *world) runningOn(name string) (count int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, pids := range w.live {
		for _, pid := range pids {
			if string(pid.Node) == name {
				count++
			}
		}
	}
	return count
}

func (w *world) startsOn(name string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.starts[banyan.Atom(name)]
}

func (w *world) expectNoOverlap() {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.overlaps) > 0 {
		w.t.Fatalf("%d overlaps, first: %s", len(w.overlaps), w.overlaps[0])
	}
}

func (w *world) warnings() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.logs)
}
