// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

const (
	commitTimeout = 30 * time.Second
	// flushDelay is how long a change waits for a commit that is needed anyway.
	flushDelay = 100 * time.Millisecond
)

// journal is a job's copy of the steps of its run. It collects changes, and commits them in order.
type journal struct {
	life   context.Context // outlasts the context of the job, so that a draining node still stores results
	ticket ticket
	// turn is held during a commit. Unlike a mutex, it lets the virtual time of a test advance.
	turn chan struct{}
	// revoked is closed, by revoke, when the run is canceled or no longer expects the job.
	revoked chan struct{}
	revoke  func()

	mu       sync.Mutex // a leaf
	steps    map[string]entry
	size     int // of steps
	commits  int
	canceled bool
	polled   time.Time // when the last poll for a cancellation began
	// These have not been committed. pending is in the order of the last changes.
	pending    []string
	interrupts []string
	flush      *time.Timer // nil unless it is set
	// err is set once no commit may follow: one has failed, or the job has ended.
	err error
}

var errJobEnded = errors.New("the job has ended")

func newJournal(life context.Context, t ticket, s snapshot) *journal {
	j := &journal{
		life:    life,
		ticket:  t,
		turn:    make(chan struct{}, 1),
		steps:   make(map[string]entry, len(s.Entries)),
		commits: s.Commits,
		revoked: make(chan struct{}),
	}
	j.revoke = sync.OnceFunc(func() { close(j.revoked) })
	j.noteCanceled(s.Canceled)
	for _, e := range s.Entries {
		if e.State == stepRunning {
			// The job that began the step has not stored its result, so the step may have taken effect.
			e.State = stepReady
			e.Uncertain = true
			e.recordAttempt(0, "")
		}
		j.set(e)
	}
	return j
}

// set is called with mu held.
func (j *journal) set(e entry) {
	if old, known := j.steps[e.Name]; known {
		j.size -= old.size()
	}
	j.steps[e.Name] = e
	j.size += e.size()
}

func (j *journal) get(name string) (e entry, begun bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, begun = j.steps[name]
	return e, begun
}

func (j *journal) entries() []entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Collect(maps.Values(j.steps))
}

// unresolved returns the name of a step whose outcome is needed and is not known, or of an undo that is still due.
func (j *journal) unresolved() (name string, found bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for name, e := range j.steps {
		if e.unresolved() {
			return name, true
		}
		if !e.owesUndo() {
			continue
		}
		undo, begun := j.steps[name+undoSuffix]
		if undo.State != stepDone && (begun || e.mayHaveEffect()) {
			return name + undoSuffix, true
		}
	}
	return "", false
}

func (j *journal) bytes() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.size
}

// isCanceled is as recent as the last answer of the entity.
func (j *journal) isCanceled() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.canceled
}

func (j *journal) failure() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.err
}

// put changes an entry with the next commit, which is at most flushDelay away.
func (j *journal) put(e entry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.change(e)
}

// saveTrail commits the trail of a running step.
func (j *journal) saveTrail(name string, trail []byte) error {
	j.mu.Lock()
	if e := j.steps[name]; e.State == stepRunning {
		e.Trail = trail
		j.change(e)
	}
	j.mu.Unlock()
	j.commit()
	return j.failure()
}

// change is put with mu held.
func (j *journal) change(e entry) {
	if old, known := j.steps[e.Name]; known {
		e.Number = old.Number
		j.pending = slices.DeleteFunc(j.pending, func(name string) bool { return name == e.Name })
	} else {
		e.Number = len(j.steps)
	}
	j.set(e)
	j.pending = append(j.pending, e.Name)
	if j.flush == nil && j.err == nil {
		j.flush = time.AfterFunc(flushDelay, j.commit)
	}
}

// interrupt asks the entity, with the next commit, to end waits.
func (j *journal) interrupt(names ...string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.interrupts = append(j.interrupts, names...)
}

// adopt copies the entries that the entity has changed.
func (j *journal) adopt(news resumed) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.noteCanceled(news.Canceled)
	for _, e := range news.Entries {
		j.set(e)
	}
}

// commit stores all changes. If it fails, failure says so.
func (j *journal) commit() {
	j.turn <- struct{}{}
	defer func() { <-j.turn }()
	j.send(commit{})
}

// end stores all changes together with the end of the job, if last has one.
func (j *journal) end(last commit) error {
	j.turn <- struct{}{}
	defer func() { <-j.turn }()
	j.send(last)

	j.mu.Lock()
	defer j.mu.Unlock()
	err := j.err
	j.err = errJobEnded
	return err
}

// send commits the changes in batches, and last with the final one. With turn held.
func (j *journal) send(last commit) {
	for more := true; more; {
		var m commit
		var needed bool
		m, more, needed = j.nextBatch(last)
		if !needed {
			return
		}
		canceled, err := banyan.Call(j.life, runs.Of(j.ticket.Key), m, banyan.Timeout(commitTimeout))
		j.committed(canceled, err)
	}
}

// nextBatch takes the oldest changes.
func (j *journal) nextBatch(last commit) (m commit, more, needed bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.flush != nil {
		j.flush.Stop()
		j.flush = nil
	}
	var entries []entry
	for size := 0; len(j.pending) > 0 && size < maxBatch; {
		e := j.steps[j.pending[0]]
		j.pending = j.pending[1:]
		entries = append(entries, e)
		size += e.commitSize()
	}
	more = len(j.pending) > 0
	if !more {
		// Only the final batch has the end, after which the entity would accept no more steps from this job.
		m = last
		m.Interrupt = j.interrupts // their waits have begun by now
		j.interrupts = nil
	}
	m.Ticket = j.ticket
	m.Commits = j.commits
	m.Entries = entries
	needed = len(entries) > 0 || len(m.Interrupt) > 0 || m.End != endNone
	return m, more, needed && j.err == nil
}

// committed records the answer to a commit.
func (j *journal) committed(canceled bool, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err != nil {
		j.err = err
		return
	}
	j.commits++
	j.noteCanceled(canceled)
}

// park ends the job without its changes, which the entity has refused. Call end first.
func (j *journal) park(problem string) error {
	m := commit{Ticket: j.ticket, Commits: j.commits, End: endPark, Problem: shorten(problem)}
	_, err := banyan.Call(j.life, runs.Of(j.ticket.Key), m, banyan.Timeout(commitTimeout))
	return err
}

// restart ends the job for Continue. Call end first.
func (j *journal) restart(input []byte) error {
	m := restart{Ticket: j.ticket, Commits: j.commits, Input: input}
	_, err := banyan.Call(j.life, runs.Of(j.ticket.Key), m, banyan.Timeout(commitTimeout))
	return err
}
