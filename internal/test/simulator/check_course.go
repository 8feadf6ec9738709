// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"slices"
	"strings"

	"github.com/banyan-go/banyan/workflow"
)

// checkCourse checks how a finished run has got to its end.
func (a *analysis) checkCourse(r *run, start *Op) {
	finished := Duration(r.info.Finished.Sub(firstStep))
	if r.info.Status != workflow.Completed && start.Do == Start && a.healthy(r, start) && a.calm(0, finished) {
		a.report(failedWithoutFault, a.runFacts(r), "%v has %s: %s", r.ref, r.info.Status, r.info.Error)
	}
	for _, step := range r.info.Steps {
		op := a.plan.op(stepToken(step))
		waited := step.Kind == "sleep" && step.Error == "" || step.Kind != "child" && step.Error == workflow.ErrTimeout.Error()
		if length := Duration(step.Finished.Sub(step.Started)); waited && length < op.Wait-millisecond && !a.scenario.shiftsClocks() {
			a.report(ranEarly, a.runFacts(r), "%s of %v has waited %v, and not %v", step.Name, r.ref, length, op.Wait)
		}
	}
	// The steps of the function itself succeed in their order, so their undos begin in reverse.
	var later *execution
	for _, op := range start.Body {
		if op.Undo == nil || op.has(Revised) || len(a.byToken[newToken(op.Undo.ID, 0)]) == 0 {
			continue
		}
		undo := a.byToken[newToken(op.Undo.ID, 0)][0]
		if a.undone("", undo.period.from, undo.period.from) {
			continue
		}
		if _, n := r.token.parts(); later != nil && undo.id > later.id && n == 0 {
			a.report(outOfOrder, a.runFacts(r), "%v comes after %v", undo, later)
		}
		later = undo
	}
}

// healthy reports whether neither its program nor anybody else has given a run a reason to fail.
func (a *analysis) healthy(r *run, start *Op) bool {
	for op := range start.all() {
		other := a.runs[newToken(op.ID, 0)]
		fails := op.Do == Fail || op.Do == Crash || op.Do == Claim || len(op.Outcomes) > 0
		if fails || other != nil && (other.controlled || other.deleted) {
			return false
		}
	}
	return !slices.ContainsFunc(a.effects, func(e *effect) bool { return e.op.Do == Cancel && runToken(e.op.To) == r.token })
}

// checkRetries checks that posts, reminders and jobs are retried as the manual says: after the delay that they ask for,
// and a job no more often than its options allow.
func (a *analysis) checkRetries() {
	for _, t := range a.tokens() {
		list, op := a.byToken[t], a.plan.op(t)
		if !slices.Contains([]Verb{Post, Remind, Enqueue}, op.Do) || a.mayRepeat(t) || len(a.restores) > 0 {
			continue
		}
		if op.Via != ViaSelf || a.plan.detached(op) || op.has(Keyless) || a.scenario.shiftsClocks() { // it may have been added twice
			continue
		}
		limit, limited := a.scenario.setting(op.To, "MaxAttempts")
		failures := 0
		for i, e := range list[:len(list)-1] {
			next := list[i+1]
			if !a.unharmed(e.period.from, next.period.from) || next.from != e.from {
				break
			}
			// The outcome has not taken place if one of its effects has failed first.
			asked := e.outcome == RetryAfter && e.err != nil && strings.HasPrefix(e.err.Error(), errFailed.Error())
			if asked && next.period.from-e.period.to < retryDelay-millisecond && !a.answerMayBeLost(e) {
				a.report(wrongRetry, a.factsOf(t), "%v has asked for a pause of %v, but there is %v", e, retryDelay, next)
			}
			if e.role != jobRole || !e.failed() || e.canceled || e.outcome == Hang {
				continue
			}
			failures++
			gaveUp := e.outcome == Permanent && e.err != nil && strings.HasPrefix(e.err.Error(), errFailed.Error())
			if (gaveUp || limited && failures >= limit.N) && len(a.lettersOf(t)) == 0 {
				a.report(wrongRetry, a.factsOf(t), "%v was the last attempt, but there is %v", e, next)
			}
		}
	}
}

// answerMayBeLost reports whether the sender of a post may have moved before it had the answer. A move does not wait
// for that.
func (a *analysis) answerMayBeLost(e *execution) bool {
	const roundTrip = 100 * millisecond
	during := func(p *period) bool { return p.overlaps(e.period.from, e.period.to+roundTrip) }
	return e.op.Do == Post && slices.ContainsFunc(a.operations, during)
}
