// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // they may get fields
	banyan.RegisterCast[pausesChanged]("")
}

// AllWork is the name to pass to [Remote.PauseJobs] to pause all jobs, posts, reminders and consumers. Calls and
// casts are still handled. Resuming AllWork does not resume job types that were paused by name.
const AllWork = ops.AllWork

// PauseJobs stops all nodes from starting jobs of the named type, until [Remote.ResumeJobs] is called. The name
// may also be [AllWork], or "consumer/" followed by the name of a log consumer. An unknown name is an error.
//
// Running work finishes, and new work can still be added. The pause is stored, so it survives restarts. A node
// that misses the notification applies the pause within five seconds.
func (r Remote) PauseJobs(ctx context.Context, name string) error {
	return r.ops.SetPaused(ctx, name, true)
}

// ResumeJobs resumes, on all nodes, the work that [Remote.PauseJobs] paused under the same name.
func (r Remote) ResumeJobs(ctx context.Context, name string) error {
	return r.ops.SetPaused(ctx, name, false)
}

func (s *remoteServer) SetPaused(self *banyan.Self, job string, pause bool) (bool, error) {
	p, o := s.p, s.p.office
	if !o.polls {
		return false, fmt.Errorf("place: node %s has no jobs", p.node.Name())
	}
	answerAside(self, func(ctx context.Context) (bool, error) {
		paused, err := p.store.Paused(ctx)
		if err == nil && !o.canPause(job, paused) {
			err = errors.New(`there is no such type: "banyan job ls" lists them`)
		}
		if err == nil {
			err = p.store.SetPaused(ctx, job, pause)
		}
		if err != nil {
			return false, fmt.Errorf("place: job %q: %w", job, err)
		}
		logqueue.Of(p.node).Info("job type paused or resumed", "job", job, "paused", pause)
		o.pauses.changed()
		for member := range p.cluster.Members() {
			if !member.State.Over() && member.Name != p.node.Name() {
				_ = banyan.Cast(banyan.NoWait(o.context), At(member.Name).at, pausesChanged{}) // see pausesValid
			}
		}
		if pause { // posts and reminders go by the old list until the new one is read
			_ = o.pauses.confirm(ctx, job) // the pause is stored, so a later read applies it
		}
		return true, nil
	})
	return false, nil
}

func (o *office) canPause(name string, paused []string) bool {
	if kind, ok := strings.CutPrefix(name, placehook.RemindersOf); name == AllWork || ok && o.receivers[kind] != nil {
		return true
	}
	return o.jobType(name) != nil || slices.ContainsFunc(o.jobStats(paused), func(j ops.JobStats) bool { return j.Name == name })
}

type pausesChanged struct{}

func (pausesChanged) Cast(s *remoteServer, _ *banyan.Self) error {
	s.p.office.pauses.changed()
	return nil
}

// pauseList is a node's copy of the stored names of what is paused. The office checks it at each poll.
type pauseList struct {
	o    *office
	news pace.News // that a read has ended

	mu    sync.Mutex // office.workMu is taken under it
	names []string
	read  time.Time // when the last read ended; zero: none has succeeded
	// current is false until the first read, and from an announcement until the next. No job starts meanwhile.
	current bool
	changes int       // that were announced
	since   time.Time // names has been the same
	reading bool
}

const (
	pausesRefresh = 3 * time.Second
	// pausesValid is the age of the list from which jobs wait for the next read. Other work waits only for the first,
	// since it must not depend on the Raft group of the list.
	pausesValid = 5 * time.Second
)

func (s *pauseList) known() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.names
}

// lists reports whether a name, or AllWork, is paused. With mu held.
func (s *pauseList) lists(name string) bool {
	return slices.Contains(s.names, name) || slices.Contains(s.names, AllWork)
}

// has reports whether a name is paused, as far as the node knows.
func (s *pauseList) has(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lists(name)
}

// holds reports whether jobs of a type must wait. If so, the runners reconsider when that may have changed.
func (s *pauseList) holds(job string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	age := time.Since(s.read)
	if !s.current || age > pausesRefresh {
		s.startRead()
	}
	return s.lists(job) || !s.current || age > pausesValid
}

// delay returns how long posts, reminders or consumers that go by a name must wait before they ask again, or 0.
func (s *pauseList) delay(name string) time.Duration {
	if !s.o.polls { // nothing can be paused
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.read.IsZero():
		s.startRead()
		return pace.MinScanPause
	case s.lists(name):
		return time.Second
	}
	return 0
}

// await returns when delay is 0. It reports false if ctx is done first.
func (s *pauseList) await(ctx context.Context, name string) bool {
	for s.delay(name) > 0 {
		changed := s.news.Wait()
		if s.delay(name) > 0 && changed.Wait(ctx) != nil {
			return false
		}
	}
	return true
}

// poll reads the list if an announcement seems to have been lost. It first looks at a replica, because a consistent
// read from each node would keep the list's Raft group awake.
func (s *pauseList) poll() {
	ctx, cancel := context.WithTimeout(s.o.life, time.Second)
	defer cancel()
	names, err := s.o.p.store.GlanceAtPaused(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || !s.current || !slices.Equal(names, s.names) {
		s.startRead()
	}
}

// startRead must be called with mu held.
func (s *pauseList) startRead() {
	if changes := s.changes; !s.reading {
		s.reading = true
		s.o.spawn(func() { s.refresh(changes) })
	}
}

// refresh reads the list. changes is the number of announcements before it.
func (s *pauseList) refresh(changes int) {
	ctx, cancel := context.WithTimeout(s.o.life, store.Timeout)
	defer cancel()
	names, err := s.o.p.store.Paused(ctx)
	if err != nil {
		backoff.Sleep(s.o.life, pace.ScanRetry)
	}
	s.mu.Lock()
	s.reading = false
	if err == nil {
		if !slices.Equal(s.names, names) {
			s.since = time.Now()
		}
		s.names, s.read, s.current = names, time.Now(), changes == s.changes
	} else if s.current { // a part of the database is unavailable: keep the last list
		s.read = time.Now()
	}
	if !s.current {
		s.startRead()
	}
	s.mu.Unlock()
	s.news.Tell()
	s.o.reconsiderJobs()
}

// confirm returns when the list has been read after the call, unless it has a name already.
func (s *pauseList) confirm(ctx context.Context, name string) error {
	s.mu.Lock()
	listed := s.lists(name)
	s.mu.Unlock()
	if listed {
		return nil
	}
	for s.changed(); ; {
		changed := s.news.Wait()
		s.mu.Lock()
		current := s.current
		s.mu.Unlock()
		if current {
			return nil
		}
		if err := changed.Wait(ctx); err != nil {
			return err
		}
	}
}

// changed is called when the stored list may have changed.
func (s *pauseList) changed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = false
	s.changes++
	s.startRead()
}
