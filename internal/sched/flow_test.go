// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// starters run f as the first turn of a new task, or of a new Plain.
var starters = map[string]func(s *Scheduler, key Key, f func()){
	"task": func(s *Scheduler, key Key, f func()) {
		j := newJob(func(c *Coro) bool {
			f()
			c.Settle()
			return false
		})
		SetKey(&j.Task, key)
		s.Ready(&j.Task, nil)
	},
	"plain": func(s *Scheduler, key Key, f func()) {
		go func() {
			p := &Plain{}
			s.Init(p, key)
			p.Acquire()
			defer p.Release()
			f()
		}()
	},
}

// Handlers that never return use all CPUs, and more of them wait. Turns with another key all start, although each
// blocks until the last has started. Those that compute stay bounded.
func TestBlockedTurnsStartNextToEndlessTurns(t *testing.T) {
	needs.GoroutineStates(t)
	for name, start := range starters {
		t.Run(name, func(t *testing.T) {
			const tokens = 2
			s := newSched(t, tokens)
			var stop atomic.Bool
			var computing atomic.Int32
			var all, started sync.WaitGroup
			all.Add(1000 + 300)
			endless, blocking := NewKey(), NewKey()
			for range 1000 {
				start(s, endless, func() {
					defer all.Done()
					computing.Add(1)
					for !stop.Load() {
						continue
					}
				})
			}
			started.Add(300)
			for range 300 {
				start(s, blocking, func() {
					defer all.Done()
					started.Done()
					started.Wait()
				})
			}
			started.Wait()
			if n := computing.Load(); int(n) > mostOverdue(tokens)+tokens+mostRetries {
				t.Errorf("%d turns compute", n)
			}
			stop.Store(true)
			all.Wait()
		})
	}
}

// A flow has earned a high limit while its turns waited. Then they all compute, before the monitor lowers it.
func TestFreshTurnsAreBounded(t *testing.T) {
	needs.GoroutineStates(t)
	const tokens = 2
	s := newSched(t, tokens)
	slow := &Task{}
	makeSlow(s, slow)
	f := s.slowFlow(slow)
	var stop atomic.Bool
	var computing atomic.Int32
	var all sync.WaitGroup
	all.Add(500)
	for range 500 {
		s.mu.Lock()
		f.limit = 1000
		s.mu.Unlock()
		starters["task"](s, Key(slow.flow>>1), func() {
			defer all.Done()
			computing.Add(1)
			for !stop.Load() {
				continue
			}
		})
	}
	for computing.Load() < freshPerToken*tokens {
		runtime.Gosched()
	}
	if n := s.detachedTurns(); n > mostOverdue(tokens)+freshPerToken*tokens {
		t.Errorf("%d turns have started", n)
	}
	stop.Store(true)
	all.Wait()
}

// Turns that wait for the garbage collector look blocked, and still stay bounded.
//
// If the system pauses the thread that starts a collection, more turns start for as long as that lasts. So the median
// counts.
func TestAllocatingTurnsAreBounded(t *testing.T) {
	needs.GoroutineStates(t)
	counts := make([]int32, 7)
	for i := range counts {
		counts[i] = startAllocatingTurns()
	}
	slices.Sort(counts)
	if int(counts[len(counts)/2]) > 300 { // most of them wait at any time
		t.Errorf("too many turns compute: %v", counts)
	}
}

// startAllocatingTurns returns how many of 1,000 endless turns start during 100 collections.
func startAllocatingTurns() int32 {
	s := New(2, turn)
	defer s.Close()
	var stop atomic.Bool
	var started atomic.Int32
	var garbage atomic.Pointer[[]*int]
	var all sync.WaitGroup
	all.Add(1000)
	key := NewKey()
	for range 1000 {
		starters["task"](s, key, func() {
			defer all.Done()
			started.Add(1)
			for !stop.Load() {
				pointers := make([]*int, 1000)
				for i := range pointers {
					pointers[i] = new(int)
				}
				garbage.Store(&pointers)
			}
		})
	}
	cycles := []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(cycles)
	for until := cycles[0].Value.Uint64() + 100; cycles[0].Value.Uint64() < until; metrics.Read(cycles) {
		<-time.After(10 * ms)
	}
	count := started.Load()
	stop.Store(true)
	all.Wait()
	return count
}

