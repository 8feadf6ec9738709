// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/workflow"
)

// checkRuns checks that every run has ended, and that the provider's books agree with its status.
func (a *analysis) checkRuns() {
	started := map[token]bool{}
	for _, e := range a.effects {
		if e.op.Do == Start && a.durable(e) {
			started[e.token] = true
		}
	}
	for _, t := range slices.Sorted(maps.Keys(a.runs)) {
		r, op := a.runs[t], a.plan.op(t)
		switch {
		case a.forsaken(op):
			a.checkErased(r)
		case r.info.Status == "" && started[t]:
			a.report(neverHappened, a.runFacts(r), "%v was started, and is not found", r.ref)
		case r.info.Status == "":
		case !r.info.Status.Finished():
			a.report(runStuck, a.runFacts(r), "%v is %s: %s%s", r.ref, r.info.Status, r.info.Problem, openSteps(r.info))
		case !r.abandoned:
			a.checkBooks(r, op.Body, false)
			a.checkCourse(r, op)
			a.checkTimeouts(r)
			a.checkChildren(r)
		}
	}
	signals := map[token]token{}
	for _, await := range slices.Sorted(maps.Keys(a.received)) {
		signal := a.received[await]
		if other, twice := signals[signal]; twice && len(a.restores) == 0 && !a.mayRepeat(signal) && !a.mayRepeat(await) {
			a.report(tookEffectTwice, a.factsOf(signal), "%s and %s have both received %s", other, await, signal)
		}
		signals[signal] = await
	}
}

func openSteps(info workflow.Info) string {
	var w words
	for _, step := range info.Steps {
		w.addIf(step.Finished.IsZero(), " %s is %s", step.Name, step.State)
	}
	return strings.Join(w, ";")
}

// checkBooks checks the steps of a function or a branch. continued means that the function has ended in Continue.
func (a *analysis) checkBooks(r *run, ops []*Op, continued bool) {
	if i := slices.IndexFunc(ops, func(op *Op) bool { return op.Do == Continue }); i >= 0 {
		calls := a.continued[r.token.below(ops[i], 0)]
		continued = slices.ContainsFunc(calls, func(at Duration) bool { return !a.undone("", at, at) })
		if !continued && len(calls) > 0 { // a restore may have undone it, so the stored steps decide
			continued = !slices.ContainsFunc(r.info.Steps, func(s workflow.StepInfo) bool {
				return !slices.Contains(a.plan.lineage(a.plan.op(stepToken(s))), ops[i])
			})
			if len(r.info.Steps) == 0 {
				return
			}
		}
	}
	for _, op := range ops {
		switch op.Do {
		case Continue:
			a.checkBooks(r, op.Body, false)
		case Cleanup:
			a.checkCleanup(r, op)
			a.checkBooks(r, op.Body, continued)
		case Parallel, Branch:
			a.checkBooks(r, op.Body, continued)
		case Activity, Call, Child:
			for i := range op.times() {
				t := r.token.below(op, i)
				caught := op.has(Caught) && a.results[t].failed
				completed := continued || r.info.Status == workflow.Completed
				a.checkStep(r, op, t, completed && !caught)
				if caught {
					a.checkUndoneFirst(r, op, t)
					a.checkBooks(r, op.Else, continued)
				}
			}
		}
	}
}

// checkUndoneFirst checks that a function has not continued after the error of a step until that was undone.
func (a *analysis) checkUndoneFirst(r *run, op *Op, t token) {
	if !op.hasUndoFunc() || op.times() > 1 || len(a.byToken[t]) == 0 || r.controlled || len(a.restores) > 0 {
		return
	}
	_, n := t.parts()
	undos := a.byToken[newToken(op.Undo.ID, n)]
	for _, next := range op.Else {
		for _, e := range a.byToken[r.token.below(next, 0)] {
			undoneBefore := func(undo *execution) bool { return undo.succeeded() && undo.period.to <= e.period.from }
			if !slices.ContainsFunc(undos, undoneBefore) {
				a.report(notUndone, a.runFacts(r), "%v began before the failed %s was undone: %v", e, t, undos)
			}
		}
	}
}

// checkCleanup checks that a function has begun its cleanup, however it has ended.
func (a *analysis) checkCleanup(r *run, op *Op) {
	function := a.plan.parents[op.ID]
	for below := range function.all() {
		if below.Do == Crash || slices.Contains(below.Outcomes, Death) {
			return
		}
	}
	if len(a.continued[r.token.below(function, 0)]) == 0 || len(op.Body) == 0 || op.Body[0].Do != Activity {
		return
	}
	t := r.token.below(op.Body[0], 0)
	expired := a.mayExpire(op.Body[0], a.results[t].at)
	if len(a.byToken[t]) == 0 && a.unharmed(0, now()) && !expired {
		a.report(booksDiffer, a.runFacts(r), "%v has %s without its cleanup %s", r.ref, r.info.Status, t)
	}
}

// deniedTooEarly reports whether the operator has settled a step as not done while another attempt took effect.
func (a *analysis) deniedTooEarly(t token) bool {
	denial := a.denied[t]
	return denial != nil && slices.ContainsFunc(a.charges[t], func(c providerCharge) bool { return denial.overlaps(c.at, c.at) })
}

