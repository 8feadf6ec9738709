// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/workflowops"
	"github.com/banyan-go/banyan/introspect"
)

// The paths have two words, so that they do not collide with the path of a Sheet.
const (
	runsPath = "workflow-runs"
	runPath  = "workflow-run"
)

// The actions on a workflow run.
const (
	retryRun  introspect.Action = "retry-run"
	cancelRun introspect.Action = "cancel-run"
)

const (
	maxRuns = 50 // on a page
	// maxSearches bounds the requests for one page, of which each may find only a few runs.
	maxSearches = 8
)

const runsNotReady = "This list is not ready"

// runsPage lists workflow runs.
type runsPage struct {
	Workflow, Status, IDPrefix string
	Children                   bool

	Runs []workflowops.Run
	Next string

	Unindexed   bool // see workflowops.Listing
	NoWorkflows bool
}

// Statuses are the choices of the filter.
func (runsPage) Statuses() []string { return workflowops.Statuses }

// EndsEarly reports whether the page has fewer runs than fit, although the search is not over.
func (v runsPage) EndsEarly() bool { return v.Next != "" && len(v.Runs) < maxRuns }

// NextPage returns the path and the query of the next page.
func (v runsPage) NextPage() string {
	q := url.Values{"workflow": {v.Workflow}, "status": {v.Status}, "prefix": {v.IDPrefix}, "after": {v.Next}}
	if v.Children {
		q.Set("children", "1")
	}
	return "/" + runsPath + "?" + q.Encode()
}

func loadRuns(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	f := workflowops.Filter{Workflow: strings.TrimSpace(q.Get("workflow")), Status: q.Get("status"),
		IDPrefix: q.Get("prefix"), Children: q.Get("children") == "1"}
	if err := f.Check(); err != nil {
		return nil, runTrouble("Invalid filter", err.Error())
	}
	nodes, err := o.jobNodes(ctx)
	if err != nil {
		return nil, err
	}
	v := runsPage{Workflow: f.Workflow, Status: f.Status, IDPrefix: f.IDPrefix, Children: f.Children}
	list, err := workflowops.Client{Nodes: nodes}.Find(ctx, f, q.Get("after"), maxRuns, maxSearches)
	switch {
	case errors.Is(err, workflowops.ErrInvalidPage):
		return nil, runTrouble("Page not found", "The cursor is invalid, or belongs to another filter.")
	case errors.Is(err, workflowops.ErrNotReady):
		return nil, runTrouble(runsNotReady, "Try again later: "+err.Error()+".")
	case errors.Is(err, workflowops.ErrNoWorkflows):
		v.NoWorkflows = true
		return v, nil
	}
	v.Runs = list.Runs
	v.Next = list.Next
	v.Unindexed = list.Unindexed
	return v, err
}

func runTrouble(what, why string) trouble {
	return trouble{What: what, Why: why, Link: runsPath, Text: "See all runs"}
}

// runGetter is Get or GetWithValues of workflowops.Client.
type runGetter func(workflowops.Client, context.Context, string) (workflowops.Run, error)

func (o *Observer) getRun(ctx context.Context, name string, get runGetter) (run workflowops.Run, _ error) {
	if !workflowops.ValidName(name) {
		return run, runTrouble("Run not found", "The name of a run is WORKFLOW/ID.")
	}
	nodes, err := o.jobNodes(ctx)
	if err == nil {
		run, err = get(workflowops.Client{Nodes: nodes}, ctx, name)
	}
	if errors.Is(err, workflowops.ErrNotFound) || errors.Is(err, workflowops.ErrNoWorkflows) {
		err = runTrouble("Run not found", "It has not been started, or has finished and expired.")
	}
	return run, err
}

// confirmRun describes what retrying or canceling a run does.
func (o *Observer) confirmRun(ctx context.Context, want deed) (confirmation, error) {
	run, err := o.getRun(ctx, want.Run, workflowops.Client.Get)
	if err == nil && !run.Finished.IsZero() {
		err = runTrouble("The run has finished", "Its status is "+run.Status+".")
	}
	c := confirmation{deed: want, Name: "the run " + want.Run, Kind: "Now " + run.Status + ".", Title: "Retry",
		Then: "Its function is called now, and a failing step is attempted again. Finished steps are not repeated."}
	if want.Do == cancelRun {
		c.Title, c.Then = "Cancel", "Its waits end, its children are canceled, and its steps are undone. "+
			"An attempt that is under way is interrupted only if its step is interruptible, so the run may still complete."
	}
	if run.Problem != "" {
		c.Consequence = []string{"It may stay parked until this is fixed: " + cut(run.Problem)}
	}
	return c, err
}

// actOnRun retries or cancels a run. Viewers can read the event, so it has neither the id nor an error that quotes it.
func (o *Observer) actOnRun(ctx context.Context, d deed, who visitor) error {
	nodes, err := o.jobNodes(ctx)
	if err != nil {
		return err
	}
	do := workflowops.Retry
	if d.Do == cancelRun {
		do = workflowops.Cancel
	}
	name, _, _ := strings.Cut(d.Run, "/")
	return o.logged(ctx, "workflows", fmt.Sprintf("%s of a run of workflow %q by %s", do, name, who.name), func() error {
		err := workflowops.Client{Nodes: nodes}.Act(ctx, d.Run, do)
		for _, plain := range []error{nil, workflowops.ErrNotFound, workflowops.ErrFinished, workflowops.ErrUnavailable, workflowops.ErrNoWorkflows} {
			if errors.Is(err, plain) {
				return plain
			}
		}
		if undecided(err) {
			return context.DeadlineExceeded
		}
		return fmt.Errorf(`the node refused it: "banyan workflow %s" shows the cause`, do)
	})
}

// runTone is tone for the status of a run or the state of a step.
func runTone(status string) string {
	switch status {
	case "completed", "done":
		return "good"
	case "compensating", "canceled":
		return "warn"
	case "parked", "blocked", "failed":
		return "bad"
	}
	return ""
}

func timeTaken(started, finished time.Time) string {
	if finished.IsZero() {
		return unknown
	}
	return preciseTime(finished.Sub(started))
}
