// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"slices"
	"strings"
)

// This file checks place.Deadline and workflow.Deadline. Liveness checks that the work ends.

const (
	deadlineOption = "Deadline"
	// stepDeadline is that of the flag Expiring. It allows three attempts that ask for retryDelay.
	stepDeadline = 7 * second
	// expiredText is in the error of work that has reached its deadline.
	expiredText = "the deadline has passed"
)

func saysExpired(text string) bool { return strings.Contains(text, expiredText) }

func (p *plan) isUndo(op *Op) bool { return p.parents[op.ID] != nil && p.parents[op.ID].Undo == op }

// isStep reports whether a workflow function attempts an op: a step, a call or an undo.
func (p *plan) isStep(op *Op) bool {
	cause := p.causeOf(op)
	inFunction := cause != nil && slices.Contains([]Verb{Start, Child, Branch, Continue, Cleanup}, cause.Do)
	return op.Do == Activity || op.Do == Call && (inFunction || p.isUndo(op))
}

// deadlineOf returns the deadline of a job or a step, or 0.
func (w *world) deadlineOf(op *Op) Duration {
	if op.has(Expiring) {
		return stepDeadline
	}
	if op.Do != Enqueue && (!w.plan.isStep(op) || w.plan.isUndo(op)) {
		return 0
	}
	setting, _ := w.scenario.setting(w.plan.workOf(op), deadlineOption)
	return setting.D
}

// noteDue is called before a job is added, or a function reaches a step. mu must be held.
func (w *world) noteDue(op *Op) {
	if _, known := w.firstDue[op]; op != nil && !known {
		w.firstDue[op] = now() + op.Wait
	}
}

// mayExpire reports whether an op has a deadline that can have passed by a time. mu must be held.
func (w *world) mayExpire(op *Op, by Duration) bool {
	due, known := w.firstDue[op]
	deadline := w.deadlineOf(op)
	return known && deadline > 0 && (by >= due+deadline-millisecond || w.scenario.shiftsClocks())
}

// cutByDeadline reports whether the deadline of the work that causes an op can explain its error now. A callee refuses
// a call that it cannot answer in time, so that includes the moments before. mu must be held.
func (w *world) cutByDeadline(op *Op) bool {
	for ; op != nil; op = w.plan.causeOf(op) {
		if w.mayExpire(op, now()+stall) {
			return true
		}
		if cause := w.plan.causeOf(op); cause != nil && cause.Do != Call && cause.Do != Enqueue && cause.Do != Activity {
			return false
		}
	}
	return false
}

// checkExpiry checks that work which was given up with an error has not expired early. mu must be held.
func (w *world) checkExpiry(t token, text string, at Duration) {
	if op := w.plan.op(t); op != nil && saysExpired(text) && !w.mayExpire(op, at) {
		w.fail(wrongRetry, append(w.factsOf(t), "expired early"), "%s at %v: %s", t, at, text)
	}
}

// checkDeadlines checks that no attempt begins after its deadline, and that the context of each ends by then.
func (a *analysis) checkDeadlines() {
	if a.scenario.shiftsClocks() || a.restoredCluster() {
		return
	}
	for _, t := range a.tokens() {
		list := a.byToken[t]
		deadline := a.deadlineOf(list[0].op)
		if deadline == 0 || list[0].role == turnRole || !a.isSingle(t) {
			continue
		}
		last := a.dueBy(list[0]) + deadline + millisecond
		renewed := a.renewedAt(list[0])
		for _, e := range list {
			paused := slices.ContainsFunc(a.faults, func(p *period) bool {
				return p.what == pauseFault && p.overlaps(last, e.period.from)
			})
			if e.period.from < renewed && (e.period.from > last && !paused || e.deadline > last) {
				a.report(wrongRetry, append(a.factsOf(t), deadlineOption), "%v may run until %v, and its deadline is %v",
					e, e.deadline, last)
			}
		}
	}
}

// dueBy returns the latest time from which the deadline of a job or a step can count, given its first attempt.
func (a *analysis) dueBy(first *execution) Duration {
	due := first.period.from
	for _, e := range a.effectsByOp[first.op] {
		// The desk of a job type may get the job of a transaction much later.
		added := e.bound && e.by.id == first.from || !e.bound && !e.op.has(Transacted)
		if e.token == first.token && e.succeeded() && added {
			due = min(due, e.period.to+e.op.Wait)
		}
	}
	if first.role != stepRole {
		return due
	}
	if r := a.runs[a.plan.runOfToken(first.token)]; r != nil {
		for _, step := range r.info.Steps {
			if step.Kind == "step" && a.plan.attemptToken(step) == first.token {
				due = min(due, Duration(step.Started.Sub(firstStep)))
			}
		}
	}
	return due
}

// renewedAt returns when an operator may first have given a job or a step a new deadline, or never.
func (a *analysis) renewedAt(e *execution) Duration {
	at := never
	for _, l := range a.lettersOf(e.token) {
		at = min(at, l.listed)
	}
	if e.role != stepRole {
		return at
	}
	if r := a.runs[a.plan.runOfToken(e.token)]; r != nil {
		at = r.retriedAt
	}
	return at
}