func (a *analysis) checkStep(r *run, op *Op, t token, completed bool) {
	facts := func() []string { return append(a.runFacts(r), a.factsOf(t)...) }
	if completed && !op.optional() && !a.mayHaveEffect(t) {
		a.report(booksDiffer, facts(), "%v has completed without %s", r.ref, t)
	}
	if op.Do == Call {
		a.checkCallAnswered(r, op, t)
	}
	if op.Undo == nil {
		return
	}
	_, n := t.parts()
	undo := newToken(op.Undo.ID, n)
	if completed && a.hasEffect(undo) {
		a.report(booksDiffer, facts(), "%v has completed, and %s was undone", r.ref, t)
	}
	if !completed && a.hasEffect(t) && !a.mayHaveEffect(undo) && !a.deniedTooEarly(t) {
		facts := facts()
		if !a.happened(t) {
			facts = append(facts, "in doubt")
		}
		a.report(notUndone, facts, "%v has %s, and %s has taken effect: %v", r.ref, r.info.Status, t, a.byToken[t])
	}
}

// hasEffect reports whether a step has charged the provider, a call has committed, or a child has completed. A restored
// run knows nothing of the charges since its backup, and may take another path.
func (a *analysis) hasEffect(t token) bool {
	charged := slices.ContainsFunc(a.byToken[t], func(e *execution) bool {
		return e.charged && !a.undone("", e.period.from, e.period.from)
	})
	child := a.runs[t]
	return charged || len(a.turnsOf(t)) > 0 || child != nil && child.info.Status == workflow.Completed
}

func (a *analysis) mayHaveEffect(t token) bool {
	return len(a.charges[t]) > 0 || a.hasEffect(t) || a.happened(t) || a.forsaken(a.plan.op(t))
}

// announcement is how long a pause may take to reach all nodes.
const announcement = 6 * second

// checkNotPaused checks that no job, post, reminder or batch begins while all work is paused. mu must be held.
func (w *world) checkNotPaused(e *execution) {
	background := e.role == jobRole || slices.Contains([]Verb{Post, Remind, Answer}, e.op.Do)
	mayBeResumed := w.pauseCommands("") > 0
	if w.restoredPaused && (background || e.role != turnRole) && e.node.state != nodeGone && !mayBeResumed {
		w.fail(limitExceeded, []string{"pause", "restore"}, "%v began in a cluster that was restored with its work paused", e)
	}
	for _, p := range w.pauses {
		// Work that was under way may wait behind a slow turn, or be postponed.
		waited := !w.calm(p.from, now()) || slices.Contains(e.op.Outcomes, Postpone)
		if p.what == "" && background && now() > p.from+announcement && now() < p.to && w.pausedOnce("") && !waited {
			w.fail(limitExceeded, []string{"pause"}, "%v began during a pause %v", e, p)
		}
	}
}

// checkLimits checks the limits of a job type when an attempt begins. mu must be held.
func (w *world) checkLimits(e *execution) {
	name := w.plan.workOf(e.op)
	if e.attempt < 1 {
		w.fail(stateDiffers, nil, "%v is attempt %d", e, e.attempt)
	}
	for _, p := range w.pauses {
		if p.what == name && now() > p.from+announcement && now() < p.to && w.pausedOnce(name) && w.unharmed(p.from, now()) {
			w.fail(limitExceeded, []string{"pause"}, "%v began during a pause %v", e, p)
		}
	}
	w.checkSharedLimit(e)
	if !w.scenario.sets(name, "Concurrency", "Limit", "LimitBy") {
		return
	}
	running := map[string]int{}
	oldest := now()
	for _, other := range w.executions {
		if !w.plan.attempts(other, name) || !other.takesSlot() {
			continue
		}
		oldest = min(oldest, other.period.from)
		running["Limit"]++
		if other.node == e.node {
			running["Concurrency"]++
		}
		if w.plan.tenantOf(other) == w.plan.tenantOf(e) {
			running["LimitBy"]++
		}
	}
	for option, n := range running {
		limit, _ := w.scenario.setting(name, option)
		if limit.N > 0 && n > limit.N && (option == "Concurrency" || !w.maybeCutOff(oldest)) {
			w.fail(limitExceeded, append(slices.Clone(w.deletedBuiltins), option), "%v is one of %d, with %v", e, n, limit)
		}
	}
}

// takesSlot reports whether an attempt counts toward limits now. A node that stops does not wait for one that hangs.
func (e *execution) takesSlot() bool {
	return e.period.to == never && e.node.state != nodeGone && (e.outcome != Hang || e.node.state != nodeStopping)
}

// pausedOnce is false if another command may have resumed a job type.
func (w *world) pausedOnce(name string) bool { return w.pauseCommands(name) == 1 }

func (w *world) pauseCommands(name string) (n int) {
	for a := range w.scenario.actions() {
		if a.Do == pauseCommand && a.On == name {
			n++
		}
	}
	return n
}

