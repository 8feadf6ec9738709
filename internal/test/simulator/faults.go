// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/internal/simnet"
	"github.com/banyan-go/banyan/internal/test/memengine"
)

const (
	killFault      = "kill"
	powerFault     = "power-cut"
	clockFault     = "clock"
	allClocksFault = "all-clocks"
	processFault   = "kill-process"
	diskFault      = "slow-disk"
	fullDiskFault  = "full-disk"
	pauseFault     = "pause"
	distantFault   = "distant-nodes"
)

// faults are the actions that nobody has planned. Each applies to a machine, and returns when it is over.
var faults = map[string]func(w *world, m *machine, a *Action){
	killFault:       func(w *world, m *machine, a *Action) { w.crashAndRestart(w.nodeOn(m), a.For) },
	"kill-in-drain": (*world).killInDrain,
	powerFault:      (*world).cutAllPower,
	processFault:    (*world).killProcess,
	pauseFault:      (*world).pause,
	"isolate":       (*world).isolate,
	"partition":     (*world).partition,
	"one-way":       (*world).dropOneWay,
	"reset":         (*world).resetConnections,
	"slow-network":  (*world).slowNetwork,
	distantFault:    (*world).backUpFromAfar,
	diskFault:       (*world).slowDisk,
	"short-of-cpu":  (*world).raisePressure,
	fullDiskFault:   (*world).fillDisk,
	"slow-store":    (*world).slowStore,
	allClocksFault:  (*world).stepAllClocks,
	clockFault:      (*world).shiftClock,

	serverDownFault:    (*world).stopServer,
	unreachableFault:   (*world).cutOffServer,
	lostRepliesFault:   (*world).loseReplies,
	slowServerFault:    (*world).slowServer,
	refusalFault:       (*world).refuseCommits,
	failoverFault:      (*world).failOver,
	lossyFailoverFault: (*world).loseCommits,
}

// act injects a fault, or runs a command.
func (w *world) act(number int, a *Action) {
	w.tracef("node %d: %v", number, a)
	if inject := faults[a.Do]; inject != nil {
		for a.For > recovery && w.isAdding() { // servicetest fails the test if a new node does not start in a minute
			sleep(second)
		}
		defer w.during(&w.faults, a.Do)()
		inject(w, w.member(number), a)
		return
	}
	w.command(number, a)
}

func (w *world) isAdding() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.adding
}

func (w *world) killInDrain(m *machine, a *Action) {
	n := w.nodeOn(m)
	ctx, cancel := context.WithTimeout(n.ctx, (Duration(1+a.N%50) * millisecond).std())
	defer cancel()
	_ = n.service.Cluster.Drain(ctx) // it is meant to be cut short
	w.crashAndRestart(n, a.For)
}

// lockAll holds all members until unlock is called.
func (w *world) lockAll() (members []*machine, unlock func()) {
	all := w.members()
	for _, m := range all {
		m.lock()
	}
	members = slices.DeleteFunc(w.members(), func(m *machine) bool { return !slices.Contains(all, m) })
	return members, func() {
		for _, m := range all {
			m.unlock()
		}
	}
}

func (w *world) cutAllPower(_ *machine, a *Action) {
	members, unlock := w.lockAll()
	defer unlock()
	w.crashAll(members)
	sleep(a.For)
	together(members, w.start)
}

// killProcess is "banyan proc kill". It chooses among the sorts of processes, so that the numerous ones do not hide the
// others. It kills one sort each second: on the machine, or if N is odd on all.
func (w *world) killProcess(m *machine, a *Action) {
	machines := []*machine{m}
	if a.N%2 == 1 {
		machines = w.members()
	}
	for i := range 1 + int(min(a.For, 10*second)/second) {
		for _, m := range machines {
			w.killSort(w.nodeOn(m), a.N/2+7*i)
		}
		sleep(second)
	}
}

func (w *world) killSort(n *node, number int) {
	bySort := map[string][]banyan.PID{}
	n.service.Node.Processes(func(p banyan.ProcessInfo) bool {
		sort, _, _ := strings.Cut(p.Kind, "[") // without type arguments
		bySort[sort] = append(bySort[sort], p.PID)
		return true
	})
	if len(bySort) == 0 {
		return
	}
	sorts := slices.Sorted(maps.Keys(bySort))
	sort := sorts[number%len(sorts)]
	w.tracef("killing %d processes of the kind %s, among %q", len(bySort[sort]), sort, sorts)
	w.during(&w.faults, fmt.Sprint(processFault, " ", sort))()
	const most = 8
	for _, pid := range bySort[sort][:min(len(bySort[sort]), most)] {
		_ = banyan.SendExit(n.ctx, pid, banyan.ErrKill) // it may have exited
	}
}

// pause holds the network, the disk and the program's code of a machine. Its timers continue, because all nodes share
// the virtual clock.
func (w *world) pause(m *machine, a *Action) {
	w.locked(func() { m.pausedUntil = now() + a.For })
	m.disk.change(func() { m.disk.stalledUntil = firstStep.Add((now() + a.For).std()) })
	if w.scenario.Engine {
		defer w.inject(memengine.Fault{Host: nodeName(m.number), Unreachable: true})()
	}
	w.isolate(m, a)
}