// A task has waited only since it became ready, also if it passes the slot, or the token of another scheduler.
func TestWaitOfTaskThatATurnMakesReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, other := newSched(t, 1), newSched(t, 1)
		<-time.After(time.Hour)
		check := func() {
			if waits := s.Waits(); waits.Ready == 0 || waits.Longest > tick {
				t.Errorf("%+v", waits)
			}
		}
		hold := make(chan struct{})
		stuck := newJob(func(*Coro) bool {
			<-hold
			return false
		})
		makeSlow(s, &stuck.Task)
		s.Ready(&stuck.Task, nil)
		nothing := func(*Coro) bool { return false }
		s.Ready(&newJob(func(c *Coro) bool {
			other.Ready(&newJob(nothing).Task, c)
			other.Ready(&newJob(nothing).Task, c)
			check()
			late := newJob(nothing)
			s.Ready(&late.Task, c)
			late.flow = stuck.flow // as if its flow had become slow, and full
			return false
		}).Task, nil)
		synctest.Wait()
		check()
		close(hold)
	})
}

// Turns that never return do not stop other turns with the same key.
func TestEndlessTurnsDoNotStopTheirFlow(t *testing.T) {
	s := newSched(t, 2)
	var stop atomic.Bool
	defer stop.Store(true)
	key := NewKey()
	for range 2 {
		starters["task"](s, key, func() {
			for !stop.Load() {
				continue
			}
		})
	}
	var done sync.WaitGroup
	done.Add(100)
	for range 100 {
		starters["task"](s, key, done.Done)
	}
	done.Wait()
}

// Virtual time runs the same decisions: a new flow starts its turns gradually, and a flow that is known to be cheap
// starts them at once.
func TestFlowLearnsThatItsTurnsBlock(t *testing.T) {
	needs.GoroutineStates(t)
	for name, start := range starters {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSched(t, 2)
				key := NewKey()
				for range 2000 { // a node with steady traffic, whose monitor has not slept for long
					synchronize(s)
					<-time.After(tick / 2)
				}
				const tasks = 2000
				burst := func() (within10ms int32) {
					var started atomic.Int32
					for range tasks {
						start(s, key, func() {
							started.Add(1)
							<-time.After(100 * ms)
						})
					}
					<-time.After(10 * ms)
					within10ms = started.Load()
					<-time.After(300 * ms)
					if n := s.detachedTurns(); started.Load() != tasks || n != 0 {
						t.Errorf("%d turns have started, and %d have not finished", started.Load(), n)
					}
					return within10ms
				}
				if n := burst(); n < 4 || n > 50 {
					t.Errorf("a new flow has started %d turns", n)
				}
				if n := burst(); n != tasks {
					t.Errorf("a known flow has started %d turns", n)
				}
			})
		})
	}
}

// Waits that are shorter than a tick overlap too.
func TestShortWaitsOverlap(t *testing.T) {
	needs.GoroutineStates(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSched(t, 2)
		var done atomic.Int32
		key := NewKey()
		for range 10_000 {
			starters["task"](s, key, func() {
				<-time.After(170 * time.Microsecond)
				done.Add(1)
			})
		}
		<-time.After(100 * ms)
		if n := done.Load(); n != 10_000 {
			t.Errorf("%d turns are done", n)
		}
	})
}