// maybeCutOff reports whether a node that is still running may have lost its lease since a time. Its jobs no longer
// count then. The kill of a single node does not cause that.
func (w *world) maybeCutOff(since Duration) bool {
	faults := 0
	for _, p := range w.faults {
		if !p.overlaps(since-recovery, now()) {
			continue
		}
		faults++
		if p.what != killFault {
			return true
		}
	}
	takesNodeDown := func(p *period) bool { return p.what != "move" && p.overlaps(since-recovery, now()) }
	return faults > 1 || faults > 0 && slices.ContainsFunc(w.operations, takesNodeDown)
}

func (a *analysis) checkRates() {
	for _, rate := range a.scenario.Settings {
		switch {
		case rate.Option == "Rate":
			a.checkRate(rate, func(e *execution) bool { return a.plan.attempts(e, rate.On) })
		case rate.Option == sharedOption && rate.D > 0:
			a.checkRate(rate, a.isCounted)
		}
	}
}

func (a *analysis) checkRate(rate Setting, counts func(*execution) bool) {
	starts := slices.DeleteFunc(slices.Clone(a.executions), func(e *execution) bool { return !counts(e) })
	for i := rate.N; i < len(starts); i++ {
		// A permit travels to its job, so starts may be closer together than their grants.
		const jitter = 100 * millisecond
		first, last := starts[i-rate.N].period.from, starts[i].period.from
		if last-first < rate.D-jitter && a.unharmed(first, last) {
			a.report(limitExceeded, append(slices.Clone(a.deletedBuiltins), rate.Option), "%d jobs began from %v to %v, with %v",
				rate.N+1, first, last, rate)
			return
		}
	}
}

// defaultGrace is that of place.Grace.
const defaultGrace = 5 * second

// checkRepeats checks that a job or a step runs again only after a failure or a fault, or if it outlasts its grace.
func (a *analysis) checkRepeats() {
	for _, t := range a.tokens() {
		list := a.byToken[t]
		for i := 1; i < len(list); i++ {
			first, again := list[i-1], list[i]
			if first.role != jobRole && first.role != stepRole || first.outcome != Success || first.from != again.from {
				continue
			}
			if !a.unharmed(first.period.from, again.period.from) || a.mayRepeat(t) || len(a.restores) > 0 {
				continue
			}
			grace := defaultGrace
			if s, ok := a.scenario.setting(a.plan.workOf(first.op), "Grace"); ok {
				grace = s.D
			}
			cutShort := first.canceled && first.period.to-first.period.from < grace
			if first.succeeded() && first.period.to-first.period.from < grace || cutShort {
				facts := a.factsOf(t)
				if cutShort {
					facts = append(facts, "cut short")
				}
				a.report(repeatedWithoutFault, facts, "%v ended at %v with %v, and there is %v", first, first.period.to, first.err, again)
			}
		}
	}
}

// checkDeadLetters checks that only work which has failed, or whose nodes have died, is given up.
func (a *analysis) checkDeadLetters() {
	// Twenty attempts take about ten minutes.
	const retries = 15 * minute
	if a.scenario.shiftsClocks() { // the time of a failure is then not comparable with those of the faults
		return
	}
	for _, id := range slices.Sorted(maps.Keys(a.deadLetters)) {
		l := a.deadLetters[id]
		guilty := ownFailure(l.err) || slices.ContainsFunc(a.byToken[l.token], (*execution).failed) || a.isStaleReference(l.err)
		if !guilty && !a.metStoppedTree(l.err, l.failed) && a.onlyPoison(l.failed-retries, l.failed) {
			a.report(innocentGivenUp, errorFacts(l.name, l.err), "%s %s at %v: %s", l.name, l.token, l.failed, l.err)
		}
	}
}

// onlyPoison reports whether the only faults in a span of time, if any, are the deaths that one piece of work has
// caused, which the scheduler must tell from the others.
func (a *analysis) onlyPoison(from, to Duration) bool {
	culprits := map[string]bool{}
	for _, p := range a.faults {
		if !p.overlaps(from, to) || p.what == incompleteBuild { // work waits for another build
			continue
		}
		culprit, death := strings.CutPrefix(p.what, deathOf(""))
		if !death || !slices.Contains([]Verb{Post, Remind, Enqueue, Append}, a.plan.op(token(culprit)).Do) {
			return false
		}
		culprits[culprit] = true
	}
	return len(culprits) <= 1
}

// metStoppedTree reports whether an error is that of a call to a child that an operator had stopped at the time.
func (a *analysis) metStoppedTree(text string, at Duration) bool {
	stopped := func(p *period) bool { return p.what == stopTreeCommand && p.overlaps(at-second, at) }
	return strings.Contains(text, "it was stopped manually") && slices.ContainsFunc(a.noises, stopped)
}

// isStaleReference reports whether an error is that of a call to one activation, which had stopped.
func (a *analysis) isStaleReference(text string) bool {
	return slices.ContainsFunc(a.effects, func(e *effect) bool {
		stale := e.op.resolves() && errors.Is(e.err, banyan.ErrNotDelivered)
		return stale && strings.Contains(text, fmt.Sprintf("call %s:", e.token))
	})
}
