// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan/internal/goid"
)

// This file models Go's scheduler, so that the decisions of limit.go and aging.go can be tested in a closed loop: one
// run queue, time slices, and a monitor that runs only when a CPU switches goroutines.

const (
	modelStep = 50 * time.Microsecond
	forever   = 1000 * time.Hour
)

// load is a set of tasks. Each turn computes, blocks and computes again.
type load struct {
	tasks               int
	key                 int           // loads with the same key share a flow
	from                time.Duration // when the first task may become ready
	before, wait, after time.Duration
	period              time.Duration // between the starts of a task's turns; 0 for a closed loop
	foreign             bool          // goroutines that the scheduler does not know
	uneven              bool          // before varies by a tenth, so that the CPUs do not switch in step
	alternates          bool          // every other turn is cheap
	// While it waits, a turn of a disguised load has the state waitsAs.
	disguised bool
	waitsAs   goid.State
}

// policy returns the turns that a flow may have, given what limit.go and aging.go have decided.
type policy func(limit, extra, cpus int) int

func asDecided(limit, extra, _ int) int { return limit + extra }

// unlimited is what goroutines do.
func unlimited(int, int, int) int { return 1 << 30 }

// modelLoad is a load with its results since the warm-up.
type modelLoad struct {
	load
	done    int
	maxWait time.Duration // from ready to running; of the cheap turns, if it alternates
}

type modelFlow struct {
	foreign    bool
	limiter    limiter
	limit      int
	queue      []*modelTurn
	turns      []*modelTurn
	progress   progress // since the last observation
	heavyEnds  heavyEnds
	mostActive int // turns that were not blocked, since the warm-up
}

type modelTurn struct {
	load     *modelLoad
	flow     *modelFlow
	cheap    bool // see load.alternates
	history  history
	state    goid.State
	readyAt  time.Duration
	began    time.Duration // when it first ran; valid if begun
	left     time.Duration // of the current computation
	slice    time.Duration // used of its time slice
	queuedAt time.Duration
	begun    bool
	waited   bool
	over     bool
}

// machine is what a model runs on.
type machine struct {
	cpus     int
	portable bool // the monitor cannot read states
}

type model struct {
	machine
	random     *rand.Rand
	policy     policy
	now        time.Duration
	observedAt time.Duration
	crowd      crowd
	loads      []*modelLoad
	flows      []*modelFlow
	running    []*modelTurn // by CPU
	runQueue   []*modelTurn
	timers     map[time.Duration][]func()
	maxDelay   time.Duration // the longest wait in runQueue since the warm-up
}

// simulate runs the loads for a warm-up, and then for the measured time.
func simulate(seed uint64, on machine, p policy, warmUp, measured time.Duration, loads ...load) *model {
	m := &model{
		machine: on,
		random:  rand.New(rand.NewPCG(seed, 0)),
		policy:  p,
		running: make([]*modelTurn, on.cpus),
		timers:  map[time.Duration][]func(){},
	}
	for _, l := range loads {
		for len(m.flows) <= 2*l.key+1 { // as with flowID
			computed := len(m.flows)%2 == 1
			m.flows = append(m.flows, &modelFlow{limiter: newLimiter(on.cpus, computed), limit: p(on.cpus, 0, on.cpus)})
		}
		m.flows[2*l.key].foreign = l.foreign
		ml := &modelLoad{load: l}
		m.loads = append(m.loads, ml)
		for range l.tasks {
			m.after(l.from+time.Duration(m.random.Int64N(int64(l.period)+1)), func() { m.ready(ml, false, false) })
		}
	}
	m.run(warmUp)
	m.maxDelay = 0
	for _, l := range m.loads {
		l.done, l.maxWait = 0, 0
	}
	for _, f := range m.flows {
		f.mostActive = 0
	}
	m.run(measured)
	for _, f := range m.flows {
		for _, turn := range f.queue {
			m.noteWait(turn)
		}
	}
	return m
}

func (m *model) after(d time.Duration, f func()) {
	at := m.now + max(d.Truncate(modelStep), modelStep)
	m.timers[at] = append(m.timers[at], f)
}

// ready queues a task of l. computed says that its last turn was heavy.
func (m *model) ready(l *modelLoad, computed, cheap bool) {
	turn := &modelTurn{load: l, flow: m.flows[2*l.key], cheap: cheap, readyAt: m.now, left: l.before}
	if computed {
		turn.flow = m.flows[2*l.key+1]
	}
	if l.uneven {
		turn.left += time.Duration(m.random.Int64N(int64(l.before) / 10))
	}
	if cheap {
		turn.left = modelStep
	}
	turn.flow.queue = append(turn.flow.queue, turn)
}

