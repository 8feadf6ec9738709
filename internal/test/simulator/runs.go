// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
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
	return coldsort.Sorted(maps.Values(w.runs), func(a, b *run) int { return cmp.Compare(a.token, b.token) })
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
	r.overruled = r.overruled || strings.Contains(info.Problem, "waiting in an outbox")
	for _, step := range info.Steps { // a child may be parked before its function has run
		if step.Kind == "child" && step.Child.ID != "" {
			o.noteRun(stepToken(step), step.Child)
		}
	}
	o.checkRunIsBusy(r)
	o.checkGivenUpSteps(r)
	o.checkAccepted(r)
	o.mu.Unlock()
	if news && info.Status.Finished() {
		o.checkResult(r, ref, info.Status)
	}
	return nil
}

// stepToken returns the token of a step, or of the step that an undo reverses.
func stepToken(step workflow.StepInfo) token {
	scope := strings.Split(step.Name, "/")
	return token(scope[len(scope)-2])
}

// attemptToken returns the token of a step, or of an undo.
func (p *plan) attemptToken(step workflow.StepInfo) token {
	t := stepToken(step)
	if !strings.HasSuffix(step.Name, "(undo)") {
		return t
	}
	_, n := t.parts()
	return newToken(p.op(t).Undo.ID, n)
}

// hasRefused reports whether a step of a kind has parked the run because a call was too old. mu must be held.
func (r *run) hasRefused(kind string) bool {
	return slices.ContainsFunc(r.info.Steps, func(s workflow.StepInfo) bool {
		return s.Kind == kind && s.State == "blocked" && isRefused(s)
	})
}

// stepToSettle returns the index of a blocked step, or -1. It prefers the one that the problem names: that ends all
// branches, so another may stay blocked although it has been settled.
func stepToSettle(info workflow.Info) int {
	blocked := func(s workflow.StepInfo) bool { return s.State == "blocked" && s.Kind != "call" }
	named := func(s workflow.StepInfo) bool {
		return blocked(s) && strings.Contains(info.Problem, strconv.Quote(s.Name))
	}
	if i := slices.IndexFunc(info.Steps, named); i >= 0 {
		return i
	}
	return slices.IndexFunc(info.Steps, blocked)
}

// settleRun asks the provider about a step that has parked a run, and settles it accordingly.
func (o operator) settleRun(r *run, byCommand bool) error {
	if err := o.refresh(r); err != nil {
		return err
	}
	o.mu.Lock()
	i := stepToSettle(r.info)
	if i < 0 {
		o.mu.Unlock()
		return nil
	}
	ref, step := r.ref, r.info.Steps[i]
	t := o.plan.attemptToken(step)
	s := ops.Settlement{Run: ref.String(), Step: step.Name, Done: len(o.charges[t]) > 0}
	denial := &period{from: now(), to: never}
	if s.Done {
		s.Result = fmt.Sprintf(`{"Execution": %d}`, settledResult)
	} else if o.denied[t] == nil {
		o.denied[t] = denial
	}
	r.controlled = true
	o.settlements = append(o.settlements, now())
	o.mu.Unlock()

	var err error
	if byCommand {
		err = ops.Workflows{Nodes: []banyan.Atom{o.place.Node}}.Settle(o.ctx, s)
	} else {
		err = ref.Settle(o.ctx, s.Step, s.Done, []byte(s.Result))
	}
	o.tracef("settlement %+v: %v", s, err)
	if err == nil {
		o.locked(func() { denial.to = now() })
	}
	return nil // the step may have moved on meanwhile
}

// deleteRun deletes a run, which must be refused unless that has finished.
func (o operator) deleteRun(r *run, byCommand bool) error {
	o.mu.Lock()
	ref, already := r.ref, r.deleted
	r.deleted = true
	o.mu.Unlock()
	var err error
	if byCommand {
		err = ops.Workflows{Nodes: []banyan.Atom{o.place.Node}}.Act(o.ctx, ref.String(), ops.DeleteRun)
	} else {
		err = ref.Delete(o.ctx)
	}
	o.tracef("deletion of %v: %v", ref, err)
	if err != nil && strings.Contains(err.Error(), "cancel or abandon it first") {
		o.locked(func() { r.deleted = already })
	}
	return nil
}

// withRun calls f with the Nth run, which acts from the command if N is even and otherwise from Go.
func withRun(f func(o operator, r *run, byCommand bool) error) func(operator, *Action) error {
	return func(o operator, a *Action) error {
		runs := o.knownRuns()
		if len(runs) == 0 {
			return nil
		}
		return f(o, runs[a.N%len(runs)], a.N%2 == 0)
	}
}

