// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"maps"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/workflow"
)

// checkUndoneID checks the arguments of the Undo of a Step. mu must be held.
func (w *world) checkUndoneID(step, input token, id string) {
	otherID := len(w.charges[step]) > 0 && w.chargedKeys[id] != step
	if input != step || otherID && !w.forsaken(w.plan.op(step)) && len(w.restores) == 0 {
		w.fail(wrongReply, w.factsOf(step), "the undo of %s got the input %s and the id %s, want one of %v", step, input, id, w.charges[step])
	}
}

// checkInvented is called when a step has returned neither a result nor an error. mu must be held.
func (w *world) checkInvented(t token) {
	op := w.plan.op(t)
	function := slices.Collect(w.plan.op(w.plan.runOf(op)).all())
	codeChanges := slices.ContainsFunc(function, (*Op).optional) && (w.scenario.does(deployCommand) || w.fixed)
	if !op.optional() && !codeChanges {
		w.fail(wrongReply, []string{"invented value"}, "%s has returned a zero value, although its function has not changed", t)
	}
}

// checkTimeouts checks that no wait of a finished run has timed out while a committed signal was meant for it.
func (a *analysis) checkTimeouts(r *run) {
	if a.scenario.shiftsClocks() || r.overruled || a.hasDeadSignal() {
		return
	}
	for _, step := range r.info.Steps {
		if step.Kind != "signal" && step.Kind != "select" || step.Error != workflow.ErrTimeout.Error() {
			continue
		}
		await := a.plan.op(stepToken(step))
		due := Duration(step.Started.Sub(firstStep)) + await.Wait
		sent := map[token]bool{}
		for _, e := range a.effects {
			if e.op.Do == Signal && runToken(e.op.To) == r.token && await.takes(e.op) && a.durable(e) && e.committedBy() < due {
				sent[e.token] = true
			}
		}
		// A function that has stopped may not have seen what its other waits have received.
		taken := await.times() - 1
		for other := range a.plan.op(r.token).all() {
			if other != await && (other.Do == Await || other.Do == Select) {
				taken += other.times()
			}
		}
		if len(sent) > taken {
			a.report(commitLost, []string{string(Signal), "timeout"}, "%q of %v was due at %v, and has timed out despite %v",
				step.Name, r.ref, due, slices.Sorted(maps.Keys(sent)))
		}
	}
}

func (o *Op) takes(signal *Op) bool {
	return signalOf(signal) == signalOf(o) || o.Do == Select && signalOf(signal) == signalNumber(o.Value+1)
}

// committedBy returns when an effect was first known to be durable.
func (e *effect) committedBy() Duration {
	if e.bound {
		return e.by.confirmed
	}
	if e.err != nil {
		return never
	}
	return e.period.to
}

// checkChildren checks that the doubt of a child shows in its parent.
func (a *analysis) checkChildren(r *run) {
	for _, step := range r.info.Steps {
		t := stepToken(step)
		child := a.runs[t]
		if step.Kind != "child" || step.State != "failed" || step.InDoubt || child == nil || a.denied[t] != nil {
			continue
		}
		hidden := func(s workflow.StepInfo) bool {
			return s.InDoubt && s.State == "failed" && s.Kind != "call" && a.plan.op(stepToken(s)).Undo == nil
		}
		awaited := !step.Finished.Before(child.info.Finished) && !step.Finished.Equal(r.info.Finished)
		if child.ref == step.Child && awaited && slices.ContainsFunc(child.info.Steps, hidden) {
			a.report(notUndone, a.runFacts(r), "%v does not know of the doubt in its child %v", r.ref, child.ref)
		}
	}
}

// checkErased checks that a finished child does not outlive its parent. No run expires during a scenario.
func (a *analysis) checkErased(child *run) {
	for _, parent := range a.runs {
		if parent.ref == child.info.Parent && parent.deleted && parent.info.Status == "" && child.info.Status.Finished() {
			a.report(workRemains, []string{"run deleted"}, "%v remains after the deletion of %v", child.ref, parent.ref)
		}
	}
}

// checkEntryIDs checks that a sink which ignores known ids gets each entry once, also after a restore.
func (a *analysis) checkEntryIDs() {
	byID := map[string]entry{}
	byToken := map[token]entry{}
	for _, got := range a.consumed {
		op := a.plan.op(got.token)
		if len(a.restores) > 0 && !a.plan.hasFixedPosition(op) {
			continue
		}
		if other, known := byID[got.id]; known && other.token != got.token {
			a.report(unstableID, a.factsOf(got.token), "%+v and %+v have one id", other, got)
		}
		if other, known := byToken[got.token]; known && other.id != got.id && !a.mayRepeat(got.token) {
			a.report(unstableID, a.factsOf(got.token), "%+v was added again as %+v", other, got)
		}
		byID[got.id] = got
		byToken[got.token] = got
	}
}

// hasFixedPosition is false below a repeating reminder, whose rounds are other occurrences after a restore, and below a
// cast or a timer, which has no id.
func (p *plan) hasFixedPosition(op *Op) bool {
	return !slices.ContainsFunc(p.lineage(op), func(above *Op) bool {
		return above.repeats() || above.Do == Cast || above.Do == Timer
	})
}

// signalJam returns for how long a run that has too many unread signals may put off a timeout. mu must be held.
func (w *world) signalJam(r *run) Duration {
	for op := range w.scenario.ops() {
		if op.Do == Signal && runToken(op.To) == r.token && (op.Times > 10 || op.has(Large)) && r.info.Status == workflow.Waiting {
			return 12 * minute
		}
	}
	return 0
}

// hasDeadSignal reports whether the post of a signal was given up, which only crashes can cause.
func (a *analysis) hasDeadSignal() bool {
	for _, l := range a.deadLetters {
		if strings.Contains(l.name, runsKind+"_signal") && strings.Contains(l.err, "its node died") {
			return true
		}
	}
	return false
}
