// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/route"
)

// machine is a worker that records when it was busy.
type machine struct {
	index    int
	slowdown time.Duration
	log      *workLog
}

// workLog has the times in which each of the four machines was busy.
type workLog struct {
	mu   sync.Mutex
	busy [4][]span
}

func (*workLog) Immutable() {}

type span struct{ from, to time.Time }

// idle reports whether any machine was idle throughout s.
func (l *workLog) idle(s span) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	overlaps := func(b span) bool { return b.from.Before(s.to) && s.from.Before(b.to) }
	return slices.ContainsFunc(l.busy[:], func(busy []span) bool { return !slices.ContainsFunc(busy, overlaps) })
}

// work takes virtual time.
type work struct{ Takes time.Duration }

type workDone struct {
	Machine int
	Took    time.Duration
}

func (m work) Call(w *machine, self *banyan.Self) (workDone, error) {
	began := time.Now()
	if m.Takes > 0 {
		var done pace.Latch
		time.AfterFunc(m.Takes*w.slowdown, done.Open)
		_ = done.Wait(self) // the caller reports a timeout
	}
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	w.log.busy[w.index] = append(w.log.busy[w.index], span{began, time.Now()})
	return workDone{w.index, time.Since(began)}, nil
}

func init() { banyan.RegisterCall[work]("work") }

// machines starts one on each of four nodes. It returns their refs for each node.
func machines(t *testing.T, c *banyantest.Sim, firstSlowdown time.Duration) (refs [4][]banyan.Ref[*machine], log *workLog) {
	t.Helper()
	log = &workLog{}
	for i, name := range four {
		m := &machine{i, 1, log}
		if i == 0 {
			m.slowdown = max(firstSlowdown, 1)
		}
		worker, err := banyan.Spawn(c.Node(name), func(context.Context, *banyan.Self) (*machine, error) { return m, nil })
		if err != nil {
			t.Fatal(err)
		}
		for j, from := range four {
			ref, err := banyan.RefOf[*machine](c.Node(from), worker.PID())
			if err != nil {
				t.Fatal(err)
			}
			refs[j] = append(refs[j], ref)
		}
	}
	return refs, log
}

func doWork(t *testing.T, n *banyan.Node, to banyan.Dest[*machine], takes time.Duration) workDone {
	t.Helper()
	done, err := banyan.Call(outside(n), to, work{takes}, banyan.Timeout(time.Hour))
	if err != nil {
		t.Error(err)
	}
	return done
}

type workload struct {
	name     string
	callers  [4]int        // by node; each sends its next job after the reply
	arrivals float64       // if not 0: jobs arrive at random nodes and times, at this share of the capacity
	mean     time.Duration // of a job
	unequal  bool          // jobs take from 0.2 to 5 times the mean
	slowdown time.Duration // of the first machine
	bypassed bool          // callers without a router keep the first machine busy
}

// ideal is a policy for workload.run: one dispatcher that knows every unanswered call, and costs no time.
const ideal = route.Policy(255)

// run returns the duration of a closed loop, or else the mean latency. It also returns the share of the jobs that
// queued while a machine was idle.
func (w workload) run(t *testing.T, policy route.Policy, seed uint64) (cost time.Duration, misplaced float64) {
	const jobs = 400
	bubble(t, seed, four, func(t *testing.T, c *banyantest.Sim) {
		refs, log := machines(t, c, w.slowdown)
		random := rand.New(rand.NewPCG(seed, 1))
		var lengths [jobs]time.Duration
		for i := range lengths {
			lengths[i] = w.mean
			if w.unequal {
				lengths[i] = time.Duration(float64(w.mean) * min(0.2+0.8*random.ExpFloat64(), 5))
			}
		}
		var routers [4]*route.Router[*machine]
		for i, name := range four {
			routers[i] = route.New(c.Node(name), banyan.Refs(refs[i]...), policy, route.Seed(4*seed+uint64(i)))
		}

		var mu sync.Mutex
		var unanswered [4]int
		var queued []span
		var latency time.Duration
		send := func(node, job int) {
			var to banyan.Dest[*machine] = routers[node]
			if policy == ideal {
				mu.Lock()
				least := 3
				for i := 2; i >= 0; i-- {
					if unanswered[i] < unanswered[least] {
						least = i
					}
				}
				unanswered[least]++
				mu.Unlock()
				to = refs[node][least]
			}
			sent := time.Now()
			done := doWork(t, c.Node(four[node]), to, lengths[job])
			mu.Lock()
			defer mu.Unlock()
			unanswered[done.Machine]--
			latency += time.Since(sent)
			if wait := 5 * time.Millisecond; time.Since(sent) > done.Took+wait {
				queued = append(queued, span{sent, sent.Add(wait)})
			}
		}

		var over atomic.Bool
		var others, callers sync.WaitGroup
		for i := 0; w.bypassed && i < 3; i++ {
			unanswered[0]++
			others.Go(func() {
				for !over.Load() {
					doWork(t, c.Node(four[i]), refs[i][0], w.mean)
				}
			})
		}
		began := time.Now()
		var next atomic.Int32
		for node, n := range w.callers {
			for range n {
				callers.Go(func() {
					for job := next.Add(1); job <= jobs; job = next.Add(1) {
						send(node, int(job-1))
					}
				})
			}
		}
		for job := 0; w.arrivals > 0 && job < jobs; job++ {
			<-time.After(time.Duration(random.ExpFloat64() * float64(w.mean) / 4 / w.arrivals))
			node := random.IntN(4)
			callers.Go(func() { send(node, job) })
		}
		callers.Wait()
		cost = time.Since(began)
		if w.arrivals > 0 {
			cost = latency / jobs
		}
		over.Store(true)
		others.Wait()
		misplaced = float64(len(slices.DeleteFunc(queued, func(s span) bool { return !log.idle(s) }))) / jobs
	})
	return cost, misplaced
}

