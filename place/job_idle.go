// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
)

// A job may find that what should run it is missing, such as an Elixir worker. It waits in its slot, which bounds the
// commits of a backlog, and then asks for a retry. To an operator it is a job that has not started.

// idleGap exceeds the pause between two such attempts.
const idleGap = 10 * time.Second

// idleJobs describes the jobs of one type that wait in that way on a node.
type idleJobs struct {
	count int
	since time.Time // they have been unable to run
	last  time.Time // when one of them last gave up its slot
}

// AwaitWorker counts the job of ctx as waiting since a time, while wait runs. wait reports whether a worker has come.
func (internals) AwaitWorker(ctx context.Context, since time.Time, wait func() bool) (found bool) {
	job := runningJobOf(ctx)
	if job == nil || job.execution == nil {
		return wait()
	}
	x, name := job.office.executor, job.execution.t.d.name
	count := func(change int) {
		x.mu.Lock()
		defer x.mu.Unlock()
		idle := idleJobs{count: x.idle[name].count + change, since: since}
		if !found {
			idle.last = time.Now()
		}
		x.idle[name] = idle
		job.execution.idle.Store(change > 0)
	}
	count(1)
	defer count(-1)
	return wait()
}

// addIdle corrects the statistics of a type.
func (x *executor) addIdle(j *ops.JobStats) {
	x.mu.Lock()
	defer x.mu.Unlock()
	idle := x.idle[j.Name]
	here := min(idle.count, j.Running) // with Role or Zone, other nodes may hold them
	j.Running -= here
	j.Waiting += here
	if time.Since(idle.last) < idleGap {
		j.Oldest = max(j.Oldest, time.Since(idle.since))
	}
}
