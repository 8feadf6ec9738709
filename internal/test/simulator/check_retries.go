// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"slices"
	"strings"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// checkRetries checks that posts, reminders, jobs and steps are retried as the manual says: after the delay that they
// ask for, and a job no more often than its options allow.
func (a *analysis) checkRetries() {
	for _, t := range a.tokens() {
		list, op := a.byToken[t], a.plan.op(t)
		if !slices.Contains([]Verb{Post, Remind, Enqueue, Activity}, op.Do) || a.mayRepeat(t) || len(a.restores) > 0 {
			continue
		}
		if a.plan.detached(op) || a.spareCopies(t) > 0 || a.scenario.shiftsClocks() {
			continue
		}
		limit, limited := a.scenario.setting(op.To, "MaxAttempts")
		failures := 0
		for i, e := range list[:len(list)-1] {
			next := list[i+1]
			if !a.onlyBuildsDiffer(e.period.from, next.period.from) || next.from != e.from {
				break
			}
			a.checkWait(e, next)
			if e.role == jobRole && e.continues() { // each round has all attempts
				failures = 0
				if a.isStored(e) && a.isSingle(t) && !e.canceled && next.period.from >= e.period.to && next.attempt != 1 {
					a.report(wrongRetry, a.factsOf(t), "%v has begun a round, but %v is attempt %d", e, next, next.attempt)
				}
			}
			if e.role != jobRole || !e.failed() || e.canceled || e.outcome == Hang {
				continue
			}
			if place.Classify(e.err).RetryAfter == 0 && !e.continues() { // a stored reply may have it
				failures++
			}
			if (e.directive == Permanent || limited && failures >= limit.N) && len(a.lettersOf(t)) == 0 {
				a.report(wrongRetry, a.factsOf(t), "%v was the last attempt, but there is %v", e, next)
			}
		}
	}
	for _, l := range a.deadLetters {
		if op := a.plan.op(l.token); op != nil && op.Do == Enqueue && a.gaveUpEarly(l.token, l.err) {
			a.report(wrongRetry, append(a.factsOf(l.token), "gave up early"), "%s is a dead letter: %s", l.token, l.err)
		}
	}
}

// checkWait checks the attempt that follows an error which counts as no failure.
func (a *analysis) checkWait(e, next *execution) {
	if !e.waits() || e.canceled || next.period.from < e.period.to {
		return
	}
	if next.attempt > e.attempt {
		a.report(wrongRetry, a.factsOf(e.token), "%v has used up an attempt with %v", e, e.err)
	}
	hurried := e.role == stepRole && a.retries > 0 // by the operator
	hurried = hurried || a.renewedAt(e) <= next.period.from && a.mayExpire(e.op, next.period.from)
	early := next.period.from-e.period.to < retryDelay-millisecond
	if e.delays() && early && !hurried && !a.answerMayBeLost(e, next) {
		a.report(wrongRetry, a.factsOf(e.token), "%v has asked for a pause of %v, but there is %v", e, retryDelay, next)
	}
}

// answerMayBeLost reports whether the sender of a post may have moved before it had the answer. A move does not wait
// for that.
func (a *analysis) answerMayBeLost(e, next *execution) bool {
	const roundTrip = 100 * millisecond
	during := func(p *period) bool { return p.overlaps(e.period.from, e.period.to+roundTrip) }
	rebalanced := next.node != e.node && next.period.from-e.period.to < roundTrip // that follows a command at any time
	return e.op.Do == Post && (rebalanced || slices.ContainsFunc(a.operations, during))
}

