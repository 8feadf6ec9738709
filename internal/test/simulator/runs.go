// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/workflowops"
	"github.com/banyan-go/banyan/workflow"
)

// This file has what the operator does about the runs of workflows.

// idleRun is how long a run may have the status "running" without a step, if nothing limits its job.
const idleRun = 15 * second

// knownRuns returns the runs that anybody has tried to start, by token.
func (w *world) knownRuns() []*run {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.effects {
		if e.op.Do == Start && w.runs[e.token] == nil {
			w.noteRun(e.token, workflow.Ref{Workflow: e.op.To, ID: string(e.token)})
		}
	}
	return slices.SortedFunc(maps.Values(w.runs), func(a, b *run) int { return cmp.Compare(a.token, b.token) })
}

func (o operator) refreshRuns() error {
	for _, r := range o.knownRuns() {
		if err := o.refresh(r); err != nil {
			return err
		}
	}
	return nil
}

func (o operator) refresh(r *run) error {
	o.mu.Lock()
	ref := r.ref
	o.mu.Unlock()
	info, err := ref.Get(o.ctx)
	if err != nil && !errors.Is(err, workflow.ErrNotFound) {
		return err
	}
	o.mu.Lock()
	news := r.info.Status != info.Status
	r.info = info
	for _, step := range info.Steps { // a child may be parked before its function has run
		if scope := strings.Split(step.Name, "/"); step.Kind == "child" {
			o.noteRun(token(scope[len(scope)-2]), step.Child)
		}
	}
	o.checkRunIsBusy(r)
	o.mu.Unlock()
	if news && info.Status.Finished() {
		o.checkResult(r, ref, info.Status)
	}
	return nil
}

func (w *world) pollRuns(number int) {
	_ = w.operate(number, func(o operator) error { // the next poll tries again
		for _, r := range o.knownRuns() {
			o.mu.Lock()
			finished := r.info.Status.Finished()
			o.mu.Unlock()
			if !finished && o.refresh(r) != nil {
				break
			}
		}
		return nil
	})
}

// checkResult compares the other ways to learn the result of a run with its status.
func (o operator) checkResult(r *run, ref workflow.Ref, status workflow.Status) {
	began := now()
	ctx, cancel := context.WithTimeout(o.ctx, clientTimeout.std())
	defer cancel()
	result, waitErr := o.node.build.workflows[ref.Workflow].Wait(ctx, ref.ID)
	updates, watchErr := collect(ref.Watch(ctx))
	o.mu.Lock()
	defer o.mu.Unlock()
	if watchErr != nil || ctx.Err() != nil || !o.unharmed(began, now()) || o.forsaken(o.plan.op(r.token)) {
		return
	}
	id, _ := r.token.parts()
	right := status == workflow.Completed && waitErr == nil && result.Fence == uint64(id) ||
		status == workflow.Canceled && errors.Is(waitErr, workflow.ErrCanceled) ||
		status == workflow.Failed && waitErr != nil
	if !right || len(updates) != 1 || updates[0].Status != status || updates[0].Ref() != ref {
		o.fail(wrongRead, []string{"run", "status " + string(status)}, "%v is %s, but Wait gives %v, %v, and Watch %v", ref, status, result, waitErr, updates)
	}
}

// checkRunIsBusy is called with mu held, after each poll.
func (w *world) checkRunIsBusy(r *run) {
	inCall := slices.ContainsFunc(r.info.Steps, func(s workflow.StepInfo) bool { return s.Kind == "call" && s.State == "running" })
	if r.info.Status != workflow.Running || inCall {
		r.runningSince = never
		return
	}
	r.runningSince = min(r.runningSince, now())
	from, op := now()-idleRun, w.plan.op(r.token)
	if r.runningSince > from || !w.idle(from, now()) || w.scenario.sets(op.To, "Limit", "Concurrency", "Rate") {
		return
	}
	busy := slices.ContainsFunc(w.executions, func(e *execution) bool {
		return e.period.overlaps(from, now()) && slices.Contains(w.plan.lineage(e.op), op)
	})
	if !busy {
		r.runningSince = never
		w.fail(runIdle, w.runFacts(r), "%v has been running without a step since %v", r.ref, from)
	}
}

// remedyRuns does what docs/workflows.md advises: it retries parked runs, and cancels those that cannot succeed.
func (o operator) remedyRuns() {
	if o.refreshRuns() != nil {
		return
	}
	for i, r := range o.knownRuns() {
		o.mu.Lock()
		do := o.remedyFor(r)
		o.mu.Unlock()
		if do != "" {
			_ = o.controlRun(r, do, i%2 == 0) // it is repeated
		}
	}
}

