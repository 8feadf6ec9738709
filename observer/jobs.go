// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/introspect"
)

// jobsPath has two words, so that it does not collide with the path of a Sheet.
const jobsPath = "job-queues"

// The actions on a job type.
const (
	pauseJobs  introspect.Action = "pause-jobs"
	resumeJobs introspect.Action = "resume-jobs"
)

const maxWork = 100 // on the page

var workStates = []string{"running", "waiting", "delayed"}

// jobsPage lists the job types and, for an Inspector, the pending jobs and posts.
type jobsPage struct {
	Types    []entityview.JobType
	Filter   entityview.Filter
	Work     []entityview.Work
	More     bool
	Redacted bool // payloads are empty, because the role is below Operator
	Silent   []introspect.Failure
}

// States are the choices of the filter.
func (jobsPage) States() []string { return workStates }

// Filtered reports whether the list is a selection.
func (v jobsPage) Filtered() bool { return v.Filter != entityview.Filter{} }

// filterOf reads a filter, without its state, from a form or a URL. It drops the white space that comes with pasting.
func filterOf(get func(string) string) entityview.Filter {
	field := func(name string) string { return strings.TrimSpace(get(name)) }
	return entityview.Filter{Name: field("name"), From: field("from"), Error: field("error")}
}

// filterQuery is the reverse of filterOf.
func filterQuery(f entityview.Filter) url.Values {
	q := url.Values{}
	for name, value := range map[string]string{"name": f.Name, "from": f.From, "error": f.Error} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return q
}

// searches reports whether a filter has to look at each item.
func searches(f entityview.Filter) bool { return f.Name != "" || f.From != "" || f.Error != "" }

// jobNodes returns the nodes of the cluster, first the one that is queried.
func (o *Observer) jobNodes(ctx context.Context) (nodes []string, _ error) {
	if o.entities == nil {
		return nil, errNoEntities
	}
	names, err := o.view.Names(ctx)
	for _, name := range names {
		nodes = append(nodes, string(name))
		if name == o.nodeWith(placeFeature) {
			nodes[0], nodes[len(nodes)-1] = string(name), nodes[0]
		}
	}
	return nodes, err
}

func loadJobs(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	nodes, err := o.jobNodes(ctx)
	if err != nil {
		return nil, err
	}
	v := jobsPage{Filter: filterOf(q.Get), Redacted: who.role < Operator}
	if slices.Contains(workStates, q.Get("state")) {
		v.Filter.State = q.Get("state")
	}
	var work entityview.WorkList
	var noTypes, noWork []entityview.Silent
	var wg sync.WaitGroup
	if who.role >= Inspector {
		wg.Go(func() { work, noWork = o.entities.Work(ctx, nodes, v.Filter, maxWork) })
	}
	v.Types, noTypes = o.entities.Jobs(ctx, nodes)
	wg.Wait()

	v.Work, v.More = work.List, work.More
	if v.Redacted {
		for i := range v.Work {
			v.Work[i].Payload = ""
		}
	}
	for _, s := range slices.Concat(noTypes, noWork) {
		node := banyan.Atom(s.Node)
		why := strings.TrimSuffix(reason(s.Err), ".")
		if errors.Is(s.Err, banyan.ErrNoConnection) {
			why = "the node is unreachable"
		}
		if !slices.ContainsFunc(v.Silent, func(f introspect.Failure) bool { return f.Node == node }) {
			v.Silent = append(v.Silent, introspect.Failure{Node: node, Why: why})
		}
	}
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
	types, silent := o.entities.Jobs(ctx, nodes)
	if i := slices.IndexFunc(types, func(j entityview.JobType) bool { return j.Name == want.Job }); i >= 0 {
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
	return o.logged(ctx, "jobs", text, func() error { return o.entities.SetPaused(ctx, nodes, d.Job, d.Do == pauseJobs) })
}
