// SPDX-License-Identifier: Apache-2.0

package task_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/task"
)

// The place of a task is free when it has been awaited, also if its supervisor has not heard of its end yet.
func TestAwaitedTaskHasLeftItsPlace(t *testing.T) {
	bubble(t, func(r *rig) {
		must := func(err error) {
			if err != nil {
				r.Helper()
				r.Fatal(err)
			}
		}
		sup, err := banyan.Spawn(r.n, task.Supervise(task.SupervisorOptions{MaxTasks: 1}))
		must(err)
		var finish pace.Latch
		first, err := task.Async(r.n, func(ctx context.Context) (int, error) { return 0, finish.Wait(ctx) }, task.Under(sup))
		must(err)
		must(banyan.Suspend(r.ctx, sup.PID())) // so the next start stands before the news of that end
		started := make(chan error, 1)
		go func() {
			_, err := task.Async(r.n, block, task.Under(sup))
			started <- err
		}()
		synctest.Wait()
		finish.Open()
		_, err = first.Await(r.ctx)
		must(err)
		must(banyan.Resume(r.ctx, sup.PID()))
		must(<-started)
		synctest.Wait()
		if _, err := task.Async(r.n, seven, task.Under(sup)); !errors.Is(err, task.ErrTooManyTasks) {
			r.Errorf("one place was given twice: %v", err)
		}
	})
}
