// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan/internal/ops"
)

// jobsPath has two words, so that it does not collide with the path of a Sheet.
const jobsPath = "job-queues"

// The actions on a job type.
const (
	pauseJobs  ops.Action = "pause-jobs"
	resumeJobs ops.Action = "resume-jobs"
)

const maxWork = 100 // on the page

// jobsPage lists the job types and, for an Inspector, the pending jobs and posts.
type jobsPage struct {
	Types    []ops.JobStats
	Filter   ops.WorkFilter
	Work     []ops.Work
	More     bool
	Redacted bool // payloads are empty, because the role is below Operator
	Silent   []ops.Failure

	hasWorkflows bool
}

// HasWorkflows reports whether there may be steps, which are listed with their runs.
func (v jobsPage) HasWorkflows() bool { return v.hasWorkflows }

// AllPaused reports whether all work is paused.
func (v jobsPage) AllPaused() bool { return ops.IsPaused(v.Types, ops.AllWork) }

// States are the choices of the filter.
func (jobsPage) States() []ops.WorkState { return ops.WorkStates }

// Filtered reports whether the list is a selection.
func (v jobsPage) Filtered() bool { return v.Filter != ops.WorkFilter{} }

// filterOf reads a filter, without its state, from a form or a URL. It drops the white space that comes with pasting.
func filterOf(get func(string) string) ops.WorkFilter {
	field := func(name string) string { return strings.TrimSpace(get(name)) }
	return ops.WorkFilter{Name: field("name"), From: field("from"), Error: field("error")}
}

// filterQuery is the reverse of filterOf.
func filterQuery(f ops.WorkFilter) url.Values {
	q := url.Values{}
	for name, value := range map[string]string{"name": f.Name, "from": f.From, "error": f.Error} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return q
}

// searches reports whether a filter has to look at each item.
func searches(f ops.WorkFilter) bool { return f.Name != "" || f.From != "" || f.Error != "" }

// jobNodes returns the nodes of the cluster, first the one that is queried.
func (o *Observer) jobNodes(ctx context.Context) (ops.Places, error) {
	names, err := o.view.Names(ctx)
	nodes := slices.Clone(names)
	if i := slices.Index(nodes, cmp.Or(o.place().Node, o.node.Name())); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	return nodes, err
}

func loadJobs(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	nodes, err := o.jobNodes(ctx)
	if err != nil {
		return nil, err
	}
	v := jobsPage{Filter: filterOf(q.Get), Redacted: who.role < Operator}
	if state := ops.WorkState(q.Get("state")); slices.Contains(ops.WorkStates, state) {
		v.Filter.State = state
	}
	work := ops.WorkList{Complete: true}
	var noTypes, noWork []ops.Unanswered
	var wg sync.WaitGroup
	if who.role >= Inspector {
		wg.Go(func() { work, noWork = nodes.Work(ctx, v.Filter, maxWork) })
	}
	v.Types, noTypes = nodes.Jobs(ctx)
	wg.Wait()

	v.Work, v.More = work.List, !work.Complete
	if v.Redacted {
		for i := range v.Work {
			v.Work[i].JSON = ""
		}
	}
	v.Silent = ops.Failures(slices.Concat(noTypes, noWork))
	v.hasWorkflows = o.features().has(ops.WorkflowFeature)
	return v, nil
}

// confirmPause describes what pausing or resuming a job type does.
func (o *Observer) confirmPause(ctx context.Context, want deed) (confirmation, error) {
	c := confirmation{deed: want, Name: "the jobs " + want.Job, Title: "Pause",
		Then: "No node starts these jobs until you resume them, also after a restart. Running jobs finish, and jobs can still be added."}
	if want.Do == resumeJobs {
		c.Title, c.Then = "Resume", "All nodes start these jobs again, up to the limits of the type."
	}
	nodes, err := o.jobNodes(ctx)
	if err != nil {
		return c, err
	}
	types, silent := nodes.Jobs(ctx)
	if want.Job == ops.AllWork {
		c.Name, c.Then = "all work", "This applies to all jobs, posts, reminders and consumers, except those that are paused by name."
		return c, nil
	}
	if want.Do == resumeJobs && ops.IsPaused(types, ops.AllWork) {
		c.Then = "All work is paused as well, so these jobs keep waiting until you resume that too."
	}
	if i := slices.IndexFunc(types, func(j ops.JobStats) bool { return j.Name == want.Job }); i >= 0 {
		c.Consequence = []string{fmt.Sprintf("Now %s waiting and %s running.", number(types[i].Waiting), number(types[i].Running))}
	} else if len(silent) == 0 {
		return c, trouble{What: "Job type not found", Why: fmt.Sprintf("No node has the job type %.100q.", want.Job),
			Link: jobsPath, Text: "See all job types"}
	}
	return c, nil
}

func (o *Observer) setPaused(ctx context.Context, d deed, who visitor) error {
	nodes, err := o.jobNodes(ctx)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("%s of job type %.200q by %s", strings.TrimSuffix(string(d.Do), "-jobs"), d.Job, who.name)
	return o.logged(ctx, "jobs", text, func() error { return nodes.SetPaused(ctx, d.Job, d.Do == pauseJobs) })
}
