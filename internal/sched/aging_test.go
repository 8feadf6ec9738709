// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// mix is a generated set of loads with up to 64 turns that compute, never return, or wait in disguise.
type mix struct {
	seed  uint64
	on    machine
	loads []load // the first keys of them are cheap, one in each flow
	keys  int
}

// mixWarmUp is when the turns arrive that the flows have not seen before.
const mixWarmUp = time.Second

func generateMix(seed uint64) mix {
	r := rand.New(rand.NewPCG(seed, 2))
	between := func(least, most time.Duration) time.Duration {
		return least + time.Duration(r.Int64N(int64(most-least)))
	}
	m := mix{seed: seed, on: machine{cpus: 1 << r.IntN(4), portable: seed%3 == 0}, keys: 1 + r.IntN(4)}
	for key := range m.keys {
		m.loads = append(m.loads, load{key: key, tasks: 1 + r.IntN(50), before: 20 * time.Microsecond, period: 200 * ms})
	}
	if !m.on.portable { // where no wait is recognized, each counts toward the 64
		m.loads = append(m.loads, load{key: r.IntN(m.keys), tasks: r.IntN(1000), wait: between(ms, 200*ms), period: 500 * ms})
	}
	for left := min(1+r.IntN(80), 64); left > 0; {
		l := load{key: r.IntN(m.keys), tasks: 1 + r.IntN(left), from: mixWarmUp + between(0, time.Second)}
		switch r.IntN(6) {
		case 0:
			l.before = forever
		case 1:
			l.before, l.alternates = between(ms, 10*ms), r.IntN(2) == 0
		case 2:
			l.before, l.alternates = between(10*ms, 500*ms), r.IntN(2) == 0
		case 3:
			l.wait, l.after = between(ms, 100*ms), between(ms, 50*ms)
		case 4:
			l.wait, l.disguised, l.waitsAs = forever, true, goid.Unknown
		case 5:
			l.wait, l.disguised, l.waitsAs = between(10*ms, 2*time.Second), true, goid.Preempted
		}
		m.loads = append(m.loads, l)
		left -= l.tasks
	}
	return m
}

// cheapWait returns the longest wait of a cheap turn.
func (m mix) cheapWait(p policy) (longest time.Duration) {
	for i, l := range simulate(m.seed, m.on, p, mixWarmUp, 4*time.Second, m.loads...).loads {
		if i < m.keys || l.alternates {
			longest = max(longest, l.maxWait)
		}
	}
	return longest
}

func (m mix) check(p policy) error {
	got, goroutines := m.cheapWait(p), m.cheapWait(unlimited)
	if got > 2*goroutines+50*ms {
		return fmt.Errorf("a cheap turn has waited for %v, and among goroutines for %v", got, goroutines)
	}
	return nil
}

// Whatever the other turns do, a cheap one waits at most twice as long as among goroutines, plus 50 ms.
func TestCheapTurnsWaitLittleInAnyMix(t *testing.T) {
	seeds := uint64(40)
	if needs.All() {
		seeds = 300
	}
	for seed := range seeds {
		m := generateMix(seed)
		if err := m.check(asDecided); err != nil {
			t.Errorf("seed %d: %v\n%v", seed, err, m)
		}
	}
}

func TestMixesFindTheLackOfAging(t *testing.T) {
	for seed := range uint64(4) {
		if generateMix(seed).check(func(limit, _, _ int) int { return limit }) != nil {
			return
		}
	}
	t.Error("the limit alone passes")
}

// Beyond 64 turns that never return, each further one adds the same time to the wait of a cheap turn.
func TestWaitGrowsLinearlyInACrowd(t *testing.T) {
	const cpus = 8
	for _, endless := range []int{120, 200, 280} {
		m := simulate(1, machine{cpus: cpus}, asDecided, 0, 40*time.Second,
			load{tasks: endless, before: forever}, load{tasks: 1, from: ms, before: modelStep, period: time.Second})
		const each = 150 * ms // a turn waits for a CPU before the monitor can see it compute
		if wait := m.loads[1].maxWait; m.loads[1].done == 0 || wait > time.Duration(endless-64)*each {
			t.Errorf("behind %d turns, a cheap one has waited for %v", endless, wait)
		}
	}
}

// However many turns never return, Go's run queue stays bounded, and other flows continue.
func TestEndlessTurnsLeaveTheNodeItsHeartbeats(t *testing.T) {
	for _, on := range []machine{{cpus: 1}, {cpus: 2}, {cpus: 2, portable: true}, {cpus: 8}} {
		for _, flows := range []int{1, 8} {
			loads := []load{{tasks: 10, before: modelStep, period: time.Second}}
			for key := range flows {
				loads = append(loads, load{key: 1 + key, tasks: 1000, before: forever})
			}
			m := simulate(1, on, asDecided, 80*time.Second, 5*time.Second, loads...)
			if m.maxDelay > 2*time.Second/time.Duration(min(on.cpus, 2))+200*ms || m.loads[0].done < 20 {
				t.Errorf("%+v, %d flows: a goroutine has waited for %v, and %d cheap turns have run",
					on, flows, m.maxDelay, m.loads[0].done)
			}
		}
	}
}

// While heavy turns finish, no more of them start, however long they take.
func TestCrowdOfLongTurnsThinsOut(t *testing.T) {
	m := simulate(1, machine{cpus: 2}, asDecided, 300*time.Second, 10*time.Second, load{tasks: 1000, before: time.Second})
	if active := m.mostActive(0); active > 6 {
		t.Errorf("%d turns compute at once", active)
	}
}

// A turn that has computed briefly and then waited for long says nothing about how long others may compute.
func TestLongWaitDoesNotSlowDownAging(t *testing.T) {
	m := simulate(1, machine{cpus: 4}, asDecided, 0, 80*time.Second,
		load{tasks: 1, before: 100 * ms, wait: 55 * time.Second},
		load{tasks: 100, from: 50 * time.Second, before: forever},
		load{tasks: 1, from: 51 * time.Second, before: modelStep, period: time.Second})
	if m.loads[2].done == 0 {
		t.Error("the cheap turn has not run")
	}
}

func TestEndlessTurnsOfOneFlowLeaveOthersSome(t *testing.T) {
	m := simulate(1, machine{cpus: 1}, asDecided, 0, 80*time.Second,
		load{tasks: 1000, before: forever},
		load{key: 1, tasks: 2, from: time.Minute, before: forever},
		load{key: 1, tasks: 1, from: time.Minute + time.Second, before: modelStep, period: time.Second})
	if m.loads[2].done == 0 {
		t.Error("the cheap turn has not run")
	}
}

// Processes that compute for less than a time slice in each turn do not fill Go's run queue, although they are few.
func TestShortComputationsDelayNobody(t *testing.T) {
	busy := load{tasks: 60, before: 8 * ms, uneven: true}
	m := simulate(1, machine{cpus: 2}, asDecided, 3*time.Second, 3*time.Second, busy)
	if m.maxDelay > 40*ms {
		t.Errorf("a goroutine has waited for %v", m.maxDelay)
	}
}
