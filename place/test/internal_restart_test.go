// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/service/servicetest"
)

// recoveryTime is how long a cluster may take to recover from the exit of an internal process.
const recoveryTime = 3 * time.Second

// internalProcesses returns Banyan's own processes on a node by sort, such as "place/logged/shard".
func internalProcesses(node *banyan.Node) map[string][]banyan.PID {
	sorts := map[string][]banyan.PID{}
	node.Processes(func(p banyan.ProcessInfo) bool {
		sort := p.Kind
		if len(p.Names) > 0 {
			sort = strings.TrimRight(string(p.Names[0]), "/0123456789")
		} else if p.Label != "" {
			sort = p.Kind + " " + p.Label
		}
		if !strings.HasSuffix(p.Kind, ".fund") {
			sorts[sort] = append(sorts[sort], p.PID)
		}
		return true
	})
	return sorts
}

// workload uses each feature of placed processes on a cluster of three nodes.
type workload struct {
	t *testing.T
	c *servicetest.Cluster

	kind *place.Kind[*fund]
	log  *place.KeyLog[int]
	job  *place.Job[string]

	rounds   int
	jobs     events
	consumed consumed
	watched  atomic.Int64 // the last balance of "ann" that the watcher has seen
}

func runWorkload(t *testing.T, f func(*workload)) {
	w := &workload{t: t}
	w.kind, w.log = loggedKind()
	w.job = w.jobs.job("receipt")
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		w.c = c
		ctx, cancel := context.WithCancel(c.On(0))
		defer cancel()
		go w.watch(ctx)
		w.moveAround()
		f(w)
	}, w.kind, w.job, w.log.Consume("warehouse", w.consumed.add), reserve)
}

func (w *workload) watch(ctx context.Context) {
	for f := range w.kind.Watch(ctx, "ann") {
		if f != nil {
			w.watched.Store(int64(f.Cents))
		}
	}
}

// moveAround moves the entity and the singleton to each node, and leaves them on node 2.
func (w *workload) moveAround() {
	w.t.Helper()
	for node := range 3 {
		w.c.Move(w.kind, "ann", node)
		must(w.t, nodeOf(w.c, 0).Move(w.c.On(0), "reserve", w.c.Service(node).Node.Name()))
	}
}

// check runs one round, in which "ann" gets a cent each by a call, a post and a reminder.
func (w *workload) check(when string) {
	w.t.Helper()
	ann, round := w.kind.Of("ann"), w.rounds
	w.rounds++
	reminder := postedReminder{newPostedTurn(func(f *fund, _ *banyan.Self) error {
		f.Cents++
		return nil
	}).ID}
	inTurn(w.t, w.c, reserve, func(self *banyan.Self) error { return place.Post(self, ann, credit{Cents: 1}) })
	must(w.t, turnOf(w.c.On(0), ann, func(f *fund, self *banyan.Self) error {
		f.Cents++
		return errors.Join(w.log.Append(self, round), w.job.Add(self, when),
			place.Remind(self, "interest", time.Now().Add(time.Second), reminder))
	}))
	w.c.Pass(recoveryTime)

	if got, want := w.watched.Load(), int64(3*w.rounds); got != want {
		w.t.Errorf("%s: the watcher has seen %d cents, want %d", when, got, want)
	}
	if got := w.consumed.of("ann"); !slices.Equal(got, upTo(w.rounds)) {
		w.t.Errorf("%s: the consumer has %v, want %d entries", when, got, w.rounds)
	}
	if !slices.Contains(w.jobs.all(), when) {
		w.t.Errorf("%s: the job has not run", when)
	}
}

// survive sends an exit signal to the processes of some sorts, node by node. It then checks the service, moves, a
// drain and a failover.
func (w *workload) survive(reason error, sorts ...string) {
	t, c := w.t, w.c
	var before [3]map[string][]banyan.PID
	for node := range 3 {
		before[node] = internalProcesses(c.Service(node).Node)
	}
	for node := range 3 {
		running := internalProcesses(c.Service(node).Node)
		for _, sort := range sorts {
			for _, pid := range running[sort] {
				_ = banyan.SendExit(c.On(node), pid, reason) // it may have exited with an earlier one
			}
		}
		c.Pass(recoveryTime)
	}
	w.check("after the exits")

	w.moveAround()
	for node := range 3 {
		must(t, c.Service(node).Placer.Ready())
		running := internalProcesses(c.Service(node).Node)
		for sort := range before[node] {
			if placed := strings.HasPrefix(sort, "place/"); !placed && running[sort] == nil {
				t.Errorf("node %d has no process %s", node, sort)
			}
		}
	}

	ctx, cancel := context.WithTimeout(c.On(0), time.Minute)
	defer cancel()
	drained := ops.ClusterAt[cluster.Member](c.Service(2).Node.Name())
	must(t, drained.Quiesce(ctx))
	w.check("after a drain")
	must(t, drained.Undrain(ctx))
	c.Pass(recoveryTime)

	w.moveAround()
	c.Kill(2)
	w.check("after a failover")
}