// A flow whose turns are short again returns to the tokens.
func TestFlowReturnsToTokens(t *testing.T) {
	needs.GoroutineStates(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSched(t, 2)
		key := NewKey()
		starters["task"](s, key, func() { <-time.After(time.Second) })
		<-time.After(2 * time.Second)
		detached := 0
		j := newJob(func(c *Coro) bool {
			if c.w.tok.Load() == nil {
				detached++
			}
			return false
		})
		SetKey(&j.Task, key)
		const want = int(maxScore / shortTurn)
		for range 2 * want {
			s.Ready(&j.Task, nil)
			synctest.Wait()
		}
		if detached != want {
			t.Errorf("%d turns were detached", detached)
		}
	})
}

// A detached turn may park, continue, and exit its goroutine. Each gives its place in the flow back.
func TestDetachedTurnParksAndExits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(1, turn)
		for range 5 {
			steps := 0
			j := newJob(func(c *Coro) bool {
				c.Park(&gate{commit: false})
				steps += s.detachedTurns()
				c.Park(parked{})
				steps += s.detachedTurns()
				runtime.Goexit()
				return false
			})
			makeSlow(s, &j.Task)
			for step := 1; step <= 2; step++ {
				s.Ready(&j.Task, nil)
				synctest.Wait()
				if steps != step || s.detachedTurns() != 0 {
					t.Fatalf("%d steps, want %d; %d turns are detached", steps, step, s.detachedTurns())
				}
			}
		}
		s.Close()
		if s.live != 0 {
			t.Errorf("live is %d after Close", s.live)
		}
	})
}

// Close runs the tasks that wait for the limit of their flow.
func TestCloseRunsTasksOfFlows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(1, turn)
		hold := make(chan struct{})
		stuck := newJob(func(*Coro) bool {
			<-hold
			return false
		})
		makeSlow(s, &stuck.Task)
		s.Ready(&stuck.Task, nil)
		var ran atomic.Int32
		for range 100 {
			starters["task"](s, Key(stuck.flow>>1), func() { ran.Add(1) })
		}
		s.Close()
		if ran.Load() != 100 {
			t.Errorf("%d tasks have run", ran.Load())
		}
		close(hold)
	})
}

// One stall makes a cheap flow look expensive. If each of its turns then went to the back of Go's run queue, a busy
// node would run only a few of them a second.
func TestCheapTurnsOfExpensiveFlowDoNotYield(t *testing.T) {
	needs.GoroutineStates(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const turns = 200
	s := newSched(t, 1)
	slow := &Task{}
	makeSlow(s, slow)
	f := s.slowFlow(slow)
	var done atomic.Int32
	queued := make(chan struct{})
	for range turns {
		starters["task"](s, Key(slow.flow>>1), func() {
			<-queued
			s.mu.Lock()
			f.expensive.Store(true)
			f.score.Store(int64(maxScore))
			s.mu.Unlock()
			done.Add(1)
		})
	}
	close(queued)
	passes := 0
	for done.Load() < turns {
		runtime.Gosched()
		passes++
	}
	if passes > turns/4 {
		t.Errorf("%d turns took %d passes through the run queue", turns, passes)
	}
}

// More turns never return than may run. Tasks that arrive later pass the rest, which run when the jam is over.
func TestLaterTasksPassAJam(t *testing.T) {
	needs.GoroutineStates(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	s := newSched(t, 2)
	var stop atomic.Bool
	defer stop.Store(true)
	var started atomic.Int32
	var all sync.WaitGroup
	key := NewKey()
	all.Add(300)
	for range 300 {
		starters["task"](s, key, func() {
			defer all.Done()
			started.Add(1)
			for !stop.Load() {
				continue
			}
		})
	}
	<-time.After(2 * burstTime)
	for range 3 {
		done := make(chan struct{})
		starters["task"](s, key, func() { close(done) })
		<-done
	}
	if n, waiting := int(started.Load()), s.Waits().Ready; n > 100 || waiting < 200 {
		t.Errorf("%d turns have started, and %d wait", n, waiting)
	}
	stop.Store(true)
	all.Wait()
}
