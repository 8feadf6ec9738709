// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/memengine"
)

// With Scenario.Engine, the nodes run the code of a service on PostgreSQL, on the server of package memengine. This
// file has the faults of that server, and checks what docs/postgres.md promises for them.

const (
	serverDownFault    = "server-down"
	unreachableFault   = "server-unreachable"
	lostRepliesFault   = "server-loses-replies"
	slowServerFault    = "server-slow"
	refusalFault       = "server-refuses"
	failoverFault      = "failover"
	lossyFailoverFault = "lossy-failover"

	lossMessage = "database has lost acknowledged commits, restarting placed processes"
	lossAlarm   = "commits were lost"
)

// The actions that only one store has.
var (
	engineActions = []string{serverDownFault, unreachableFault, lostRepliesFault, slowServerFault, refusalFault,
		failoverFault, lossyFailoverFault}
	builtinActions = []string{diskFault, fullDiskFault, replaceDiskCommand, gatherCommand}
)

// lacks reports whether an action does not exist on the store of the scenario.
func (s *Scenario) lacks(action string) bool {
	if s.Engine {
		return slices.Contains(builtinActions, action)
	}
	return slices.Contains(engineActions, action)
}

var dbInternals = friend.Of[db.DB]()

// engineClient is the engine of one incarnation.
type engineClient struct {
	*memengine.Client
	w     *world
	clock *doze.Clock
	lease time.Duration
	// lastCommit is when the last commit that was acknowledged began. It is guarded by the mu of the world.
	lastCommit Duration
}

func (c *engineClient) Commit(ctx context.Context, commit *external.Commit) (external.Outcome, error) {
	began := now()
	c.clock.Touch() // as a write to the built-in database does
	out, err := c.Client.Commit(ctx, commit)
	if out.Verdict == external.Committed {
		c.w.locked(func() { c.lastCommit = max(c.lastCommit, began) })
	}
	return out, err
}

func (w *world) startOnEngine(ctx context.Context, m *machine, node *banyan.Node, otherLease bool) (*db.DB, error) {
	c := &engineClient{w.server.Open(nodeName(m.number)), w, doze.Of(node), external.DefaultLease, -never}
	if otherLease {
		c.lease = 4 * time.Second
	}
	w.locked(func() { m.engine = c })
	return dbInternals.StartExternal(ctx, node, external.Options{Engine: c, Lease: c.lease})
}

// inject begins a fault of the server. As with one of the network, no idle time is skipped until it has long ended.
func (w *world) inject(f memengine.Fault) (end func()) {
	clock := w.cluster.Sim.Host(nodeName(0)).DozeClock()
	clock.Hold()
	endFault := w.server.Inject(f)
	return func() {
		endFault()
		clock.Disturb()
		clock.Release()
	}
}

// hostOf returns the host of a machine if N is odd, and otherwise "" for all.
func (a *Action) hostOf(m *machine) string {
	if a.N%2 == 1 {
		return nodeName(m.number)
	}
	return ""
}

func (w *world) stopServer(m *machine, a *Action) {
	w.outage(memengine.Fault{Host: a.hostOf(m), Down: true}, a)
}

func (w *world) cutOffServer(m *machine, a *Action) {
	w.outage(memengine.Fault{Host: a.hostOf(m), Unreachable: true}, a)
}

// outage checks that a node keeps its lease if the outage is shorter, and has given it up before others can take over.
func (w *world) outage(f memengine.Fault, a *Action) {
	began := now()
	defer w.inject(f)()
	sleep(a.For)
	for _, n := range w.readyNodes() {
		if f.Host != "" && f.Host != nodeName(n.number) {
			continue
		}
		trouble := dbInternals.Unavailable(n.service.DB)
		w.locked(func() {
			lease := Duration(n.engine.lease)
			switch {
			case n.state != nodeReady:
			case trouble == nil && a.For > lease*14/10:
				w.fail(twoHolders, []string{a.Do}, "node %d still uses its lease after an outage from %v to %v", n.number, began, now())
			case trouble != nil && a.For < lease && w.onlyFaultSince(began):
				w.fail(failedWithoutFault, []string{a.Do}, "node %d has lost its lease in an outage from %v to %v", n.number, began, now())
			}
		})
	}
}

