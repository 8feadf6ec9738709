// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/ops"
)

// The paths have two words, so that they do not collide with the path of a Sheet.
const (
	runsPath = "workflow-runs"
	runPath  = "workflow-run"
)

// The actions on a workflow run.
const (
	retryRun  ops.Action = "retry-run"
	cancelRun ops.Action = "cancel-run"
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

	Runs []ops.Run
	Next string

	Unindexed   bool // see ops.RunListing
	NoWorkflows bool
}

// Statuses are the choices of the filter.
func (runsPage) Statuses() []string { return ops.RunStatuses }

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
	f := ops.RunFilter{Workflow: strings.TrimSpace(q.Get("workflow")), Status: q.Get("status"),
		IDPrefix: q.Get("prefix"), Children: q.Get("children") == "1"}
	if name, id, ok := strings.Cut(f.Workflow, "/"); ok && f.IDPrefix == "" { // a run, as it is listed
		f.Workflow, f.IDPrefix = name, id
	}
	if err := f.Check(); err != nil {
		return nil, runTrouble("Invalid filter", err.Error())
	}
	nodes, err := o.jobNodes(ctx)
	if err != nil {
		return nil, err
	}
	var list ops.RunListing
	for _, reading := range readingsOf(f, q.Get("after") == "") {
		list, err = ops.Workflows{Nodes: nodes}.Find(ctx, reading, q.Get("after"), maxRuns, maxSearches)
		if err != nil || len(list.Runs) > 0 || list.Next != "" {
			f = reading // otherwise the form keeps what was typed
			break
		}
	}
	v := runsPage{Workflow: f.Workflow, Status: f.Status, IDPrefix: f.IDPrefix, Children: f.Children}
	switch {
	case errors.Is(err, ops.ErrInvalidPage):
		return nil, runTrouble("Page not found", "The cursor is invalid, or belongs to another filter.")
	case errors.Is(err, ops.ErrRunsNotReady):
		return nil, runTrouble(runsNotReady, "Try again later: "+err.Error()+".")
	case errors.Is(err, ops.ErrNoWorkflows):
		v.NoWorkflows = true
		return v, nil
	}
	v.Runs = list.Runs
	v.Next = list.Next
	v.Unindexed = list.Unindexed
	return v, err
}

// readingsOf returns the filters to try in order: as typed, without the white space that comes with pasting, and with
// the prefix read as WORKFLOW/ID. An id may contain both spaces and slashes.
func readingsOf(typed ops.RunFilter, isFirstPage bool) []ops.RunFilter {
	if !isFirstPage {
		return []ops.RunFilter{typed}
	}
	trimmed := typed
	trimmed.IDPrefix = strings.TrimSpace(typed.IDPrefix)
	named := trimmed
	name, id, ok := strings.Cut(trimmed.IDPrefix, "/")
	named.Workflow, named.IDPrefix = name, id
	if !ok || named.Check() != nil || typed.Workflow != "" && typed.Workflow != name {
		named = trimmed
	}
	return slices.Compact([]ops.RunFilter{typed, trimmed, named})
}

func runTrouble(what, why string) trouble {
	return trouble{What: what, Why: why, Link: runsPath, Text: "See all runs"}
}

// runGetter is Get or GetWithValues of ops.Workflows.
type runGetter func(ops.Workflows, context.Context, string) (ops.Run, error)

func (o *Observer) getRun(ctx context.Context, name string, get runGetter) (run ops.Run, _ error) {
	if !ops.ValidRunName(name) {
		return run, runTrouble("Run not found", "The name of a run is WORKFLOW/ID.")
	}
	nodes, err := o.jobNodes(ctx)
	if err == nil {
		run, err = get(ops.Workflows{Nodes: nodes}, ctx, name)
	}
	if trimmed := strings.TrimSpace(name); errors.Is(err, ops.ErrNoRun) && trimmed != name { // it was pasted
		return o.getRun(ctx, trimmed, get)
	}
	if errors.Is(err, ops.ErrNoRun) || errors.Is(err, ops.ErrNoWorkflows) {
		err = runTrouble("Run not found", "It has not been started, or has finished and expired.")
	}
	return run, err
}

// confirmRun describes what retrying or canceling a run does.
func (o *Observer) confirmRun(ctx context.Context, want deed) (confirmation, error) {
	run, err := o.getRun(ctx, want.Run, ops.Workflows.Get)
	if err == nil && !run.Finished.IsZero() {
		err = runTrouble("The run has finished", "Its status is "+run.Status+".")
	}
	want.Run = cmp.Or(run.Name, want.Run)
	c := confirmation{deed: want, Name: "the run " + want.Run, Kind: "Now " + run.Status + ".", Title: "Retry",
		Then: "Its function is called now, and a failing step is attempted again. Finished steps are not repeated."}
	if want.Do == cancelRun {
		c.Title, c.Then = "Cancel", "Its waits end, its children are canceled, and its steps are undone. "+
			"An attempt that is under way is interrupted only if its step is interruptible, so the run may still complete."
	}
	if run.Problem != "" {
		c.Consequence = []string{"It may stay parked until this is fixed: " + clip.Text(run.Problem, maxQuoted)}
	}
	return c, err
}

// actOnRun retries or cancels a run. Viewers can read the event, so it has neither the id nor an error that quotes it.
func (o *Observer) actOnRun(ctx context.Context, d deed, who visitor) error {
	nodes, err := o.jobNodes(ctx)
	if err != nil {
		return err
	}
	do := ops.RetryRun
	if d.Do == cancelRun {
		do = ops.CancelRun
	}
	name, _, _ := strings.Cut(d.Run, "/")
	return o.logged(ctx, "workflows", fmt.Sprintf("%s of a run of workflow %q by %s", do, name, who.name), func() error {
		err := ops.Workflows{Nodes: nodes}.Act(ctx, d.Run, do)
		for _, plain := range []error{nil, ops.ErrNoRun, ops.ErrRunFinished, ops.ErrRunsUnavailable, ops.ErrNoWorkflows} {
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
