// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

// opsBackend implements ops.WorkflowBackend. It works on the node of each context.
type opsBackend struct{}

func (opsBackend) Find(ctx context.Context, f ops.RunFilter, cursor string, limit int) (ops.RunPage, error) {
	filter := Filter{Workflow: f.Workflow, Status: Status(f.Status), IDPrefix: f.IDPrefix, Children: f.Children}
	list, next, err := Find(ctx, filter, cursor, limit)
	if errors.Is(err, place.ErrIndexIncomplete) {
		return ops.RunPage{}, ops.ErrRunsNotReady
	}
	page := ops.RunPage{Next: next}
	types := jobTypes(ctx)
	for _, info := range list {
		run := summaryOf(info)
		run.Paused = run.Finished.IsZero() && ops.IsPaused(types, jobName(info.Ref().Workflow))
		page.Runs = append(page.Runs, run)
	}
	return page, forOperator(err)
}

// jobTypes is for Run.Paused. The status of a run does not tell, since a pause only keeps its jobs from starting.
func jobTypes(ctx context.Context) []ops.JobStats {
	types, _ := ops.PlaceAt("").Jobs(ctx) // the runs are worth more than the mark
	return types
}

func (opsBackend) Act(ctx context.Context, name string, do ops.RunAction) error {
	switch ref := refOf(name); do {
	case ops.RetryRun:
		return forOperator(ref.Retry(ctx))
	case ops.CancelRun:
		return forOperator(ref.Cancel(ctx))
	case ops.AbandonRun:
		return forOperator(ref.Abandon(ctx))
	case ops.DeleteRun:
		return forOperator(ref.Delete(ctx))
	}
	return fmt.Errorf("this build has no action %.20q: update the node", do)
}

func (opsBackend) Settle(ctx context.Context, s ops.Settlement) error {
	return forOperator(refOf(s.Run).Settle(ctx, s.Step, s.Done, []byte(s.Result)))
}

func summaryOf(info Info) ops.Run {
	run := ops.Run{Name: nameOfRun(info.Ref()), Status: string(info.Status), Started: info.Started,
		Finished: info.Finished, Canceled: info.Canceled, Error: info.Error, Problem: info.Problem, Parent: nameOfRun(info.Parent)}
	for _, s := range info.Steps {
		if s.Finished.IsZero() && !info.Status.Finished() {
			run.Step, run.StepError, run.StepLimit = s.Name, s.Error, s.Limit
		}
		if s.Child != (Ref{}) {
			run.AddChild(ops.ChildRun{Name: s.Child.String(), Step: s.Name, State: s.State})
		}
	}
	return run
}

func nameOfRun(r Ref) string {
	if r == (Ref{}) {
		return ""
	}
	return r.String()
}

// forOperator keeps only the text of err, so that a client does not mistake it for a failure of its own call.
func forOperator(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrNotFound), errors.Is(err, place.ErrInvalidEntityKey):
		return ops.ErrNoRun
	case errors.Is(err, ErrFinished):
		return ops.ErrRunFinished
	case errors.Is(err, place.ErrInvalidPage):
		return ops.ErrInvalidPage
	case place.Classify(err).Maybe:
		return fmt.Errorf("%w: %v", banyan.ErrTimeout, err)
	case place.Classify(err).Temporary:
		return fmt.Errorf("%w: %v", ops.ErrRunsUnavailable, err)
	}
	return errors.New(err.Error())
}

func (opsBackend) AcceptRestore(ctx context.Context) (restored int64, _ error) {
	restored, err := placeHooks.AcceptRestore(ctx)
	if err == nil && restored == 0 {
		return 0, ops.ErrNotRestored
	}
	return restored, forOperator(err)
}

func (opsBackend) RecheckParked(ctx context.Context, cursor string) (ops.Rechecked, error) {
	results, next, err := recheckParked(ctx, cursor)
	page := ops.Rechecked{Next: next}
	for _, failure := range results {
		if failure == nil {
			page.Continued++
			continue
		}
		page.Failed++
		page.Cause = cmp.Or(page.Cause, failure.Error())
	}
	return page, forOperator(err)
}