// others returns the names of the other members.
func (w *world) others(m *machine) (names []string) {
	for _, other := range w.members() {
		if other != m {
			names = append(names, nodeName(other.number))
		}
	}
	return names
}

// disconnect applies cut to the connections from a machine to others, and heals them later.
func (w *world) disconnect(m *machine, others []string, d Duration, cut func(a, b string)) {
	for _, other := range others {
		cut(nodeName(m.number), other)
	}
	sleep(d)
	for _, other := range others {
		w.cluster.Sim.Heal(nodeName(m.number), other)
	}
}

func (w *world) isolate(m *machine, a *Action) {
	w.disconnect(m, w.others(m), a.For, w.cluster.Sim.Partition)
}

// partition separates two nodes, which both still reach the rest.
func (w *world) partition(m *machine, a *Action) {
	others := w.others(m)
	w.disconnect(m, []string{others[a.N%len(others)]}, a.For, w.cluster.Sim.Partition)
}

func (w *world) dropOneWay(m *machine, a *Action) {
	others := w.others(m)
	w.disconnect(m, others[a.N%len(others):], a.For, w.cluster.Sim.Drop)
}

// resetConnections loses what a node sends for a moment, and then its connections, so that requests arrive and their
// replies do not.
func (w *world) resetConnections(m *machine, a *Action) {
	others, name := w.others(m), nodeName(m.number)
	for round := range 8 {
		other := others[(a.N+round)%len(others)]
		w.cluster.Sim.Drop(name, other)
		sleep(min(a.For/8, 500*millisecond))
		w.cluster.Sim.Reset(name, other)
		w.cluster.Sim.Heal(name, other)
	}
}

func (w *world) slowNetwork(m *machine, a *Action) {
	others, name := w.others(m), nodeName(m.number)
	for _, other := range others {
		w.cluster.Sim.Delay(name, other, millisecond.std(), (Duration(5+a.N%40) * millisecond).std())
	}
	sleep(a.For)
	for _, other := range others {
		w.cluster.Sim.Delay(name, other, simnet.DefaultLink.Min, simnet.DefaultLink.Max)
	}
}

// backUpFromAfar gives all nodes a round trip of up to 200 ms, and takes a backup. That must succeed unless something
// else happens meanwhile.
func (w *world) backUpFromAfar(m *machine, a *Action) {
	members := w.members()
	delay := func(least, most time.Duration) {
		for _, from := range members {
			for _, to := range w.others(from) {
				w.cluster.Sim.Delay(nodeName(from.number), to, least, most)
			}
		}
	}
	oneWay := (Duration(40+a.N%61) * millisecond).std()
	delay(oneWay, oneWay)
	defer delay(simnet.DefaultLink.Min, simnet.DefaultLink.Max)
	began := now()
	err := w.operate(m.number, func(o operator) error { return o.backUp(io.Discard) })
	w.locked(func() {
		if err != nil && w.onlyFaultSince(began) && !touches(w.operations, began, now()) {
			w.fail(failedWithoutFault, []string{a.Do}, "a backup at %v with a round trip of %v: %v", began, 2*oneWay, err)
		}
	})
}

func (w *world) slowDisk(m *machine, a *Action) {
	d := m.disk
	d.change(func() { d.slow = []Duration{600, 50, 600, 200}[a.N%4] * millisecond })
	sleep(a.For)
	d.change(func() { d.slow = 0 })
}

// raisePressure makes a node measure a shortage of CPU, so that it paces its work. Virtual time has no real one.
func (w *world) raisePressure(m *machine, a *Action) {
	gauge := pressure.Of(w.nodeOn(m).service.Node)
	gauge.Inject([]time.Duration{50, 300, 1000}[a.N%3] * time.Millisecond)
	sleep(a.For)
	gauge.Inject(0)
}

func (w *world) fillDisk(m *machine, a *Action) {
	d := m.disk
	d.change(func() { d.full = true })
	sleep(a.For)
	d.change(func() { d.full = false })
	sleep(15 * second) // docs/operations.md allows that long for the return to service
}

// slowStore makes the place.Store slower than a lease.
func (w *world) slowStore(_ *machine, a *Action) {
	w.store.setSlow(Duration(1+a.N%12) * second)
	sleep(a.For)
	w.store.setSlow(0)
}

func (w *world) shiftClock(m *machine, a *Action) {
	offsets := []Duration{-hour, -5 * minute, 5 * minute, hour, -3 * second, 3 * second}
	w.shiftClocks([]*machine{m}, offsets[a.N%len(offsets)], a.For)
}

// stepAllClocks sets all clocks back, which the cluster follows, and then forward again.
func (w *world) stepAllClocks(_ *machine, a *Action) { w.shiftClocks(w.members(), -5*minute, a.For) }

// shiftClocks does nothing while other clocks are wrong. A majority could then step the cluster's time forward, and
// package time, which all nodes share, would stay behind.
func (w *world) shiftClocks(machines []*machine, offset, length Duration) {
	if !w.shifting.CompareAndSwap(false, true) {
		return
	}
	defer w.shifting.Store(false)
	for _, m := range machines {
		w.clocks.Set(m.number, offset.std())
	}
	sleep(length)
	for _, m := range machines {
		w.clocks.Set(m.number, 0)
	}
}

func (s *Scenario) shiftsClocks() bool { return s.does(clockFault) || s.does(allClocksFault) }
