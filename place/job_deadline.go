// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/fair"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A job can be in three places at its deadline. A running one has its context canceled. One that waits for a retry is
// due by then. One in the queue of its runner is taken out by a timer, because it may wait there for a permit, a worker
// or the end of a pause. A job in the backlog on disk expires when it reaches that queue.

// Deadline limits the total time of a job, including waits and retries, to d from when it was first due. It applies
// to [Jobs] and [Cron]. By default there is no deadline. To limit a single attempt, use [JobTimeout].
//
// After the deadline no attempt starts, and the context of a running attempt is canceled. The job becomes a
// [DeadLetter], unless [OnFailure] reports it. The error passed to OnFailure matches [context.DeadlineExceeded],
// and also the program's sentinels in the job's last error. A dead letter that is retried gets a new deadline.
//
// A job is first due when it is added, at the end of its [After], or for a Cron at the latest scheduled time.
func Deadline(d time.Duration) JobOption {
	return option{"Deadline", func(decl *declaration) { decl.job.deadline = min(d, maxTTL) }}
}

// expiredError is the error of a job or a step that has reached its deadline. Unlike a timeout, it implies no doubt.
type expiredError struct{}

func (expiredError) Error() string { return "the deadline has passed" }

func (expiredError) Is(target error) bool { return target == context.DeadlineExceeded }

func init() { banyan.RegisterError("place.expired", expiredError{}) }

// Expired returns the error of work that has reached its deadline. last is the text of its last error, or "", and code
// the result of DeclaredCode for that.
func (internals) Expired(last, code string, inDoubt bool) error {
	var err error = expiredError{}
	const separator = "; the last error was: "
	last = strings.TrimPrefix(last, err.Error()+separator) // it has expired before
	if last != "" && last != err.Error() {
		err = fmt.Errorf("%w%s%s", err, separator, last)
	}
	err = failure.Also(err, code)
	if inDoubt {
		return doubtfulError{err}
	}
	return err
}

// DeclaredCode returns the code of the registered error that err matches, or "". It leaves out the errors that imply
// doubt or a wait, because they would change the meaning of another.
func (internals) DeclaredCode(err error) (code string) {
	_ = guard.Call(func() { code = failure.AlsoCode(err) }) // a method of err may panic
	if code == "" {
		code, _, _ = banyan.ErrorCode(err)
	}
	registered, _ := banyan.ErrorByCode(code)
	if v := classify(registered); registered == nil || v.InDoubt() || v.Directive != (failure.Directive{}) {
		return ""
	}
	return code
}

// deadlineOf returns the deadline of a job of this type in Unix microseconds, or 0. A workflow applies it to its steps.
func (d *declaration) deadlineOf(job *store.Item) int64 {
	if d.job.deadline <= 0 || d.job.runsSteps || job.FirstDue == 0 {
		return 0
	}
	return job.FirstDue + d.job.deadline.Microseconds()
}

func (r *jobRunner) isOverdue(job *store.Item) bool {
	deadline := r.d.deadlineOf(job)
	return deadline != 0 && r.o.p.clock.Until(deadline) <= 0
}

const (
	// expiryScan is the shortest pause between two scans of a queue.
	expiryScan = 100 * time.Millisecond
	// maxExpirers bounds the goroutines of a runner that give jobs up.
	maxExpirers = 16
)

// expiry is the part of a runner that ends waiting jobs. It is guarded by jobRunner.mu.
type expiry struct {
	timer   *time.Timer
	next    int64    // no job in the queue expires earlier; 0 if the timer is not set
	overdue []dueJob // these have left the queue
	workers int
}

// watchDeadline makes sure that the queue is scanned at a deadline, which may be 0. With mu held.
func (r *jobRunner) watchDeadline(deadline int64) {
	x := &r.expiry
	if store.Earlier(x.next, deadline) == x.next {
		return
	}
	x.next = deadline
	wait := min(max(r.o.p.clock.Until(deadline), expiryScan), pace.MaxSleep) // the clock may be set meanwhile
	if x.timer == nil {
		x.timer = time.AfterFunc(wait, r.scanForOverdue)
	} else {
		x.timer.Reset(wait)
	}
}

// scanForOverdue takes the overdue jobs out of the queue.
func (r *jobRunner) scanForOverdue() {
	if r.o.life.Err() != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var lanes []fair.Lane
	for lane := range r.queue.Lanes() {
		lanes = append(lanes, lane)
	}
	var next int64
	for _, lane := range lanes {
		r.queue.DeleteFunc(lane, func(p dueJob) bool {
			if r.isOverdue(&p.Item) {
				r.expireSoon(p)
				return true
			}
			next = store.Earlier(next, r.d.deadlineOf(&p.Item))
			return false
		})
	}
	r.expiry.next = 0
	r.watchDeadline(next)
	r.dispatch(true)
}

// expireSoon gives up a job that is not in the queue. With mu held.
func (r *jobRunner) expireSoon(p dueJob) {
	x := &r.expiry
	x.overdue = append(x.overdue, p)
	if x.workers < maxExpirers {
		x.workers++
		r.o.spawn(r.expireOverdue)
	}
}

// expireOverdue needs neither a slot nor a permit, because it starts nothing.
func (r *jobRunner) expireOverdue() {
	for x := &r.expiry; ; {
		r.mu.Lock()
		if len(x.overdue) == 0 {
			x.overdue = nil
			x.workers--
			r.mu.Unlock()
			return
		}
		p := x.overdue[0]
		x.overdue = x.overdue[1:]
		r.mu.Unlock()
		if !p.c.Begin() {
			continue
		}
		if r.prepare(p) {
			r.record(p, jobResult{State: runExpired})
		}
		p.c.Work(-1)
	}
}
