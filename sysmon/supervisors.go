// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
)

// What this package knows of package supervisor, which it does not import. TestSupervisorGivesUp holds them together.
const (
	supervisorKind  = "*supervisor.Server"
	intensityReason = "restart intensity reached"
)

const (
	maxSupervisors = 10_000 // that are watched
	// gaveUpTime is how long the alarm lasts. Nothing tells when that trouble is over, and a scrape is to see it.
	gaveUpTime = time.Minute
)

// supervisors tells of those that give up. That is an orderly end, so it is not among the node's crashes.
type supervisors struct {
	watcher banyan.Ref[*watcher]
	started bool

	mu    sync.Mutex
	ended map[string]time.Time // by what the reason says of supervisor and child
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

// Info notes a supervisor that gave up.
func (w *watcher) Info(_ *banyan.Self, m any) error { //lint:any the runtime's messages
	down, ok := m.(banyan.Down)
	if !ok {
		return nil
	}
	w.watched--
	who, _, gaveUp := strings.Cut(guard.ErrorText(down.Reason), ": "+intensityReason)
	w.of.mu.Lock()
	defer w.of.mu.Unlock()
	if gaveUp && len(w.of.ended) < maxAlarms {
		w.of.ended[strings.TrimPrefix(who, "shutdown: ")] = time.Now()
	}
	return nil
}

func (s *supervisors) watch(n *banyan.Node, fresh []banyan.PID) {
	if len(fresh) == 0 {
		return
	}
	if !s.started {
		s.ended = map[string]time.Time{}
		ref, err := banyan.SpawnState(n, &watcher{of: s})
		if err != nil {
			return // the node stops, or is full
		}
		s.watcher, s.started = ref, true
	}
	_ = banyan.Cast(n.Context(context.Background()), s.watcher, watch{fresh}) // it ends with the node
}

func (s *supervisors) stop(n *banyan.Node) {
	if s.started {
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
			Text:   who + ": one restart too many, so the supervisor has ended with all its children",
			Advice: "The events say why the child ended. The supervision tree says whether they run again."})
	}
	return list
}