// checkNotCanceled checks that a canceled run attempts a step only if it needs the outcome of an earlier
// attempt. mu must be held.
func (w *world) checkNotCanceled(e *execution) {
	r := w.runs[w.plan.runOfToken(e.token)]
	if r == nil || r.canceledAt > now()-second || r.deleted || w.restoredCluster() || !w.unharmed(0, now()) {
		return
	}
	cleansUp := slices.ContainsFunc(w.plan.lineage(e.op), func(op *Op) bool { return op.Do == Cleanup })
	if w.plan.isUndo(e.op) || cleansUp {
		return
	}
	inDoubt := func(earlier *execution) bool { return earlier != e }
	if e.op.needsNoOutcome() || e.op.has(Stoppable) || !slices.ContainsFunc(w.byToken[e.token], inDoubt) {
		w.fail(ranAfterCancel, w.runFacts(r), "%v began, but %v was canceled at %v", e, r.ref, r.canceledAt)
	}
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
	if r.runningSince > from || !w.idle(from, now()) || w.scenario.sets(op.To, "Limit", "LimitBy", "Concurrency", "Rate") {
		return
	}
	busy := slices.ContainsFunc(w.executions, func(e *execution) bool {
		return e.period.overlaps(from, now()) && slices.Contains(w.plan.lineage(e.op), op)
	})
	suspect := !w.unharmed(r.runningSince-pollInterval, from) && from < w.suspectsWaitUntil(from)
	if !busy && !suspect && !w.sharedLimitWasUsed(op, from) {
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
		childInDoubt := slices.ContainsFunc(r.info.Steps, func(s workflow.StepInfo) bool { return s.Kind == "child" && s.InDoubt })
		refused := r.hasRefused("step")
		o.mu.Unlock()
		if do != "" {
			if do == ops.RetryRun && (i%3 == 0 || childInDoubt || refused) {
				_ = o.settleRun(r, i%2 == 0) // it is repeated
			}
			_ = o.controlRun(r, do, i%2 == 0) // it is repeated
		}
	}
}

// remedyFor is called with mu held.
func (w *world) remedyFor(r *run) ops.RunAction {
	const settled = 20 * second
	parked := r.info.Status == workflow.Parked
	ownPanic := strings.Contains(r.info.Problem, "panic in a workflow") && !strings.Contains(r.info.Problem, childDoubt)
	if parked && !ownPanic {
		return ops.RetryRun
	}
	if w.cancellation(r) != "" { // one must be enough
		return ""
	}
	if parked {
		return ops.CancelRun
	}
	for _, step := range r.info.Steps {
		endless := (step.Kind == "signal" || step.Kind == "select") && step.State == "waiting" && step.Due.IsZero()
		if endless && r.info.Status == workflow.Waiting && now()-Duration(step.Started.Sub(firstStep)) > settled {
			w.checkSignalsArrived(r, step)
			return ops.CancelRun
		}
	}
	return ""
}

// checkSignalsArrived checks that a run does not wait for a signal which a client has already sent it.
func (w *world) checkSignalsArrived(r *run, waiting workflow.StepInfo) {
	op := w.plan.op(stepToken(waiting))
	unread := map[token]bool{}
	for _, e := range w.effects {
		sent := e.op.Do == Signal && !e.bound && e.succeeded() && e.period.to < now()-second
		if e.op.has(Transacted) { // it is a post
			sent = sent && e.period.to < now()-recovery && w.unharmed(e.period.from, now())
		}
		if sent && runToken(e.op.To) == r.token && op.takes(e.op) {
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
		if op.Do != Start && op.Do != Child {
			continue
		}
		t := w.tokenAbove(r, op)
		if above := w.runs[t]; above != nil && above.canceled {
			return "canceled by the operator"
		}
		for _, e := range w.effects {
			if e.op.Do != Cancel || runToken(e.op.To) != t || !e.succeeded() || w.undone("", e.period.from, never) {
				continue
			}
			if w.repeatsLostCancellation(e) {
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

// repeatsLostCancellation reports whether a node may have answered a cancellation from memory, because it had committed
// an earlier one, and had not noticed yet that a failover has lost that. mu must be held.
func (w *world) repeatsLostCancellation(e *effect) bool {
	return slices.ContainsFunc(w.restores, func(r *restore) bool {
		wasLost := func(first *effect) bool {
			return first.op.Do == Cancel && first.op.To == e.op.To && r.lost.overlaps(first.period.from, first.period.to)
		}
		unnoticed := r.lost.what == lossyFailoverFault && r.lost.to <= e.period.from && e.period.from-r.lost.to < recovery
		return unnoticed && slices.ContainsFunc(w.effects, wasLost)
	})
}

// tokenAbove returns the token with which an op has started a run, or one above it. An op that repeats starts several.
func (w *world) tokenAbove(r *run, op *Op) token {
	if w.plan.op(r.token) == op {
		return r.token
	}
	for _, parent := range w.runs {
		if parent != r && parent.ref == r.info.Parent {
			return w.tokenAbove(parent, op)
		}
	}
	return newToken(op.ID, 0)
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