// retryPolicy returns the limits of a job or a step. Zero means none.
func (w *world) retryPolicy(op *Op) (attempts int, length Duration) {
	const defaultAttempts, undoAttempts = 20, 5000
	if op.has(Hasty) {
		attempts = hastyAttempts
	}
	if op.has(Brief) {
		length = briefPeriod
	}
	if attempts > 0 || length > 0 {
		return attempts, length
	}
	byCount, counted := w.scenario.setting(w.plan.workOf(op), "MaxAttempts")
	byTime, timed := w.scenario.setting(w.plan.workOf(op), "RetryFor")
	if !counted && !timed && w.plan.isUndo(op) {
		return undoAttempts, 0
	}
	if !counted && !timed {
		return defaultAttempts, 0
	}
	return byCount.N, byTime.D
}

// gaveUpEarly reports whether a job or a step that was given up with an error had retries left. mu must be held.
func (w *world) gaveUpEarly(t token, text string) bool {
	list := w.byToken[t]
	if len(list) == 0 || w.scenario.shiftsClocks() || saysExpired(text) {
		return false
	}
	attempts, length := w.retryPolicy(list[0].op)
	failures := 0
	firstFailure := never
	var waited Duration // since firstFailure
	matched := false
	for i, e := range list {
		permanent := e.directive == Permanent || e.directive == "" && place.Classify(e.err).Permanent
		if permanent || !w.onlyBuildsDiffer(list[0].period.from, e.period.to) {
			return false
		}
		if i > 0 && firstFailure != never {
			waited += waitBetween(list[i-1], e)
		}
		if e.role == jobRole && e.continues() && !e.contextEnded {
			failures = 0
			firstFailure = never
			waited = 0
		}
		if !e.waits() {
			failures++
			firstFailure = min(firstFailure, e.period.to)
		}
		if e.outcome == Hang { // it fails before it returns
			firstFailure = min(firstFailure, e.period.from)
		}
		if e.err == nil || !strings.Contains(text, e.err.Error()) {
			continue
		}
		matched = true
		if attempts > 0 && failures >= attempts || length > 0 && e.period.to-firstFailure-waited >= length-100*millisecond {
			return false
		}
	}
	return matched
}

// waitBetween returns the time between two attempts that does not count toward RetryFor.
func waitBetween(e, next *execution) Duration {
	if !e.waits() || e.contextEnded { // the result of an interrupted attempt may not be stored
		return 0
	}
	gap := max(next.period.from-e.period.to, 0)
	if e.role == stepRole && e.delays() && !e.own { // only the delay of the callee
		return min(gap, retryDelay)
	}
	return gap
}

// checkGivenUpSteps is called with mu held, after each poll.
func (w *world) checkGivenUpSteps(r *run) {
	for _, step := range r.info.Steps {
		w.checkStepDoubt(r, step)
		if step.State != "failed" && step.State != "blocked" || step.Kind != "step" && step.Kind != "call" {
			continue
		}
		t := w.plan.attemptToken(step)
		w.checkExpiry(t, step.Error, now())
		switch {
		case saysNotUnderstood(step.Error) && !saysExpired(step.Error):
			w.fail(innocentGivenUp, []string{otherBuild, "run"}, "%s of %v is %s: %s", t, r.ref, step.State, step.Error)
		case step.State == "blocked" && w.plan.op(t).needsNoOutcome() && !r.controlled && len(w.deaths) == 0 && w.unharmed(0, now()):
			w.fail(wrongRefusal, w.factsOf(t), "%s needs no outcome, and has parked %v: %s", t, r.ref, step.Error)
		case step.State == "failed" && isRefused(step) && !w.plan.op(t).needsNoOutcome() && !r.controlled && !r.info.Canceled:
			w.fail(wrongRefusal, w.factsOf(t), "%s has not parked %v: %s", t, r.ref, step.Error)
		case step.Kind == "step" && w.gaveUpEarly(t, step.Error):
			w.fail(wrongRetry, append(w.factsOf(t), "gave up early"), "%s of %v is %s: %s", t, r.ref, step.State, step.Error)
		}
	}
}

func isRefused(step workflow.StepInfo) bool { return strings.Contains(step.Error, tooOld) }
