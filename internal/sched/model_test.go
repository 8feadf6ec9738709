// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
)

// This file models Go's scheduler, so that the decisions of limit.go can be tested in a closed loop: one run queue,
// time slices, and a monitor that runs only when a CPU switches goroutines.

const (
	modelStep  = 50 * time.Microsecond
	modelSlice = 10 * time.Millisecond
	forever    = 1000 * time.Hour
)

// load is a set of tasks with the same key. Each turn computes, blocks and computes again.
type load struct {
	tasks               int
	before, wait, after time.Duration
	period              time.Duration // between the starts of a task's turns; 0 for a closed loop
	foreign             bool          // goroutines that the scheduler does not know
}

// policy replaces a limit that limit.go has decided.
type policy func(decided, cpus int) int

func asDecided(decided, _ int) int { return decided }

// unlimited is what goroutines do.
func unlimited(int, int) int { return 1 << 30 }

type modelFlow struct {
	load
	limiter           limiter
	limit             int
	queued            int
	turns             []*modelTurn
	started, finished int // since the last observation
	done              int // since the warm-up
	mostActive        int // turns that were not blocked, since the warm-up
}

type modelTurn struct {
	flow     *modelFlow
	history  history
	state    goid.State
	began    time.Duration
	left     time.Duration // of the current computation
	slice    time.Duration // used of its time slice
	queuedAt time.Duration
	waited   bool
	over     bool
}

type model struct {
	random     *rand.Rand
	policy     policy
	now        time.Duration
	observedAt time.Duration
	shares     shares
	flows      []*modelFlow
	running    []*modelTurn // by CPU
	runQueue   []*modelTurn
	timers     map[time.Duration][]func()
	maxDelay   time.Duration // the longest wait in runQueue since the warm-up
}

// simulate runs the loads for a warm-up and then for as long again.
func simulate(seed uint64, cpus int, p policy, warmUp time.Duration, loads ...load) *model {
	m := &model{
		random:  rand.New(rand.NewPCG(seed, 0)),
		policy:  p,
		shares:  shares{cpus: cpus},
		running: make([]*modelTurn, cpus),
		timers:  map[time.Duration][]func(){},
	}
	for _, l := range loads {
		f := &modelFlow{load: l, limiter: newLimiter(cpus, false), limit: p(cpus, cpus)}
		m.flows = append(m.flows, f)
		for range l.tasks {
			m.after(time.Duration(m.random.Int64N(int64(l.period)+1)), func() { f.queued++ })
		}
	}
	m.run(warmUp)
	m.maxDelay = 0
	for _, f := range m.flows {
		f.done, f.mostActive = 0, 0
	}
	m.run(warmUp)
	return m
}

func (m *model) after(d time.Duration, f func()) {
	at := m.now + max(d.Truncate(modelStep), modelStep)
	m.timers[at] = append(m.timers[at], f)
}

func (m *model) run(d time.Duration) {
	for end := m.now + d; m.now < end; m.now += modelStep {
		for _, f := range m.timers[m.now] {
			f()
		}
		delete(m.timers, m.now)
		for _, f := range m.flows {
			m.dispatch(f)
		}
		for cpu := range m.running {
			m.step(cpu)
		}
	}
}

func (m *model) dispatch(f *modelFlow) {
	for ; f.queued > 0 && (f.foreign || f.inProgress() < f.limit); f.queued-- {
		turn := &modelTurn{flow: f, began: m.now, left: f.before}
		f.turns = append(f.turns, turn)
		f.started++
		m.enqueue(turn, goid.Runnable)
	}
}

func (f *modelFlow) inProgress() int { return len(f.turns) - f.finished }

func (m *model) enqueue(turn *modelTurn, state goid.State) {
	turn.state = state
	turn.queuedAt = m.now
	m.runQueue = append(m.runQueue, turn)
}

// step runs one CPU for modelStep.
func (m *model) step(cpu int) {
	for budget := modelStep; budget > 0; {
		if m.running[cpu] == nil && !m.schedule(cpu) {
			return
		}
		turn := m.running[cpu]
		used := min(budget, turn.left)
		budget -= used
		turn.left -= used
		turn.slice += used
		switch {
		case turn.left == 0:
			m.running[cpu] = nil
			m.advance(turn)
		case turn.slice >= modelSlice:
			m.running[cpu] = nil
			m.enqueue(turn, goid.Preempted)
		}
	}
}

// schedule gives a free CPU its next turn. The monitor's timer fires only here.
func (m *model) schedule(cpu int) bool {
	if m.now-m.observedAt >= tick {
		m.observe()
	}
	if len(m.runQueue) == 0 {
		return false
	}
	turn := m.runQueue[0]
	m.runQueue = m.runQueue[1:]
	m.maxDelay = max(m.maxDelay, m.now-turn.queuedAt)
	turn.state = goid.Running
	turn.slice = 0
	m.running[cpu] = turn
	return true
}

// advance moves a turn that has finished a computation to its next phase.
func (m *model) advance(turn *modelTurn) {
	f := turn.flow
	if !turn.waited && f.wait > 0 {
		turn.waited = true
		turn.state = goid.Blocked
		turn.left = f.after
		jitter := time.Duration(m.random.Int64N(int64(f.wait)/10 + 1))
		m.after(f.wait+jitter, func() { m.enqueue(turn, goid.Runnable) })
		return
	}
	turn.over = true
	f.finished++
	f.done++
	m.after(turn.began+f.period-m.now, func() { f.queued++ })
}

func (m *model) observe() {
	elapsed := m.now - m.observedAt
	m.observedAt = m.now
	var samples []sample
	for _, f := range m.flows {
		samples = samples[:0]
		live := f.turns[:0]
		for _, turn := range f.turns {
			if !turn.over {
				live = append(live, turn)
				samples = append(samples, sample{turn.state, turn.waited, &turn.history})
			}
		}
		f.turns = live
		if !f.foreign {
			o := f.limiter.observe(samples, elapsed, m.shares.of(f.limiter))
			o.Started, o.Finished = f.started, f.finished
			f.limiter = m.shares.decide(f.limiter, o)
			f.limit = m.policy(int(f.limiter.limit), m.shares.cpus)
			f.mostActive = max(f.mostActive, o.Runnable+o.Computing+o.Overdue)
		}
		f.started, f.finished = 0, 0
	}
}
