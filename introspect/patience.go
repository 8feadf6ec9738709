// SPDX-License-Identifier: Apache-2.0

package introspect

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
