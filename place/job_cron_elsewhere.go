// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/permit"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Any node with a job type may hold the schedule of a Cron, also one that was started without that Cron. It then asks
// the other nodes for the declaration, adds the job as usual, and offers it to them like a job with a Role. It asks
// again for each occurrence and each attempt, because a deploy may have changed the answer.

func init() { banyan.RegisterCall[cronQuery]("") } // it may get fields

type cronQuery struct{ Job string }

// cronAnswer is zero if the node was started without the Cron.
type cronAnswer struct {
	Terms   cronTerms
	Workers []banyan.Atom // the nodes that may run its jobs now
}

// cronTerms is the part of a declaration that the holder of a job applies. The worker applies the rest.
type cronTerms struct {
	Schedule              string
	Attempts, Concurrency int
	RetryFor, Deadline    time.Duration
	Limits                permit.Limits
	Shared                string
}

func (m cronQuery) Call(s *remoteServer, _ *banyan.Self) (cronAnswer, error) {
	t := s.p.office.cron(m.Job)
	if t == nil {
		return cronAnswer{}, nil
	}
	d := t.d
	workers := s.p.candidates(d)
	if len(d.want.Roles)+len(d.want.Zones) == 0 { // each node speaks only for itself
		workers = slices.DeleteFunc(workers, func(node banyan.Atom) bool { return node != s.p.node.Name() })
	}
	terms := cronTerms{Schedule: t.cron, Attempts: d.attempts, Concurrency: d.job.concurrency, RetryFor: d.retryFor,
		Deadline: d.job.deadline, Limits: d.job.limits, Shared: d.job.shared}
	return cronAnswer{terms, workers}, nil
}

func (c cronTerms) declaration(name string) *declaration {
	return &declaration{name: name, attempts: c.Attempts, retryFor: c.RetryFor,
		job: jobOptions{concurrency: c.Concurrency, deadline: c.Deadline, limits: c.Limits, shared: c.Shared}}
}

// cron returns nil unless this node was started with the Cron.
func (o *office) cron(name string) *jobType {
	if t := o.jobs[name]; t != nil && t.cron != "" {
		return t
	}
	return nil
}

// cronSurvey is what the other nodes say of a Cron that this node lacks.
type cronSurvey struct {
	cronAnswer            // the terms of one node that declares it, and the workers of all
	lacking    [][]string // the sorted roles of each node that lacks it, including this one
	incomplete bool       // a node has not answered
}

func (s cronSurvey) isDeclared() bool { return s.Terms.Schedule != "" }

// surveyGrace is how long a survey waits for the other nodes once one has named a worker. They can only add workers.
const surveyGrace = 100 * time.Millisecond

func (o *office) surveyCron(name string) (s cronSurvey) {
	ctx, cancel := context.WithCancel(o.context)
	defer cancel()
	timeout := time.AfterFunc(listTimeout, cancel)
	defer timeout.Stop()
	foundWorker := sync.OnceFunc(func() { timeout.Reset(surveyGrace) })
	members := slices.Collect(o.p.cluster.Members())
	answers, errs := make([]cronAnswer, len(members)), make([]error, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		if !m.State.Over() && m.Name != o.p.node.Name() {
			calls.Go(func() {
				answers[i], errs[i] = banyan.Call(ctx, At(m.Name).at, cronQuery{name})
				if len(answers[i].Workers) > 0 {
					foundWorker()
				}
			})
		}
	}
	calls.Wait()
	for i, m := range members {
		switch {
		case m.State.Over(), errors.Is(errs[i], banyan.ErrNoProcess): // it runs no jobs
		case errs[i] != nil:
			s.incomplete = true
		case answers[i].Terms.Schedule == "":
			s.lacking = append(s.lacking, slices.Sorted(slices.Values(m.Roles)))
		default:
			s.Terms = answers[i].Terms
			s.Workers = append(s.Workers, answers[i].Workers...)
		}
	}
	s.Workers = slices.Compact(slices.Sorted(slices.Values(s.Workers)))
	return s
}

// borrowCron returns a job type with which this node can add an occurrence of a Cron that it lacks. It returns nil if
// the Cron is retired, and an error if the occurrence must wait for a node that declares it.
func (o *office) borrowCron(name string) (*jobType, error) {
	s := o.surveyCron(name)
	if s.isDeclared() {
		return &jobType{d: &declaration{name: name}, cron: s.Terms.Schedule}, nil
	}
	if isRetiredCron(o.p.retired, name) && !s.incomplete {
		if away, err := o.isCronOfAbsentNodes(name, s); err != nil || !away {
			return nil, retryAfter(err, time.Second)
		}
	}
	return nil, otherBuildError{fmt.Errorf("no node that answers declares the cron job %q: start one that passes the Cron "+
		"to service.Main, or remove its schedule: banyan entity delete %q", name, deskKind+"/"+deskKey("cron", name))}
}

// isCronOfAbsentNodes reports whether a node has declared a Cron, and none with the same roles is running. This node
// may then have retired it only because it belongs to those.
func (o *office) isCronOfAbsentNodes(name string, s cronSurvey) (bool, error) {
	ctx, cancel := context.WithTimeout(o.life, store.Timeout)
	defer cancel()
	nodes, err := o.p.store.AllDeclared(ctx)
	return slices.ContainsFunc(nodes, func(node store.Declared) bool {
		isPeer := func(roles []string) bool { return slices.Equal(roles, node.Roles) }
		return slices.Contains(node.Names, store.Name{Sort: sortCron, Name: name}) && !slices.ContainsFunc(s.lacking, isPeer)
	}), err
}

// isBorrowed reports whether a job is that of a Cron which this node was started without.
func (r *jobRunner) isBorrowed(p dueJob) bool {
	return strings.HasPrefix(p.From, cronSender) && r.o.cron(r.name) == nil
}

// followElsewhere passes an inherited attempt at a borrowed job to the runner that has its terms, and reports whether
// it has. That runner adopts the permit, and decides on a retry.
func (r *jobRunner) followElsewhere(p dueJob) bool {
	if r.proxy || !r.isBorrowed(p) {
		return false
	}
	s := r.o.surveyCron(r.name)
	if !s.isDeclared() {
		return false
	}
	proxyRunner(r.o, r.name, s.Terms).requeue(p, 0)
	p.c.Work(-1)
	return true
}

// offerElsewhere takes over an attempt at a job of a Cron that only other nodes declare, and reports whether it has.
func (r *jobRunner) offerElsewhere(p dueJob, run queue.Run, started func()) bool {
	if !r.isBorrowed(p) {
		return false
	}
	s := r.o.surveyCron(r.name)
	if len(s.Workers) == 0 {
		return false
	}
	if proxy := proxyRunner(r.o, r.name, s.Terms); proxy != r {
		proxy.requeue(p, 0)
		p.c.Work(-1)
		return true
	}
	r.offer(p, run, s.Workers, started)
	return true
}

// proxyRunner returns the runner that applies the terms of another node. Those of a runner never change.
func proxyRunner(o *office, name string, terms cronTerms) *jobRunner {
	r := newRunner(o, name, terms.declaration(name))
	r.key = fmt.Sprintf("%s %x", name, digestOf(fmt.Sprint(terms)))
	r.proxy = true
	stored, _ := o.runners.LoadOrStore(r.key, r)
	return stored.(*jobRunner)
}
