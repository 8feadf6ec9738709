// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
)

// overdue are the processes about which some work has outlasted its time, and still goes on.
type overdue struct{ pids sync.Map }

// inTime does work about a process, and waits for it as long as ctx and limit allow. Work that is late goes on. Until
// it ends no other is begun about that process, so that nothing piles up behind one that stands still.
func inTime[R any](ctx context.Context, o *overdue, pid banyan.PID, limit time.Duration,
	work func() (R, error)) (none R, _ error) {
	if _, late := o.pids.Load(pid); late {
		return none, banyan.ErrTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var r R
	var err error
	ended := guard.Go(func() { r, err = work() })
	select {
	case p := <-ended:
		if p != nil {
			return none, fmt.Errorf("panic: %s", p.Value)
		}
		return r, err
	case <-ctx.Done():
		o.pids.Store(pid, true)
		go func() { // ends with the work
			<-ended
			o.pids.Delete(pid)
		}()
		return none, banyan.ErrTimeout
	}
}

// longestCall is for how long a call to a server that stands still keeps others from being made.
const longestCall = time.Hour

// askOnce makes a call to a server of the own node, and waits a moment for the answer. One that has yet to answer is
// not called again: a page that is left open must not fill its mailbox.
func askOnce[R any](ctx context.Context, s *inspector, pid banyan.PID,
	call func(context.Context) (R, error)) (R, error) {
	return inTime(ctx, &s.overdue, pid, statePatient, func() (R, error) {
		return call(banyan.Within(s.node.Context(context.Background()), longestCall))
	})
}