// remedyFor is called with mu held.
func (w *world) remedyFor(r *run) workflowops.Action {
	const settled = 20 * second
	parked := r.info.Status == workflow.Parked
	if parked && !strings.Contains(r.info.Problem, "panic in a workflow") {
		return workflowops.Retry
	}
	if w.cancellation(r) != "" { // one must be enough
		return ""
	}
	if parked {
		return workflowops.Cancel
	}
	for _, step := range r.info.Steps {
		endless := step.Kind == "signal" && step.State == "waiting" && step.Due.IsZero()
		if endless && r.info.Status == workflow.Waiting && now()-Duration(step.Started.Sub(firstStep)) > settled {
			w.checkSignalsArrived(r, step)
			return workflowops.Cancel
		}
	}
	return ""
}

// checkSignalsArrived checks that a run does not wait for a signal which a client has already sent it.
func (w *world) checkSignalsArrived(r *run, waiting workflow.StepInfo) {
	unread := map[token]bool{}
	for _, e := range w.effects {
		sent := e.op.Do == Signal && !e.bound && e.succeeded() && e.period.to < now()-second
		if sent && runToken(e.op.To) == r.token && strings.HasSuffix(waiting.Name, "/"+string(signalOf(e.op))) {
			unread[e.token] = true
		}
	}
	for _, signal := range w.received {
		delete(unread, signal)
	}
	if len(unread) > 0 && !w.restoredCluster() && !r.deleted {
		w.fail(commitLost, []string{string(Signal)}, "%v waits in %q, but was sent %v", r.ref, waiting.Name, slices.Sorted(maps.Keys(unread)))
	}
}

// cancellation says how a run, or one above it, has been canceled. It returns "" if none has. mu must be held.
func (w *world) cancellation(r *run) string {
	for _, op := range w.plan.lineage(w.plan.op(r.token)) {
		t := newToken(op.ID, 0)
		if op.Do != Start && op.Do != Child {
			continue
		}
		if above := w.runs[t]; above != nil && above.canceled {
			return "canceled by the operator"
		}
		for _, e := range w.effects {
			if e.op.Do != Cancel || runToken(e.op.To) != t || !e.succeeded() || w.undone("", e.period.from, never) {
				continue
			}
			if !e.bound {
				return "canceled by a client"
			}
			if e.by.confirmed != never && e.by.err == nil {
				return w.postedCancellation(e, t)
			}
		}
		if op.Do == Start { // what is above it has only started it
			break
		}
	}
	return ""
}

// postedCancellation says whether a cancellation that has committed with a turn may have arrived before its run.
func (w *world) postedCancellation(cancel *effect, run token) string {
	if r := w.runs[run]; r != nil && r.info.Status != "" && Duration(r.info.Started.Sub(firstStep)) < cancel.period.from && !w.scenario.shiftsClocks() {
		return "canceled in a turn"
	}
	return "canceled before its start"
}

// runFacts returns the circumstances of a run. mu must be held.
func (w *world) runFacts(r *run) []string {
	facts := append(w.restoreFacts(), "status "+string(r.info.Status))
	if how := w.cancellation(r); how != "" {
		facts = append(facts, "canceled", how)
	}
	op := w.plan.op(r.token)
	for below := range op.all() {
		if other := w.runs[newToken(below.ID, 0)]; other != nil && other.deleted {
			facts = append(facts, "run deleted")
		}
		if other := w.runs[newToken(below.ID, 0)]; other != nil && strings.Contains(other.info.Problem, "panic in a workflow") {
			facts = append(facts, "function panics")
		}
		if w.scenario.sets(below.To, "JobTimeout") {
			facts = append(facts, "JobTimeout")
		}
	}
	hung := 0
	for _, e := range w.executions {
		if e.role != stepRole || e.outcome != Hang || e.period.to != never || e.node.state == nodeGone {
			continue
		}
		hung++
		// After two deaths, the runs that were under way execute one at a time.
		if slices.Contains(w.plan.lineage(e.op), op) || hung >= w.runLimit() || len(w.deaths) >= 2 {
			facts = append(facts, "step hangs")
		}
	}
	for _, l := range w.deadLetters {
		if l.discarded && strings.HasPrefix(l.name, "workflow/") {
			facts = append(facts, "job discarded")
		} else if l.discarded && strings.Contains(l.name, runsKind) {
			facts = append(facts, "message discarded")
		}
	}
	if len(w.deaths) >= 2 {
		facts = append(facts, "two deaths")
	}
	return facts
}

// runLimit returns the lowest limit on the runs of a workflow that execute at a time.
func (w *world) runLimit() int {
	limit := math.MaxInt
	for _, s := range w.scenario.Settings {
		if (s.On == order || s.On == parcel) && (s.Option == "Limit" || s.Option == "Concurrency") {
			limit = min(limit, s.N)
		}
	}
	return limit
}
