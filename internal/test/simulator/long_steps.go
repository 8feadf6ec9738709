// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// This file generates and checks the steps with workflow.AsJob: those that a cancellation interrupts, and those that
// share a limit with other steps and with jobs.

// sharedOption is a Rate if its setting has a duration, and otherwise a Limit. On a workflow, it applies to the steps
// that are Counted.
const sharedOption = "Shared"

func sharedLimit(s Setting) place.JobOption {
	if s.D > 0 {
		return place.Shared("provider", place.Rate(s.N, s.D.std()))
	}
	return place.Shared("provider", place.Limit(s.N))
}

// stepOptions returns the options of a step or an undo, other than its own undo.
func (w *world) stepOptions(op *Op) []workflow.StepOption {
	var asJob []place.JobOption
	if limit, ok := w.sharedLimitOf(op); ok {
		asJob = append(asJob, sharedLimit(limit))
	}
	if op.has(Stoppable) {
		asJob = append(asJob, place.Interruptible())
	}
	return append(retryOptions(op), workflow.AsJob(asJob...))
}

// sharedLimitOf returns the limit that a job or a step counts toward.
func (w *world) sharedLimitOf(op *Op) (_ Setting, ok bool) {
	if op.Do != Enqueue && !op.has(Counted) {
		return Setting{}, false
	}
	return w.scenario.setting(w.plan.workOf(op), sharedOption)
}

// isCounted reports whether an execution has needed a permit of the shared limit.
func (w *world) isCounted(e *execution) bool {
	if e.role != jobRole && e.role != stepRole {
		return false
	}
	_, ok := w.sharedLimitOf(e.op)
	return ok
}

// isStoppable reports whether a cancellation of its run interrupts a step.
func (p *plan) isStoppable(op *Op) bool {
	return op.has(Stoppable) && !slices.ContainsFunc(p.lineage(op), func(above *Op) bool { return above.Do == Cleanup })
}

func (g *generator) addLongSteps() {
	s := g.scenario
	if g.oneIn(2) {
		return
	}
	for range pick(g, 1, 3) {
		g.addStoppedRun()
	}
	g.addSharedLimit()
	p := newPlan(s)
	for op := range s.ops() {
		if op.Do != Activity {
			continue
		}
		if g.oneIn(3) && !op.has(Counted) {
			op.Flags = append(op.Flags, Counted)
		}
		if g.oneIn(3) && !op.has(Stoppable) && !p.isUndo(op) && (op.Undo == nil || op.needsNoOutcome()) {
			op.Flags = append(op.Flags, Stoppable)
		}
	}
	coldsort.Stable(s.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
}

// addStoppedRun cancels a run during a long step, or between its attempts.
func (g *generator) addStoppedRun() {
	long := g.newOp(Activity)
	long.Flags = []Flag{Stoppable}
	long.Takes = pick(g, 4*second, 6*second)
	if g.oneIn(2) {
		long.Undo = g.newOp(Activity)
	}
	if g.oneIn(3) {
		long.Outcomes = g.waits(NotNow, Progress, Temporary)
	}
	start := g.opTo(Start, order, g.undoable(Activity, ""), long, g.newOp(Activity))
	at := g.between(0, g.span)
	g.addProgram(at, start)
	g.addProgram(at+g.between(0, 5*second), g.opTo(Cancel, fmt.Sprint(order, "/", start.ID)))
}

// addSharedLimit adds the limit, and a burst of runs that wait for it. Some are canceled meanwhile.
func (g *generator) addSharedLimit() {
	s := g.scenario
	limit := pick(g, Setting{N: 1}, Setting{N: 3}, Setting{N: 3, D: second}, Setting{N: 10, D: second})
	limit.Option = sharedOption
	users := []string{order, parcel}
	if g.oneIn(2) {
		users = append(users, mail)
		s.Settings = slices.DeleteFunc(s.Settings, func(own Setting) bool {
			return own.On == mail && (own.Option == "Limit" || own.Option == "Rate" || own.Option == "LimitBy" && own.N > 0)
		})
	}
	for _, limit.On = range users {
		s.Settings = append(s.Settings, limit)
	}
	if !s.sets(order, "Concurrency") && g.oneIn(2) { // so that steps have to wait outside their jobs
		s.Settings = append(s.Settings, Setting{On: order, Option: "Concurrency", N: 2})
	}
	at := g.between(0, g.span)
	for range pick(g, 0, 6, 12) {
		counted := g.newOp(Activity)
		counted.Flags = []Flag{Counted}
		counted.Takes = pick(g, 0, 500*millisecond)
		start := g.opTo(Start, order, counted)
		g.addProgram(at, start)
		if g.oneIn(4) {
			g.addProgram(at+g.between(0, 3*second), g.opTo(Cancel, fmt.Sprint(order, "/", start.ID)))
		}
	}
}

// checkSharedLimit is called when an attempt begins, with mu held.
func (w *world) checkSharedLimit(e *execution) {
	limit, ok := w.sharedLimitOf(e.op)
	if !ok || limit.D > 0 {
		return
	}
	running, oldest := 0, now()
	for _, other := range w.executions {
		if w.isCounted(other) && other.takesSlot() {
			running++
			oldest = min(oldest, other.period.from)
		}
	}
	if running > limit.N && !w.maybeCutOff(oldest) {
		w.fail(limitExceeded, append(slices.Clone(w.deletedBuiltins), sharedOption), "%v is one of %d, with %v", e, running, limit)
	}
}

// sharedLimitWasUsed reports whether a run may have waited for the shared limit since a time. mu must be held.
func (w *world) sharedLimitWasUsed(start *Op, since Duration) bool {
	return w.scenario.sets(start.To, sharedOption) && slices.ContainsFunc(w.executions, func(e *execution) bool {
		return w.isCounted(e) && e.period.overlaps(since, now())
	})
}

// checkInterrupts checks that a cancellation ends a stoppable step within a second, and interrupts no other.
func (a *analysis) checkInterrupts() {
	for _, e := range a.executions {
		if e.role != stepRole || a.restoredCluster() {
			continue
		}
		r := a.runs[a.plan.runOfToken(e.token)]
		if r == nil || r.deleted || r.canceledAt == never || !a.unharmed(0, min(e.period.to, now())) {
			continue
		}
		obeys := e.outcome != Hang && e.outcome != Death
		if a.plan.isStoppable(e.op) && obeys && e.period.to > r.canceledAt+second {
			a.report(ranAfterCancel, append(a.runFacts(r), string(Stoppable)), "%v ran until %v, but %v was canceled at %v",
				e, e.period.to, r.ref, r.canceledAt)
		}
		if !a.plan.isStoppable(e.op) && e.canceled && a.idle(0, e.period.to) {
			a.report(failedWithoutFault, a.runFacts(r), "%v was interrupted, and is not stoppable", e)
		}
	}
}
