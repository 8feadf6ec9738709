// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/test/needs"
)

const ms = time.Millisecond

func TestObserve(t *testing.T) {
	repeat := func(state goid.State, n int) []goid.State { return slices.Repeat([]goid.State{state}, n) }
	for name, c := range map[string]struct {
		states []goid.State // of one turn, 10 ms apart
		want   observation  // the last one
	}{
		"blocked":             {repeat(goid.Blocked, 1), observation{Blocked: 1, NewlyBlocked: 1}},
		"still blocked":       {repeat(goid.Blocked, 2), observation{Blocked: 1}},
		"in a system call":    {repeat(goid.OnThread, 2), observation{Blocked: 1, Threads: 1}},
		"computes":            {repeat(goid.Preempted, 2), observation{Computing: 1, Heavy: 1, CPU: 10 * ms}},
		"runs":                {repeat(goid.Running, 1), observation{Computing: 1, Running: 1, CPU: 20 * ms}},
		"beyond maxCost":      {repeat(goid.Preempted, 3), observation{Computing: 1, Heavy: 1}},
		"after a collection":  {append(repeat(goid.Preempted, 2), goid.Runnable), observation{Computing: 1, Heavy: 1}},
		"computes and blocks": {append(repeat(goid.Preempted, 2), goid.Blocked), observation{Blocked: 1, Heavy: 1, NewlyBlocked: 1}},
		"never returns":       {repeat(goid.Preempted, 51), observation{Overdue: 1, Heavy: 1}},
		"waits for a CPU":     {repeat(goid.Runnable, 200), observation{Runnable: 1}},
		"woken":               {append(repeat(goid.Blocked, 5), goid.Runnable), observation{Runnable: 1}},
		"resident, woken":     {append(repeat(goid.Blocked, 100), goid.Runnable), observation{Blocked: 1}},
		"overdue, collects":   {append(repeat(goid.Preempted, 51), goid.Blocked), observation{Overdue: 1, Heavy: 1}},
		"overdue, blocks":     {append(repeat(goid.Preempted, 99), repeat(goid.Blocked, 51)...), observation{Blocked: 1}},
	} {
		var h history
		var got observation
		for _, state := range c.states {
			got = observe([]sample{{state, name != "waits for a CPU", &h}}, progress{}, 10*ms, 2)
		}
		c.want.Elapsed, c.want.CPUs = 10*ms, 2
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestLimit(t *testing.T) {
	costing := func(cost time.Duration, limit float64) limiter {
		return limiter{limit: limit, cpu: float64(cost * costMemory), turns: costMemory}
	}
	blocking := func(cost time.Duration, limit float64) limiter {
		l := costing(cost, limit)
		l.blocking = l.turns
		return l
	}
	for name, c := range map[string]struct {
		from limiter
		seen observation
		want int
	}{
		"a new flow grows slowly":            {newLimiter(2, false), observation{Blocked: 100}, 3},
		"more so if its tasks have computed": {newLimiter(2, true), observation{Blocked: 100}, 2},
		"cheap turns grow quickly":           {blocking(0, 100), observation{Blocked: 100}, 220},
		"and may start in a burst":           {blocking(0, 3200), observation{}, 3200},
		"turns that compute get the CPUs":    {costing(5*ms, 50), observation{Computing: 2}, 2},
		"a small backlog shrinks slowly":     {blocking(ms, 200), observation{Blocked: 100, Runnable: 100}, 199},
		"a large one cuts the limit":         {blocking(2*ms, 500), observation{Blocked: 50, Runnable: 400}, 210},
		"threads are running out":            {blocking(0, 9000), observation{Blocked: 4090, Threads: 4090}, 4096},
	} {
		c.seen.Elapsed, c.seen.CPUs = ms, 2
		if got := int(c.from.next(c.seen, crowd{threads: c.seen.Threads}).limit); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, c.want)
		}
	}
}

// Expensive turns that all wait for a lock do not look cheaper for it.
func TestBlockedTurnsDoNotLowerTheCost(t *testing.T) {
	l := limiter{}.next(observation{Elapsed: ms, CPUs: 2, CPU: 100 * ms, progress: progress{Started: 10, Finished: 10}}, crowd{})
	l = l.next(observation{Elapsed: ms, CPUs: 2, Blocked: 500, progress: progress{Started: 500}}, crowd{})
	if l.cost() != 10*ms {
		t.Errorf("the cost is %v", l.cost())
	}
}