// onlyFaultSince reports whether no fault but the caller's can have affected the time since began. mu must be held.
func (w *world) onlyFaultSince(began Duration) bool {
	recent := slices.DeleteFunc(slices.Clone(w.faults), func(p *period) bool { return !p.overlaps(began-recovery, now()) })
	return len(recent) == 1
}

func (w *world) readyNodes() (nodes []*node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.machines {
		if m.node != nil && m.node.state == nodeReady {
			nodes = append(nodes, m.node)
		}
	}
	return nodes
}

func (w *world) loseReplies(m *machine, a *Action) {
	defer w.inject(memengine.Fault{Host: a.hostOf(m), Loss: []float64{0.03, 0.1, 0.3, 1}[a.N/2%4]})()
	sleep(a.For)
}

func (w *world) slowServer(m *machine, a *Action) {
	defer w.inject(memengine.Fault{Host: a.hostOf(m), Latency: []time.Duration{10, 100, 700}[a.N/2%3] * time.Millisecond})()
	sleep(a.For)
}

func (w *world) refuseCommits(_ *machine, a *Action) {
	defer w.inject(memengine.Fault{RefuseCommits: true})()
	sleep(a.For)
}

func (w *world) failOver(_ *machine, a *Action) { w.promote(nil, a) }

// promote replaces the primary, which has crashed, or with an odd N has vanished. The clocks of the servers differ by
// less than the margin of a lease.
func (w *world) promote(standby *memengine.Standby, a *Action) {
	defer w.inject(memengine.Fault{Down: a.N%2 == 0, Unreachable: a.N%2 == 1})()
	w.server.Failover(standby, []time.Duration{0, -100, 100}[a.N/2%3]*time.Millisecond)
	sleep(a.For)
}

// loseCommits fails over to a standby that is behind. For the oracles that is a restore of the cluster from a backup of
// that moment, except that the nodes keep running, and must notice it.
func (w *world) loseCommits(m *machine, a *Action) {
	r := &restore{cluster: true, lost: period{from: now(), to: never, what: a.Do}, restoring: now(), restored: never}
	w.mu.Lock()
	overlaps := w.undone(account, now(), never) // one could bring back what the other has undone
	if !overlaps {
		w.restores = append(w.restores, r)
	}
	w.mu.Unlock()
	if overlaps {
		w.failOver(m, a)
		return
	}
	standby := w.server.Standby()
	sleep([]Duration{5 * millisecond, 100 * millisecond, second, 5 * second}[a.N/6%4])

	losers := w.readyNodes()
	w.locked(func() {
		r.lost.to = now()
		losers = slices.DeleteFunc(losers, func(n *node) bool { return n.engine.lastCommit <= r.lost.from })
		for _, run := range w.runs {
			run.canceled = false
		}
	})
	w.promote(standby, a)
	_ = w.retrying(operator.resumeAfterRestore) // the oracles notice work that stays paused
	w.spawn(func() { w.checkLossIsNoticed(losers, r.lost) })
}

// checkLossIsNoticed checks the nodes whose own commits were lost, as soon as they have reached the server for a while.
func (w *world) checkLossIsNoticed(losers []*node, lost period) {
	for disturbed := true; disturbed; {
		sleep(recovery)
		w.locked(func() {
			disturbed = slices.ContainsFunc(w.faults, func(p *period) bool {
				return (slices.Contains(engineActions, p.what) || p.what == pauseFault) && p.overlaps(now()-recovery/2, now())
			})
		})
	}
	for _, n := range losers {
		at := dbInternals.CommitsLostAt(n.service.DB)
		w.locked(func() {
			noticed := at != nil && Duration(at.Sub(firstStep)) >= lost.to
			alarmed := !w.scenario.Alarms || slices.ContainsFunc(w.alarms, func(x alarm) bool { return x.kind == lossAlarm })
			if n.state == nodeReady && !(noticed && alarmed) {
				w.fail(missingAlarm, []string{lossAlarm}, "node %d has not reported the loss of its commits %v", n.number, lost)
			}
		})
	}
}

// checkNoFalseLoss checks that no other fault makes a node report lost commits.
func (a *analysis) checkNoFalseLoss() {
	for _, l := range a.errorLogs {
		explains := func(r *restore) bool { return r.lost.what == lossyFailoverFault && r.lost.to <= l.at }
		if l.message == lossMessage && !slices.ContainsFunc(a.restores, explains) {
			a.report(falseAlarm, []string{lossAlarm}, "at %v: %s", l.at, l.text)
			return
		}
	}
}
