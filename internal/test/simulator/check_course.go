// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"slices"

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
		if op.has(Caught) && op.hasUndoFunc() && a.results[r.token.below(op, 0)].failed { // it is undone at once
			continue
		}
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
		fails := op.Do == Fail || op.Do == Crash || op.Do == Claim || len(op.Outcomes) > 0
		fails = fails || a.mayExpire(op, Duration(r.info.Finished.Sub(firstStep)))
		if fails || a.anyRunOf(op, func(r *run) bool { return r.controlled || r.deleted }) {
			return false
		}
	}
	return !slices.ContainsFunc(a.effects, func(e *effect) bool { return e.op.Do == Cancel && runToken(e.op.To) == r.token })
}
