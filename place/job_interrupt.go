// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/queue"
)

func init() { banyan.RegisterCall[interruptJob]("") } // it may get fields

// An interrupted job ends like one that a drain has cut short: it returns to its queue, where it is found to be void.

var errRevoked = errors.New("the job has been canceled or replaced")

// maxInterruptTries covers a node that does not answer for about half a minute. By then the job counts as dead.
const maxInterruptTries = 30

// Revoke implements queue.Host.
func (c *courier) Revoke(job string, run queue.Run) {
	o := c.p.office
	if t := o.jobType(job); t == nil || !t.d.job.interruptible {
		return
	}
	o.spawn(func() {
		for tries := 1; tries <= maxInterruptTries; tries++ {
			found, _ := banyan.Call(o.context, At(run.Node).at, interruptJob{run.ID})
			// A worker may not have received the job yet.
			if found || !backoff.Sleep(c.Context(), backoff.Nth(tries-1, retry.FirstPause, time.Second)) {
				return
			}
		}
	})
}

// checkInherited revokes a job that was canceled while its shard had another holder, or none.
func (r *jobRunner) checkInherited(p dueJob, run queue.Run) {
	if !r.d.job.interruptible {
		return
	}
	if current, err := p.c.IsCurrent(p.Parcel); err == nil && !current {
		p.c.Revoke(p.Name, run)
	}
}

// interruptJob cancels the context of an execution. The reply says whether the node knows it.
type interruptJob struct{ Run string }

func (m interruptJob) Call(s *remoteServer, _ *banyan.Self) (bool, error) {
	x := s.p.office.executor
	x.mu.Lock()
	e := x.runs[m.Run]
	x.mu.Unlock()
	if e != nil {
		e.cancel(errRevoked)
	}
	return e != nil, nil
}
