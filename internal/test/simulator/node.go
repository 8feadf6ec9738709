// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/gather"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/sysmon"
)

// machine runs one incarnation of a node after another, under a process manager.
type machine struct {
	number int
	disk   *disk
	// busy holds a value while somebody stops or starts the node. It is a channel so that virtual time can advance.
	busy chan struct{}

	// These are guarded by the mu of the world.
	build       *build        // for its next start
	node        *node         // the last incarnation, which may be gone
	engine      *engineClient // of the last start; nil without Scenario.Engine
	removed     bool
	pausedUntil Duration
}

func (m *machine) lock()   { m.busy <- struct{}{} }
func (m *machine) unlock() { <-m.busy }

// nodeState is the state of an incarnation, as a load balancer sees it.
type nodeState int

const (
	nodeStarting nodeState = iota
	nodeReady
	nodeStopping
	nodeGone
)

// node is one incarnation. The program gets it as a dependency.
type node struct {
	w       *world
	number  int
	machine *machine
	build   *build
	service *service.Service
	engine  *engineClient // nil without Scenario.Engine
	// shiftTable is nil without Scenario.Shifts. It is set before the node is ready.
	shiftTable *db.Table[string, int]
	// commits is nil unless a program has a transaction. It is set before the node runs any work.
	commits *db.Table[int, int]
	// ctx is for the calls of its clients. It is canceled when the node is gone.
	ctx    context.Context
	cancel context.CancelFunc

	// These are guarded by the mu of the world.
	state    nodeState
	requests int             // of clients, in progress
	monitor  *sysmon.Monitor // nil without Scenario.Alarms
}

func nodeOf(ctx context.Context) *node { return service.Use[*node](ctx) }

func (n *node) remote() place.Remote { return place.At(nodeAtom(n.number)) }

// machine returns a machine, and creates it at its first use.
func (w *world) machine(number int) *machine {
	first := w.build(w.scenario.First)
	w.mu.Lock()
	defer w.mu.Unlock()
	for n := len(w.machines); n <= number; n++ {
		m := &machine{number: n, disk: newDisk(w.scenario.Seed, n), busy: make(chan struct{}, 1), build: first}
		w.machines = append(w.machines, m)
	}
	return w.machines[number]
}

// members returns the machines that have not been removed.
func (w *world) members() []*machine {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m.removed || m.node == nil })
}

// member returns a member for any number.
func (w *world) member(number int) *machine {
	members := w.members()
	return members[number%len(members)]
}

func (w *world) nodeOn(m *machine) *node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return m.node
}

func (w *world) provideNode(_ context.Context, s *service.Service) (*node, error) {
	n := &node{w: w, service: s}
	if _, err := fmt.Sscanf(string(s.Node.Name()), "n%d@", &n.number); err != nil {
		return nil, err
	}
	nodelocal.Set(s.Node, w.scenario.Limits)
	nodelocal.Set[gather.Injected](s.Node, w.editSample)
	nodelocal.Set(s.Node, &placehook.Builds{HidesAll: true})
	n.machine = w.machine(n.number)
	n.ctx, n.cancel = context.WithCancel(s.Node.Context(context.Background()))
	w.locked(func() {
		n.build = n.machine.build
		n.engine = n.machine.engine
		n.machine.node = n
	})
	go n.supervise()
	return n, nil
}

// supervise exits with the node. It restarts one that has stopped without being asked to.
func (n *node) supervise() {
	w := n.w
	if n.build.incomplete(w.plan) {
		defer w.during(&w.faults, incompleteBuild)()
	}
	<-n.service.Node.Done()
	w.mu.Lock()
	unexpected := n.state == nodeReady && !w.fixed
	if unexpected && w.unharmed(now(), now()) {
		w.fail(failedWithoutFault, nil, "node %d has stopped at %v", n.number, now())
	}
	w.mu.Unlock()
	if unexpected {
		w.tracef("node %d has stopped", n.number)
		w.spawn(func() { w.crashAndRestart(n, second) })
	}
	n.cancel()
}

// incompleteBuild is the fault of a node that lacks a declaration which the programs use.
const incompleteBuild = "incomplete build"

func (n *node) started() error {
	var monitor *sysmon.Monitor
	if n.w.scenario.Alarms {
		monitor = sysmon.Start(n.service.Node)
		go friend.Of[service.Service]().Watch(n.ctx, n.service, monitor) // exits with the node
	}
	n.w.locked(func() {
		n.monitor = monitor
		n.state = max(n.state, nodeReady)
	})
	return nil
}

