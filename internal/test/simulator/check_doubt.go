// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"errors"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// This file checks the section "Doubt" of docs/failures.md, for steps, calls and OnFailure.

// checkStepDoubt compares the doubt of a step that is not running with its attempts. mu must be held.
func (w *world) checkStepDoubt(r *run, step workflow.StepInfo) {
	if step.Kind != "step" || step.State == "running" || step.Error == "" || len(w.restores) > 0 {
		return
	}
	t := w.plan.attemptToken(step)
	op, attempts := w.plan.op(t), w.byToken[t]
	if r.controlled || w.forsaken(op) {
		return
	}
	if step.InDoubt && w.idle(0, now()) && len(attempts) == 0 {
		w.fail(wrongDoubt, w.factsOf(t), "%s of %v is in doubt without an attempt: %s", t, r.ref, step.Error)
	}
	// A step that can simply be repeated does not wait until its start is stored.
	stored := func(e *execution) bool { return op.Undo != nil || w.idle(e.period.from, e.period.to+recovery) }
	if step.State == "failed" && !step.InDoubt && slices.ContainsFunc(attempts, stored) {
		w.fail(wrongDoubt, w.factsOf(t), "%s of %v is not in doubt after %v: %s", t, r.ref, attempts, step.Error)
	}
}

// checkCallAnswered checks that a run has not finished while its call had reached the handler, which may have made
// calls of its own, and had no final answer.
func (a *analysis) checkCallAnswered(r *run, op *Op, t token) {
	turns := a.byToken[t]
	mayBeFinal := func(e *execution) bool { return !e.doubt && e.directive != NotNow }
	if len(turns) == 0 || op.optional() || a.restoredCluster() || slices.ContainsFunc(turns, mayBeFinal) {
		return
	}
	// A cancellation skips a call without an undo that has given up.
	onlyWaits := !slices.ContainsFunc(turns, func(e *execution) bool { return !e.waits() })
	mayHaveGivenUp := !onlyWaits || a.mayExpire(op, now()) || !a.onlyBuildsDiffer(0, now()) || op.has(Hasty)
	if op.Undo == nil && mayHaveGivenUp {
		return
	}
	a.report(booksDiffer, append(a.runFacts(r), "in doubt"), "%v has %s without an answer to %v", r.ref, r.info.Status, turns)
}

// childDoubt is in the problem of a run whose child has ended with a step in doubt.
const childDoubt = "the child has a step in doubt"

// parksForChild reports whether an error is that of a run whose child has had a failed attempt. The child may end
// long after that attempt.
func (a *analysis) parksForChild(r logRecord) bool {
	_, problem, _ := strings.Cut(r.text, "problem=")
	child := a.plan.op(token(mentionedToken.FindString(problem)))
	if child == nil || !strings.Contains(problem, childDoubt) {
		return false
	}
	return slices.ContainsFunc(a.executions, func(e *execution) bool {
		inDoubt := e.role == stepRole && e.err != nil && e.period.from < r.at
		return inDoubt && slices.Contains(a.plan.lineage(e.op), child)
	})
}

// failureReport is what the function of OnFailure has got.
type failureReport struct {
	from int // the turn that has added the job
	at   Duration
	err  error
}

// reportFailure returns the message for the sender of a job that was given up.
func (w *world) reportFailure(job Message, err error) Message {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkExpiry(job.Token, err.Error(), now())
	w.failureReports = append(w.failureReports, &failureReport{job.From.execution(), now(), err})
	return Message{Token: job.Token, Failed: true, State: len(w.failureReports) - 1}
}

// checkFailureReports checks the errors of the reports that have reached their senders.
func (a *analysis) checkFailureReports() {
	for _, turn := range a.executions {
		if turn.report == nil || !a.committed[turn] {
			continue
		}
		got, job := turn.report, token(strings.TrimSuffix(string(turn.token), failureSuffix))
		attempts := slices.DeleteFunc(slices.Clone(a.byToken[job]), func(e *execution) bool {
			return e.from != got.from || e.period.from > got.at || a.lostInFailover(e)
		})
		maybe := place.Classify(got.err).Maybe
		if !maybe && len(attempts) > 0 {
			a.report(wrongDoubt, a.factsOf(job), "OnFailure got %q without doubt, after %v", got.err, attempts)
		}
		if maybe && len(attempts) == 0 && a.idle(a.execution(got.from).period.from, got.at) {
			a.report(wrongDoubt, a.factsOf(job), "OnFailure got %q with doubt, but no attempt has begun", got.err)
		}
		declared := slices.ContainsFunc(attempts, func(e *execution) bool {
			return errors.Is(e.err, errDeclared) && e.err.Error() == got.err.Error()
		})
		if declared && !errors.Is(got.err, errDeclared) {
			a.report(wrongReply, a.factsOf(job), "OnFailure got only the text of the declared error %q", got.err)
		}
	}
}

func (a *analysis) lostInFailover(e *execution) bool {
	return slices.ContainsFunc(a.restores, func(r *restore) bool {
		return r.lost.what == lossyFailoverFault && r.lost.overlaps(e.period.from, e.period.to)
	})
}