func (m *model) noteWait(turn *modelTurn) {
	if turn.cheap || !turn.load.alternates {
		turn.load.maxWait = max(turn.load.maxWait, m.now-turn.readyAt)
	}
}

// mostActive returns the most turns with a key that were not blocked, or more.
func (m *model) mostActive(key int) int {
	return m.flows[2*key].mostActive + m.flows[2*key+1].mostActive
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
	for len(f.queue) > 0 && (f.foreign || len(f.turns)-f.progress.Finished < f.limit) {
		m.enqueue(f.start(), goid.Runnable)
	}
}

func (f *modelFlow) start() *modelTurn {
	turn := f.queue[0]
	f.queue = f.queue[1:]
	f.turns = append(f.turns, turn)
	f.progress.Started++
	return turn
}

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
			m.keepWorker(cpu, turn)
		case turn.slice >= timeSlice:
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
	turn.slice = 0
	m.runOn(cpu, turn)
	return true
}

func (m *model) runOn(cpu int, turn *modelTurn) {
	if !turn.begun {
		turn.begun, turn.began = true, m.now
		m.noteWait(turn)
	}
	turn.state = goid.Running
	m.running[cpu] = turn
}

// keepWorker lets the worker of a short turn run the next one of its flow, unless it would yield first.
func (m *model) keepWorker(cpu int, last *modelTurn) {
	f := last.flow
	if last.over && m.now-last.began <= longTurn && last.slice <= longTurn && len(f.queue) > 0 {
		next := f.start()
		next.slice = last.slice
		m.runOn(cpu, next)
	}
}

// advance moves a turn that has finished a computation to its next phase.
func (m *model) advance(turn *modelTurn) {
	l, f := turn.load, turn.flow
	if !turn.waited && l.wait > 0 {
		turn.waited = true
		turn.state = goid.Blocked
		if l.disguised {
			turn.state = l.waitsAs
		}
		turn.left = l.after
		jitter := time.Duration(m.random.Int64N(int64(l.wait)/10 + 1))
		m.after(l.wait+jitter, func() { m.enqueue(turn, goid.Runnable) })
		return
	}
	turn.over = true
	f.progress.Finished++
	l.done++
	h, took := turn.history, m.now-turn.began
	heavy := wasHeavy(took, h.cpu >= computedAfter, h.blocked, f.limiter.expensive())
	if heavy {
		f.heavyEnds.add(stampOf(int64(m.now)), h.active, m.cpus)
	}
	m.after(turn.readyAt+l.period-m.now, func() { m.ready(l, heavy, l.alternates && !turn.cheap) })
}

func (m *model) observe() {
	elapsed := m.now - m.observedAt
	m.observedAt = m.now
	active := len(m.runQueue)
	for _, turn := range m.running {
		if turn != nil {
			active++
		}
	}
	var samples []sample
	for _, f := range m.flows {
		samples = samples[:0]
		live := f.turns[:0]
		for _, turn := range f.turns {
			if turn.over {
				continue
			}
			live = append(live, turn)
			s := sample{turn.state, turn.begun, &turn.history}
			if m.portable && turn.begun {
				s.state = goid.Unknown
			}
			samples = append(samples, s)
		}
		f.turns = live
		if !f.foreign {
			guessStates(samples, active, m.cpus, m.cpus)
			m.decide(f, samples, elapsed)
		}
		f.progress = progress{}
	}
	for _, f := range m.flows {
		f.limit = m.policy(int(f.limiter.limit), m.crowd.extra(f.limiter), m.cpus)
	}
}

func (m *model) decide(f *modelFlow, samples []sample, elapsed time.Duration) {
	readyAt := m.now
	if len(f.queue) > 0 {
		readyAt = f.queue[0].readyAt
	}
	f.progress.Queued, f.progress.Waited = len(f.queue), m.now-readyAt
	f.progress.Overtakers, f.progress.HeavyTook = f.heavyEnds.after(stampOf(int64(readyAt)))
	o := observe(samples, f.progress, elapsed, m.cpus)
	f.limiter = m.crowd.decide(f.limiter, o)
	f.mostActive = max(f.mostActive, o.Runnable+o.Computing+o.Overdue)
}
