// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
)

// What this package knows of package supervisor, which it does not import. TestSupervisorGivesUp and
// TestNearIntensity hold them together.
const (
	supervisorKind  = "*supervisor.Server"
	intensityReason = "restart intensity reached"
	watcherName     = "banyan_sysmon"
)

// nearIntensity is what a supervisor sends to the watcher each second while it has few restarts left.
type nearIntensity interface {
	Supervisor() (pid banyan.PID, name, child string)
	Restarts() (used, allowed int)
}

// warning is the last such message of a supervisor.
type warning struct {
	nearIntensity
	at time.Time
}

const (
	maxSupervisors = 10_000 // that are watched
	// gaveUpTime is how long the alarm lasts. Nothing tells when that trouble is over, and a scrape is to see it.
	gaveUpTime = time.Minute
)

// supervisors tells of those that give up. That is an orderly end, so it is not among the node's crashes.
type supervisors struct {
	watcher banyan.Ref[*watcher]

	mu    sync.Mutex
	ended map[string]time.Time // by what the reason says of supervisor and child
	near  map[banyan.PID]warning
}

// watcher is the process that monitors them.
type watcher struct {
	of      *supervisors
	watched int
}

// watch has it monitor more.
type watch struct{ PIDs []banyan.PID }

// Cast monitors them.
func (m watch) Cast(w *watcher, self *banyan.Self) error {
	for _, pid := range m.PIDs[:min(len(m.PIDs), maxSupervisors-w.watched)] {
		self.Monitor(pid)
		w.watched++
	}
	return nil
}

// Info notes a supervisor that gave up, or soon may.
func (w *watcher) Info(_ *banyan.Self, m any) error {
	if near, ok := m.(nearIntensity); ok {
		w.of.note(near)
	}
	down, ok := m.(banyan.Down)
	if !ok {
		return nil
	}
	w.watched--
	who, _, gaveUp := strings.Cut(guard.ErrorText(down.Reason), ": "+intensityReason)
	w.of.mu.Lock()
	defer w.of.mu.Unlock()
	delete(w.of.near, down.PID)
	if gaveUp && len(w.of.ended) < maxAlarms {
		w.of.ended[strings.TrimPrefix(who, "shutdown: ")] = time.Now()
	}
	return nil
}

func (s *supervisors) note(m nearIntensity) {
	pid, _, _ := m.Supervisor()
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.near[pid]; known || len(s.near) < maxAlarms {
		s.near[pid] = warning{m, time.Now()}
	}
}

// watching reports whether the watcher runs. If not, as after somebody has killed it, all supervisors are fresh.
func (s *supervisors) watching(n *banyan.Node) bool {
	if _, lives := n.Whereis(watcherName); !lives {
		s.watcher = banyan.Ref[*watcher]{}
	}
	return !s.watcher.IsZero()
}

func (s *supervisors) watch(n *banyan.Node, fresh []banyan.PID) {
	if len(fresh) == 0 {
		return
	}
	if s.watcher.IsZero() {
		ref, err := banyan.SpawnState(n, &watcher{of: s}, banyan.Name(watcherName))
		if err != nil {
			return // the node stops, or is full: the next look tries again
		}
		s.watcher = ref
	}
	_ = banyan.Cast(n.Context(context.Background()), s.watcher, watch{fresh}) // it ends with the node
}

func (s *supervisors) stop(n *banyan.Node) {
	if !s.watcher.IsZero() {
		_ = banyan.SendExit(n.Context(context.Background()), s.watcher.PID(), banyan.ErrShutdown) // it may have ended
	}
}

func (s *supervisors) readings(now time.Time) (list []Reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for who, at := range s.ended {
		if now.Sub(at) > gaveUpTime {
			delete(s.ended, who)
			continue
		}
		list = append(list, Reading{Kind: GaveUp, On: who, Over: true,
			Text:   who + ": restart intensity exceeded, so the supervisor exited with all its children",
			Advice: "The events show why the child exited. The supervision tree shows whether the processes were restarted."})
	}
	return list
}

// warnings tells of those that are near their intensity. crashing are the children whose own alarm says it already.
func (s *supervisors) warnings(now time.Time, crashing map[string]bool) (list []Reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pid, w := range s.near {
		if now.Sub(w.at) > 2*every {
			delete(s.near, pid)
		} else if _, name, child := w.Supervisor(); !crashing[child] {
			used, allowed := w.Restarts()
			list = append(list, Reading{Kind: NearIntensity, On: name, PID: pid, Over: true,
				Text:   fmt.Sprintf("supervisor %q has used %d of its %d restarts, the last for child %q", name, used, allowed, child),
				Advice: "If it exceeds the limit, it exits with all its children. The events show why they exited."})
		}
	}
	return list
}