// With -v, this also reports the results of RoundRobin and Adaptive.
func TestLeastLoadedIsCloseToIdeal(t *testing.T) {
	const mean = 50 * time.Millisecond
	each := [4]int{1, 1, 1, 1}
	for _, w := range []workload{
		{name: "one caller per node", callers: each, mean: mean},
		{name: "one caller per node, unequal", callers: each, mean: mean, unequal: true},
		{name: "one caller per node, 15 ms", callers: each, mean: 15 * time.Millisecond, unequal: true},
		{name: "two callers per node", callers: [4]int{2, 2, 2, 2}, mean: mean, unequal: true},
		{name: "eight callers per node", callers: [4]int{8, 8, 8, 8}, mean: mean, unequal: true},
		{name: "four callers on one node", callers: [4]int{4}, mean: mean, unequal: true},
		{name: "open loop", arrivals: 0.7, mean: mean},
		{name: "open loop, unequal", arrivals: 0.7, mean: mean, unequal: true},
		{name: "slow worker", callers: each, mean: mean, unequal: true, slowdown: 4},
		{name: "bypassed worker", callers: [4]int{1, 1, 1}, mean: mean, unequal: true, bypassed: true},
	} {
		t.Run(w.name, func(t *testing.T) {
			best, _ := w.run(t, ideal, 1)
			policies := []route.Policy{route.LeastLoaded}
			if testing.Verbose() {
				policies = append(policies, route.RoundRobin, route.Adaptive)
			}
			for _, policy := range policies {
				cost, misplaced := w.run(t, policy, 1)
				ratio := float64(cost) / float64(best)
				t.Logf("%v: %.2f times the ideal, %.1f %% queued next to an idle worker", policy, ratio, 100*misplaced)
				if policy == route.LeastLoaded && (ratio > 1.1 || misplaced > 0.05) {
					t.Error("want at most 1.1 times, and 5 %")
				}
			}
		})
	}
}

func TestRoutersThatAskAtOnceChooseDifferentTargets(t *testing.T) {
	bubble(t, 1, four, func(t *testing.T, c *banyantest.Sim) {
		refs, _ := machines(t, c, 1)
		var routers [4]*route.Router[*machine]
		for i, name := range four {
			routers[i] = route.New(c.Node(name), banyan.Refs(refs[i]...), route.LeastLoaded, route.Seed(1))
		}
		for round := range 30 {
			var chosen [4]int
			var callers sync.WaitGroup
			for i, name := range four {
				callers.Go(func() { chosen[i] = doWork(t, c.Node(name), routers[i], 100*time.Millisecond).Machine })
			}
			callers.Wait()
			slices.Sort(chosen[:])
			if chosen != [4]int{0, 1, 2, 3} {
				t.Errorf("round %d: the routers chose %v", round, chosen)
			}
		}
	})
}

// fixedLatency makes each round trip take 2 ms.
func fixedLatency(c *banyantest.Sim) {
	for _, name := range four[1:] {
		c.Delay(four[0], name, time.Millisecond, time.Millisecond)
	}
}

func TestShortCallsDoNotWaitForASurvey(t *testing.T) {
	for _, takes := range []time.Duration{0, time.Millisecond, 10 * time.Millisecond} {
		bubble(t, 1, four, func(t *testing.T, c *banyantest.Sim) {
			fixedLatency(c)
			refs, _ := machines(t, c, 1)
			a := c.Node(four[0])
			router := route.New(a, banyan.Refs(refs[0][1:]...), route.LeastLoaded)
			doWork(t, a, router, takes) // until the first reply, the length of calls is unknown
			for range 300 {
				began := time.Now()
				doWork(t, a, router, takes)
				if took := time.Since(began); took > takes+2500*time.Microsecond {
					t.Fatalf("a call of %v took %v, which is more than one round trip longer", takes, took)
				}
			}
		})
	}
}

func TestSurveyAvoidsASilentNodeUntilItAnswers(t *testing.T) {
	bubble(t, 1, four, func(t *testing.T, c *banyantest.Sim) {
		fixedLatency(c)
		refs, _ := machines(t, c, 1)
		a := c.Node(four[0])
		router := route.New(a, banyan.Refs(refs[0][1:]...), route.LeastLoaded, route.Seed(1))
		const takes = 50 * time.Millisecond
		run := func() (jobs [4]int, delayed int) {
			for range 30 {
				began := time.Now()
				jobs[doWork(t, a, router, takes).Machine]++
				if time.Since(began) > takes+4500*time.Microsecond { // a claim, and the call
					delayed++
				}
			}
			return jobs, delayed
		}
		run()
		c.Partition(four[0], four[1])
		if jobs, delayed := run(); jobs[1] > 0 || delayed > 1 {
			t.Errorf("jobs by node: %v; %d were delayed", jobs, delayed)
		}
		c.HealAll()
		sleep(time.Second)
		if jobs, _ := run(); jobs[1] == 0 {
			t.Errorf("jobs by node after the partition: %v", jobs)
		}
	})
}
