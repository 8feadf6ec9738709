// SPDX-License-Identifier: Apache-2.0

package backend

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/workflowops"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// Declared reports whether the node of ctx has workflows.
func Declared(ctx context.Context) bool {
	return friend.Of[place.Placer]().Declared(ctx, "banyan_workflow")
}

// Runs works on the node of each context.
type Runs struct{}

// List is workflow.List, for the alarm about parked runs.
func (Runs) List(ctx context.Context, status, cursor string, limit int) (workflowops.Page, error) {
	list, next, err := workflow.List(ctx, workflow.Status(status), cursor, limit)
	return pageOf(list, next), translate(err)
}

// Find implements workflowops.Backend.
func (Runs) Find(ctx context.Context, f workflowops.Filter, cursor string, limit int) (workflowops.Page, error) {
	filter := workflow.Filter{Workflow: f.Workflow, Status: workflow.Status(f.Status), IDPrefix: f.IDPrefix, Children: f.Children}
	list, next, err := workflow.Find(ctx, filter, cursor, limit)
	if errors.Is(err, place.ErrIndexIncomplete) {
		return workflowops.Page{}, workflowops.ErrNotReady
	}
	return pageOf(list, next), translate(err)
}

func pageOf(list []workflow.Info, next string) workflowops.Page {
	page := workflowops.Page{Next: next}
	for _, info := range list {
		page.Runs = append(page.Runs, summary(info))
	}
	return page
}

// Act implements workflowops.Backend.
func (Runs) Act(ctx context.Context, name string, do workflowops.Action) error {
	switch ref := refOf(name); do {
	case workflowops.Retry:
		return translate(ref.Retry(ctx))
	case workflowops.Cancel:
		return translate(ref.Cancel(ctx))
	case workflowops.Abandon:
		return translate(ref.Abandon(ctx))
	case workflowops.Delete:
		return translate(ref.Delete(ctx))
	}
	return fmt.Errorf("this build has no action %.20q: update the node", do)
}

// Settle implements workflowops.Backend.
func (Runs) Settle(ctx context.Context, s workflowops.Settlement) error {
	return translate(refOf(s.Run).Settle(ctx, s.Step, s.Done, []byte(s.Result)))
}

func summary(info workflow.Info) workflowops.Run {
	run := workflowops.Run{Name: nameOf(info.Ref()), Status: string(info.Status), Started: info.Started,
		Finished: info.Finished, Canceled: info.Canceled, Error: info.Error, Problem: info.Problem, Parent: nameOf(info.Parent)}
	for _, s := range info.Steps {
		if s.Finished.IsZero() && !info.Status.Finished() {
			run.Step, run.StepError, run.StepLimit = s.Name, s.Error, s.Limit
		}
		if s.Child != (workflow.Ref{}) {
			run.AddChild(workflowops.Child{Name: s.Child.String(), Step: s.Name, State: s.State})
		}
	}
	return run
}

func refOf(name string) (r workflow.Ref) {
	r.Workflow, r.ID, _ = strings.Cut(name, "/")
	return r
}

func nameOf(r workflow.Ref) string {
	if r == (workflow.Ref{}) {
		return ""
	}
	return r.String()
}

// translate keeps only the text of err, so that a client does not mistake it for a failure of its own call.
func translate(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, workflow.ErrNotFound), errors.Is(err, place.ErrInvalidEntityKey):
		return workflowops.ErrNotFound
	case errors.Is(err, workflow.ErrFinished):
		return workflowops.ErrFinished
	case errors.Is(err, place.ErrInvalidPage):
		return workflowops.ErrInvalidPage
	case place.Classify(err).Maybe:
		return fmt.Errorf("%w: %v", banyan.ErrTimeout, err)
	case place.Classify(err).Temporary:
		return fmt.Errorf("%w: %v", workflowops.ErrUnavailable, err)
	}
	return errors.New(err.Error())
}