// System calls that never return, as on a dead mount, must not use up Go's threads.
func TestThreadsAreBounded(t *testing.T) {
	for _, cpus := range []int{2, 64} {
		c, l := crowd{}, newLimiter(cpus, false)
		stuck := 0
		for range 100_000 {
			started := max(int(l.limit)-stuck, 0)
			stuck += started
			o := observation{Elapsed: ms, CPUs: cpus, Blocked: stuck, Threads: stuck, NewlyBlocked: started}
			o.Started = started
			l = c.decide(l, o)
		}
		if stuck != maxThreads {
			t.Errorf("%d CPUs: %d turns are in system calls", cpus, stuck)
		}
	}
}

func TestGuessStates(t *testing.T) {
	turns := []sample{{state: goid.Blocked}, {}, {history: &history{awake: true}}, {history: &history{}}, {}, {}}
	guessStates(turns, 3, 1, 1)
	all := []goid.State{goid.Blocked, goid.Preempted, goid.Preempted, goid.Runnable, goid.OnThread, goid.Blocked}
	for i, want := range all {
		if turns[i].state != want {
			t.Errorf("turn %d: state %d, want %d", i, turns[i].state, want)
		}
	}
}

// scenario is a generated load: a flow that waits for I/O, and something that keeps the CPUs busy.
type scenario struct {
	seed     uint64
	cpus     int
	io, busy load
}

func generate(seed uint64) scenario {
	r := rand.New(rand.NewPCG(seed, 1))
	between := func(least, most time.Duration) time.Duration {
		return least + time.Duration(r.Int64N(int64(most-least)))
	}
	s := scenario{seed: seed, cpus: 2 << r.IntN(3)}
	s.io = load{
		tasks:  200 + r.IntN(3000),
		before: between(5*time.Microsecond, 30*time.Microsecond),
		wait:   between(5*ms, 300*ms),
		after:  between(5*time.Microsecond, 30*time.Microsecond),
		period: time.Second,
	}
	switch seed % 5 {
	case 0:
		s.busy = load{tasks: 1 + r.IntN(64), before: forever}
	case 1:
		s.busy = load{tasks: s.cpus + r.IntN(3*s.cpus), before: forever, foreign: true}
	case 2:
		s.busy = load{tasks: 1000, before: between(2*ms, 50*ms)}
	case 3:
		s.busy = load{tasks: 1000, before: between(0, 2*ms), wait: between(5*ms, 100*ms), after: between(ms, 3*ms)}
	case 4:
		s.busy = load{tasks: 1000, wait: between(ms, 20*ms), after: between(10*ms, 50*ms)}
	}
	s.busy.key = 1
	return s
}

// check returns what a policy does wrong in the scenario, compared with goroutines.
func (s scenario) check(p policy) (faults []string) {
	const warmUp, measured = 6 * time.Second, 3 * time.Second
	got := simulate(s.seed, machine{cpus: s.cpus}, p, warmUp, measured, s.io, s.busy)
	if done, want := got.loads[0].done, s.io.tasks*int(measured/s.io.period); done < want*9/10 {
		faults = append(faults, fmt.Sprintf("the flow that waits for I/O did %d of %d rounds", done, want))
	}
	if s.busy.before == forever && !s.busy.foreign {
		return faults // they all run: see TestCheapTurnsWaitLittleInAnyMix
	}
	if got.maxDelay > 250*ms {
		faults = append(faults, fmt.Sprintf("a goroutine waited for %v", got.maxDelay))
	}
	if cost := s.busy.before + s.busy.after; cost < forever {
		ioLoad := time.Duration(s.io.tasks) * (s.io.before + s.io.after)
		possible := int((time.Duration(s.cpus)*time.Second - ioLoad) * (measured / time.Second) / cost)
		if done := got.loads[1].done; done < possible*9/10 {
			faults = append(faults, fmt.Sprintf("the busy flow did %d of %d possible turns", done, possible))
		}
	}
	if active := got.mostActive(1); s.busy.wait == 0 && active > 5*s.cpus {
		faults = append(faults, fmt.Sprintf("%d turns computed at once", active))
	}
	return faults
}

// Whatever keeps the CPUs busy, blocked turns do their rounds, the CPUs stay busy, and Go's run queue stays short.
func TestGeneratedLoads(t *testing.T) {
	seeds := uint64(15)
	if needs.All() {
		seeds = 100
	}
	for seed := range seeds {
		s := generate(seed)
		if faults := s.check(asDecided); faults != nil {
			t.Errorf("%+v: %q", s, faults)
		}
	}
}

func TestGeneratedLoadsFindWrongPolicies(t *testing.T) {
	for name, p := range map[string]policy{
		"no limit":                     unlimited,
		"a bound on turns in progress": func(_, _, cpus int) int { return 4 * cpus },
	} {
		for _, seed := range []uint64{2, 3} {
			if generate(seed).check(p) == nil {
				t.Errorf("%s passes seed %d", name, seed)
			}
		}
	}
}
