// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"time"

	"github.com/banyan-go/banyan/internal/pace"
)

// A job may find that what should run it is missing, such as an Elixir worker. The other jobs of its type then stay in
// their queue, where they count as waiting and use no permits.

const (
	// holdTime ends a hold in any case, because other jobs of the type may not need what is missing.
	holdTime = 5 * time.Second
	holdPoll = 100 * time.Millisecond
)

// jobHold is the latest hold of a job type on a node.
type jobHold struct {
	since time.Time // the jobs have been unable to run
	ended time.Time // zero while it lasts
}

// HoldJobs keeps the node from starting jobs of the type that ctx belongs to, for holdTime or until ready reports true.
// It returns the pause with which the job should ask for its retry.
func (internals) HoldJobs(ctx context.Context, since time.Time, ready func() bool) time.Duration {
	job := runningJobOf(ctx)
	if job == nil || job.execution == nil || job.execution.t.d.job.runsSteps { // the other steps have nothing to do with it
		return holdTime
	}
	o, name := job.office, job.execution.t.d.name
	if o.executor.beginHold(name, since) {
		o.spawn(func() {
			for began := time.Now(); time.Since(began) < holdTime && pace.Sleep(o.life, holdPoll); {
				if ready() {
					break
				}
			}
			o.executor.endHold(name, ready())
			o.runner(name).reconsider()
		})
	}
	return 0
}

// beginHold reports false if the type is held already.
func (x *executor) beginHold(name string, since time.Time) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.isHeld(name) {
		return false
	}
	x.holds[name] = &jobHold{since: since}
	return true
}

func (x *executor) endHold(name string, ready bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.holds[name].ended = time.Now()
	if ready {
		delete(x.holds, name)
	}
}

// isHeld is called with mu held.
func (x *executor) isHeld(name string) bool {
	return x.holds[name] != nil && x.holds[name].ended.IsZero()
}

// held reports whether a type is held, and for how long its jobs have been unable to run. That time spans the moments
// between two holds.
func (x *executor) held(name string) (bool, time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	h := x.holds[name]
	if h == nil || !h.ended.IsZero() && time.Since(h.ended) > holdTime {
		return false, 0
	}
	return h.ended.IsZero(), time.Since(h.since)
}
