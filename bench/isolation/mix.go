// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"
)

const (
	messageTypes = 4
	mostHeavy    = 64 // processes that do anything but sleep

	warmUp      = 700 * time.Millisecond // only the cheap processes and the sleepers run
	probePeriod = 50 * time.Millisecond
)

// group is a set of processes that each get the same message in a closed loop.
type group struct {
	processes   int
	messageType int
	work        work
	from        time.Duration // after the start of the run
}

func (g group) String() string {
	return fmt.Sprintf("%c:%d×%v", 'A'+g.messageType, g.processes, g.work)
}

// mix is what runs next to the cheap processes, of which each message type has some.
type mix struct {
	cheap  int
	groups []group
}

func (m mix) String() string { return fmt.Sprint(m.cheap, " cheap, ", m.groups) }

func generate(seed uint64) mix {
	r := rand.New(rand.NewPCG(seed, 0))
	types := 1 + r.IntN(messageTypes)
	m := mix{cheap: messageTypes << r.IntN(7)}
	if r.IntN(2) == 0 {
		sleep := work{Kind: sleeps, Time: time.Duration(20+r.IntN(200)) * time.Millisecond}
		m.groups = append(m.groups, group{1 + r.IntN(500), r.IntN(types), sleep, 0})
	}
	for left := min(1+r.IntN(80), mostHeavy); left > 0; {
		g := group{processes: 1 + r.IntN(left), messageType: r.IntN(types)}
		g.work = work{Kind: computes + workKind(r.IntN(int(kinds-computes))), Time: time.Millisecond << r.IntN(9)}
		g.from = warmUp + time.Duration(r.IntN(1000))*time.Millisecond
		m.groups = append(m.groups, g)
		left -= g.processes
	}
	return m
}

// run returns the longest time from when a cheap message was due until its handler began.
func (m mix) run(s system, length time.Duration) (longest time.Duration) {
	runtime.GC()
	w := newWorld()
	began := time.Now()
	end := began.Add(warmUp + length)
	var others, cheap sync.WaitGroup
	for _, g := range m.groups {
		for range g.processes {
			p := spawnFor(s, w, g.work)
			others.Go(func() {
				time.Sleep(time.Until(began.Add(g.from)))
				for !w.stopped.Load() {
					p(nil, g.messageType, g.work)
				}
			})
		}
	}
	waits := make([]time.Duration, m.cheap)
	for i := range waits {
		p := s.spawn(w, nil)
		cheap.Go(func() {
			for due := began.Add(rand.N(probePeriod)); due.Before(end); due = time.Now().Add(probePeriod) {
				time.Sleep(time.Until(due))
				handled := p(nil, i%messageTypes, work{Kind: returns})
				if handled > warmUp+began.Sub(epoch) {
					waits[i] = max(waits[i], handled-due.Sub(epoch))
				}
			}
		})
	}
	// A cheap turn that is held back for ever must not hold back the end of the run.
	time.Sleep(time.Until(end))
	w.stop()
	cheap.Wait()
	others.Wait()
	s.close()
	for _, wait := range waits {
		longest = max(longest, wait)
	}
	return longest
}

// spawnFor starts a process, and those that it calls.
func spawnFor(s system, w *world, todo work) process {
	var next process
	if todo.Kind == chains {
		next = s.spawn(w, s.spawn(w, nil))
	}
	return s.spawn(w, next)
}