// enter is called before the program's code runs. It stalls on a paused machine, and fails on a node that is gone,
// whose goroutines Go cannot stop.
func (n *node) enter() error {
	n.w.mu.Lock()
	pause := n.machine.pausedUntil - now()
	n.w.mu.Unlock()
	sleep(pause)
	if n.ctx.Err() != nil {
		return errGone
	}
	return nil
}

// pick returns a ready node for a client, beginning with the given one, or nil. The caller must call done.
func (w *world) pick(number int) (n *node, done func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.machines {
		n = w.machines[(number+i)%len(w.machines)].node
		if n != nil && n.state == nodeReady {
			n.requests++
			return n, func() { w.locked(func() { n.requests-- }) }
		}
	}
	return nil, func() {}
}

// advance moves a node to a later state, and reports whether it was in an earlier one.
func (n *node) advance(to nodeState) bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	was := n.state
	n.state = max(was, to)
	return was < to
}

// cutPower takes a node off the network and its store, in that order, without letting time pass. The caller holds the
// machine, and must call Cluster.Kill if the result is true.
func (w *world) cutPower(n *node) bool {
	if !n.advance(nodeGone) {
		return false
	}
	w.tracef("node %d is killed", n.number)
	w.cluster.Sim.Host(nodeName(n.number)).Kill()
	n.machine.disk.crash()
	if n.engine != nil {
		n.engine.Close()
	}
	n.cancel()
	w.locked(func() { w.deaths = append(w.deaths, now()) })
	return true
}

// crashAndRestart kills an incarnation unless it is gone already.
func (w *world) crashAndRestart(n *node, downtime Duration) {
	n.machine.lock()
	defer n.machine.unlock()
	if w.cutPower(n) {
		w.cluster.Kill(n.number)
		sleep(downtime)
		w.start(n.machine)
	}
}

// crashAll kills nodes at the same moment. The caller holds their machines.
func (w *world) crashAll(machines []*machine) {
	var killed []int
	for _, m := range machines {
		if w.cutPower(w.nodeOn(m)) {
			killed = append(killed, m.number)
		}
	}
	together(killed, w.cluster.Kill)
}

// stop stops a node as SIGTERM does. The caller holds the machine.
func (w *world) stop(m *machine) {
	n := w.nodeOn(m)
	if !n.advance(nodeStopping) {
		return
	}
	w.tracef("node %d drains", m.number)
	const requestGrace = 6 * second
	for began := now(); now()-began < requestGrace; sleep(20 * millisecond) {
		w.mu.Lock()
		requests := n.requests
		w.mu.Unlock()
		if requests == 0 {
			break
		}
	}
	w.cluster.Stop(m.number)
	n.advance(nodeGone)
	n.cancel()
}

// start starts a node that is down. Like a process manager, it tries again. The caller holds the machine.
func (w *world) start(m *machine) {
	const attempts = 6
	var err error
	for range attempts {
		w.mu.Lock()
		placed := m.build.placed
		w.mu.Unlock()
		began := now()
		err = w.cluster.Update(m.number, placed...)
		w.tracef("node %d has started: %v", m.number, err)
		if err == nil {
			return
		}
		w.nodeOn(m).advance(nodeGone)
		w.locked(func() {
			if w.unharmed(began, now()) {
				w.fail(nodeDown, nil, "node %d at %v: %v", m.number, began, err)
			}
		})
		sleep(15 * second)
	}
	w.locked(func() { w.fail(nodeDown, nil, "node %d, after %d attempts: %v", m.number, attempts, err) })
}

// restart stops a node gracefully, and starts it with a build, or with its own if that is nil.
func (w *world) restart(m *machine, b *build) {
	m.lock()
	defer m.unlock()
	w.mu.Lock()
	removed := m.removed
	w.mu.Unlock()
	if removed {
		return
	}
	w.stop(m)
	if b != nil {
		w.locked(func() { m.build = b })
	}
	w.start(m)
}

// together calls f for all elements at once, and waits.
func together[T any](list []T, f func(T)) {
	var all sync.WaitGroup
	for _, element := range list {
		all.Go(func() { f(element) })
	}
	all.Wait()
}

// stalls reports whether a slow turn is running on the node of a machine, or a pause holds its handlers.
func (w *world) stalls(number int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.machines[number].pausedUntil >= now() {
		return true
	}
	return slices.ContainsFunc(w.executions, func(e *execution) bool {
		running := e.period.to == never || e.op.has(SlowReply) && now() <= e.period.to+e.op.replyTime()
		return e.role == turnRole && e.node.number == number && e.op.Takes >= stall && running
	})
}
