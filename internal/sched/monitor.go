// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"time"

	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

const (
	tick       = time.Millisecond
	quietTicks = 10        // ticks without any turn after which the monitor sleeps
	longSleep  = tick / 2  // after which the next one begins at the first quiet tick: turns are rare
	closeGrace = 10 * tick // age up to which Close waits for a detached turn
)

// monitor detaches turns that hold a token for long, sets the limits of flows, and keeps the coarse clock.
func (s *Scheduler) monitor() {
	defer close(s.over)
	watcher := flowWatcher{s: s}
	timer := time.NewTimer(tick)
	defer timer.Stop()
	quiet, linger := quietTicks, quietTicks
	last := s.refresh()
	for {
		if quiet >= linger {
			if !s.sleep() && !s.hasYoungTurn() {
				return
			}
			now := s.refresh()
			linger = quietTicks
			if time.Duration(now-last) > longSleep {
				linger = 1
			}
			quiet, last = 0, now
			watcher.awakeSince = now
		}
		timer.Reset(tick)
		<-timer.C
		now := s.refresh()
		s.countWaits(time.Duration(now - last))
		last = now
		if s.taken.Swap(false) {
			quiet = 0
		}
		s.resize()
		idle := s.allIdle()
		if !idle {
			s.checkTokens(now)
		}
		if watcher.watch(now) || !idle {
			quiet = 0
		} else {
			quiet++
		}
		if idle && s.isClosed() {
			quiet = linger // detached turns that compute must not delay Close
		}
	}
}

// sleep waits until there is something to watch. It returns false if the scheduler is closed and its tokens are idle.
func (s *Scheduler) sleep() bool {
	s.asleep.Store(true)
	for s.allIdle() {
		if s.isClosed() && !s.hasWork() && s.allIdle() { // who lends a thread from now on sees that
			return false
		}
		if s.changed.Load() {
			break
		}
		<-s.kick
	}
	s.refresh()
	s.asleep.Store(false)
	return true
}

// tokenTaken has the monitor watch. Short turns between its ticks keep it awake too: else it would fall asleep beside
// steady traffic, and every so many messages would wait while a thread is woken for it.
func (s *Scheduler) tokenTaken() {
	if !s.taken.Load() {
		s.taken.Store(true)
	}
	if s.asleep.Load() {
		s.kickMonitor()
	}
}

func (s *Scheduler) kickMonitor() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

func (s *Scheduler) allIdle() bool { return s.idle.len() >= s.cpus() }

// checkTokens detaches the turns that have run since the last tick, and those that are blocked while tasks wait.
func (s *Scheduler) checkTokens(now int64) {
	for _, k := range s.tokens() {
		r := k.holder.Load()
		if r == nil || r.tok.Load() != k {
			continue
		}
		if g := k.guest.Load(); g != nil {
			g.tick()
		}
		pausepoint.Here("sched: tick counted, token not flagged")
		lasted := k.flagged.Swap(true)
		if !lasted {
			k.flaggedAt = now
		}
		_, g := r.current()
		switch {
		case g == 0 && now-k.flaggedAt > maxRest && (k.hasWork() || s.glen.Load() > 0):
			s.replaceResting(k, r, now)
		case g == 0 && lasted && k.hasWork():
			// The holder waits for a CPU between two turns. A replacement would wait as long, unless a token is idle.
			s.flush(k)
		case g == 0:
		case lasted:
			pausepoint.Here("sched: turn found stuck, its token not taken")
			s.take(k, r, turnLasts)
		case s.blocksOthers(k, r, g):
			pausepoint.Here("sched: turn found stuck, its token not taken")
			s.take(k, r, turnBlocks)
		}
	}
}

// replaceResting takes the token of a worker that has long waited for a CPU between two turns. Go would give it one time
// slice in each pass through its run queue, for the turns of any number of tasks. A goroutine that has just been woken
// usually runs next.
func (s *Scheduler) replaceResting(k *token, r *runner, now int64) {
	s.restAt.Store(now + maxRest)
	s.take(k, r, workerRests)
}

// blocksOthers reports whether the turn on k is blocked while tasks wait for a token. This finds handlers whose waits
// are shorter than a tick.
func (s *Scheduler) blocksOthers(k *token, r *runner, g uintptr) bool {
	if !s.hasWork() || goid.StateOf(g) != goid.Blocked {
		return false
	}
	// A coroutine is also blocked after its turn has parked or returned.
	_, still := r.current()
	return still == g && k.flagged.Load()
}

// lossReason is why a holder loses its token.
type lossReason uint8

const (
	turnLasts   lossReason = iota // it has run for a tick
	turnBlocks                    // it has not
	workerRests                   // it has no turn
)

// take detaches the turn of r, and gives its token to another worker.
func (s *Scheduler) take(k *token, r *runner, why lossReason) { s.detach(k, r, why, s.release) }

// detach makes the turn of r a detached one, and passes its token to dispose. It returns false if r no longer holds k.
func (s *Scheduler) detach(k *token, r *runner, why lossReason, dispose func(*token)) bool {
	now := s.Now()
	d := &detachedTurn{runner: r, taken: true, created: now, began: now}
	if why == turnLasts {
		d.began -= longTurn + 1
		d.history.awake = true
	}
	s.mu.Lock()
	if !r.tok.CompareAndSwap(k, nil) {
		s.mu.Unlock()
		return false
	}
	g := k.guest.Load()
	k.holder.Store(nil)
	k.guest.Store(nil)
	f := &s.rested
	if why != workerRests {
		id, _ := r.current()
		f = s.flowLocked(id)
	}
	f.addLocked(d)
	f.addScoreLocked(seenScore)
	if k.worker.Load() {
		s.endedLocked()
	}
	s.mu.Unlock()
	dispose(k)
	if g != nil {
		g.relieve() // nobody finds it by its token any more
	}
	return true
}

// hasYoungTurn reports whether a detached turn is likely to finish soon.
func (s *Scheduler) hasYoungTurn() bool {
	now := s.Exact()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.flows {
		for _, d := range f.turns {
			if time.Duration(now-d.created) < closeGrace {
				return true
			}
		}
	}
	return false
}
