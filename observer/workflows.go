// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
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

const maxRuns = 50 // on a page

// runsPage lists workflow runs. Only the list of one status has further pages.
type runsPage struct {
	Status      string
	Runs        []workflowops.Run
	Next        string
	More        bool
	NoWorkflows bool
}

// Statuses are the choices of the filter.
func (runsPage) Statuses() []string { return workflowops.Statuses }

func loadRuns(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) { //lint:any page.load
	nodes, err := o.jobNodes(ctx)
	if err != nil {
		return nil, err
	}
	client, v := workflowops.Client{Nodes: nodes}, runsPage{Status: q.Get("status")}
	switch {
	case v.Status == "":
		v.Runs, v.More, err = client.First(ctx, "", maxRuns)
	case slices.Contains(workflowops.Statuses, v.Status):
		var page workflowops.Page
		page, err = client.List(ctx, v.Status, q.Get("after"), maxRuns)
		v.Runs, v.Next, v.More = page.Runs, page.Next, page.Next != ""
	default:
		err = workflowops.ErrInvalidPage
	}
	if errors.Is(err, workflowops.ErrInvalidPage) {
		return nil, runTrouble("Page not found", "The status or the cursor is invalid.")
	}
	v.NoWorkflows = errors.Is(err, workflowops.ErrNoWorkflows)
	if v.NoWorkflows {
		return v, nil
	}
	return v, err
}

func runTrouble(what, why string) trouble {
	return trouble{What: what, Why: why, Link: runsPath, Text: "See all runs"}
}

func loadRun(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) { //lint:any page.load
	return o.getRun(ctx, q.Get("run"))
}

func (o *Observer) getRun(ctx context.Context, name string) (run workflowops.Run, _ error) {
	if !workflowops.ValidName(name) {
		return run, runTrouble("Run not found", "The name of a run is WORKFLOW/ID.")
	}
	nodes, err := o.jobNodes(ctx)
	if err == nil {
		run, err = workflowops.Client{Nodes: nodes}.Get(ctx, name)
	}
	if errors.Is(err, workflowops.ErrNotFound) || errors.Is(err, workflowops.ErrNoWorkflows) {
		err = runTrouble("Run not found", "It has not been started, or has finished and expired.")
	}
	return run, err
}

// confirmRun describes what retrying or canceling a run does.
func (o *Observer) confirmRun(ctx context.Context, want deed) (confirmation, error) {
	run, err := o.getRun(ctx, want.Run)
	if err == nil && !run.Finished.IsZero() {
		err = runTrouble("The run has finished", "Its status is "+run.Status+".")
	}
	c := confirmation{deed: want, Name: "the run " + want.Run, Kind: "Now " + run.Status + ".", Title: "Retry",
		Then: "Its function is called now, and a failing step is attempted again. Finished steps are not repeated."}
	if want.Do == cancelRun {
		c.Title, c.Then = "Cancel", "Its waits end, its children are canceled, and its steps are undone. "+
			"An attempt that is under way is not interrupted, so the run may still complete."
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
	return wait(max(finished.Sub(started), 0))
}