func TestInternalProcessesRecover(t *testing.T) {
	needs.Time(t)
	found := map[string][]banyan.PID{}
	runWorkload(t, func(w *workload) {
		for node := range 3 {
			maps.Copy(found, internalProcesses(w.c.Service(node).Node))
		}
	})
	sorts := slices.Sorted(maps.Keys(found))
	if !slices.Contains(sorts, "place/logged") {
		t.Fatalf("no planner among %q", sorts)
	}
	for _, sort := range sorts {
		t.Run(strings.ReplaceAll(sort, "/", "."), func(t *testing.T) {
			runWorkload(t, func(w *workload) { w.survive(banyan.ErrKill, sort) })
		})
	}
	for name, reason := range map[string]error{"kill all": banyan.ErrKill, "shut down all": banyan.ErrShutdown} {
		t.Run(name, func(t *testing.T) {
			runWorkload(t, func(w *workload) { w.survive(reason, sorts...) })
		})
	}
}

// The process that monitors the holders of names inherits them when it restarts.
func TestNameIsReleasedAfterGuardRestart(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx, node, names := c.On(0), c.Service(0).Node, c.Service(0).Placer.Names()
		holder, err := banyan.SpawnState(node, &fund{})
		must(t, err)
		_, err = names.Register(ctx, "till", holder.PID())
		must(t, err)

		must(t, banyan.SendExit(ctx, internalProcesses(node)["*db.nameGuard"][0], banyan.ErrKill))
		must(t, banyan.SendExit(ctx, holder.PID(), banyan.ErrKill))
		c.Pass(recoveryTime)

		if h, err := names.WhereIsStrict(ctx, "till"); !errors.Is(err, db.ErrNoName) {
			t.Errorf("the name is held by %v: %v", h.PID, err)
		}
	})
}

// A restarted scope learns the members of other nodes. Those of its own node must join again.
func TestGroupsWorkAfterScopeRestart(t *testing.T) {
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		group := pg.In[*fund](pg.Default, "funds")
		var members [2]banyan.Ref[*fund]
		var routers [2]*route.Router[*fund]
		for node := range 2 {
			var err error
			members[node], err = banyan.SpawnState(c.Service(node).Node, &fund{})
			must(t, err)
			must(t, group.Join(c.On(node), members[node]))
			routers[node] = route.New(c.Service(node).Node, group)
		}
		expectTargets := func(when string, want int) {
			t.Helper()
			c.Pass(recoveryTime)
			for node, router := range routers {
				if got, err := router.ResolveAll(c.On(node)); len(got) != want {
					t.Errorf("%s: node %d routes to %v, want %d targets: %v", when, node, got, want, err)
				}
			}
		}
		expectTargets("before the kill", 2)

		scope, _ := c.Service(0).Node.Whereis(banyan.Atom(pg.Default))
		must(t, banyan.SendExit(c.On(0), scope, banyan.ErrKill))
		expectTargets("after the kill", 1)

		must(t, group.Join(c.On(0), members[0]))
		expectTargets("after the new join", 2)
	})
}

func TestNodeIsNotReadyWhileRestartFails(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx, s := c.On(0), c.Service(0)
		server, _ := s.Node.Whereis("banyan_cluster")
		must(t, banyan.SendExit(ctx, server, banyan.ErrKill))
		squatter, err := banyan.SpawnState(s.Node, &fund{}, banyan.Name("banyan_cluster"))
		must(t, err)
		c.Pass(recoveryTime)
		if err := s.Placer.Ready(); !errors.Is(err, banyan.ErrNameTaken) {
			t.Errorf("got %v, want the cause of the failed restart", err)
		}
		if err := s.Ready(ctx); err == nil || !strings.Contains(err.Error(), "banyan_cluster failed to restart") {
			t.Errorf("the service reports %v, want the failed restart", err)
		}

		must(t, banyan.SendExit(ctx, squatter.PID(), banyan.ErrKill))
		c.Pass(recoveryTime)
		must(t, s.Placer.Ready())
		must(t, s.Ready(ctx))
		_, err = ops.ClusterAt[cluster.Member](s.Node.Name()).Members(ctx)
		must(t, err)
	})
}
