// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"errors"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/place"
)

// This file checks the section "Waiting" of docs/failures.md: a job or a step that waits does not add its posts, jobs
// and signals again, and one that cannot skip them does not wait.

// countedWait is in the error of an attempt that was to wait, and counts as a failure.
const countedWait = "this counts as a failure"

// diverged is in the error for work that differs from what an earlier attempt has added, if no attempt is left.
const diverged = "an earlier attempt has added other work of this type"

// noteAddition records whether an effect may keep its attempt from waiting. mu must be held.
func (w *world) noteAddition(e *effect) {
	by := e.by
	if by == nil || by.role != jobRole && by.role != stepRole {
		return
	}
	if e.op.has(Transacted) && !e.op.has(RolledBack) {
		by.mayNotWait = true
		by.transacted = by.transacted || e.err == nil && e.op.has(Keyless)
	}
	if e.op.Do == Post && slices.ContainsFunc(w.byToken[by.token], by.postsDiffer) {
		by.mayNotWait = true
	}
}

// postsDiffer reports whether two attempts have run on builds whose messages have different fields.
func (e *execution) postsDiffer(other *execution) bool {
	return (e.node.build.Shape == Original) != (other.node.build.Shape == Original)
}

// hasDiverged reports whether a post was refused because another build has added it in another form.
func (e *effect) hasDiverged() bool {
	return e.by != nil && e.by.mayNotWait && strings.Contains(e.err.Error(), diverged)
}

// countsItsWait reports whether an error is that of an attempt which was rightly not allowed to wait. mu must be held.
func (w *world) countsItsWait(t token, text string) bool {
	return slices.ContainsFunc(w.byToken[t], func(e *execution) bool {
		// The text of a step is that of its own error.
		return e.mayNotWait && (e.role == stepRole || strings.Contains(text, countedWait))
	})
}

// checkAdded checks how often the work has happened that jobs and steps add without a key.
func (a *analysis) checkAdded() {
	seen := map[token]bool{}
	for _, e := range a.effects {
		if !e.op.has(Keyless) || seen[e.token] || len(a.restores) > 0 {
			continue
		}
		seen[e.token] = true
		if got, most := a.copiesOf(e), a.mostCopies(e); got > most {
			a.report(tookEffectTwice, append(a.factsOf(e.token), "added again"),
				"%v has happened %d times, want at most %d; the attempts: %v", e, got, most, a.byToken[e.by.token])
		}
	}
}

// copiesOf returns how often a token has certainly been added.
func (a *analysis) copiesOf(e *effect) (n int) {
	switch e.op.Do {
	case Post:
		return len(a.turnsOf(e.token))
	case Signal:
		if a.forsaken(a.plan.op(runToken(e.op.To))) {
			return 0
		}
		return a.timesReceived(e.token)
	}
	for _, job := range a.byToken[e.token] {
		if job.succeeded() && !job.contextEnded && a.onlyBuildsDiffer(job.period.from, job.period.to+recovery) {
			n++
		}
	}
	return n
}

// mostCopies returns how often the attempts at a job or a step may have added a token.
func (a *analysis) mostCopies(first *effect) (n int) {
	single := a.isSingle(first.by.token)
	var remembered *execution // the attempt that has added it and waited
	for _, attempt := range a.byToken[first.by.token] {
		i := slices.IndexFunc(a.effectsOf[attempt], func(e *effect) bool { return e.token == first.token })
		if i >= 0 {
			e := a.effectsOf[attempt][i]
			switch {
			case e.op.has(Transacted):
				if a.final.commits[e.id] || e.period.to >= a.final.began {
					n++
				}
			case remembered == nil || e.op.Do == Post && attempt.postsDiffer(remembered):
				n++
				if single && e.succeeded() && a.storesItsWait(attempt) {
					remembered = attempt
				}
			}
		}
		if attempt.continues() || attempt.err != nil && strings.Contains(attempt.err.Error(), diverged) {
			remembered = nil
		}
	}
	return n
}

// isSingle reports whether all executions of a token are attempts at one job or step.
func (a *analysis) isSingle(t token) bool {
	op, list := a.plan.op(t), a.byToken[t]
	addedAgain := (op.has(Keyless) || a.plan.detached(op)) && a.successes(op) > op.times()
	ofOtherTurn := slices.ContainsFunc(list, func(e *execution) bool { return e.from != list[0].from })
	return !addedAgain && !ofOtherTurn && !a.mayRepeat(t) && a.denied[t] == nil
}

// storesItsWait reports whether an attempt has ended in a wait, and nothing can have kept that from being stored.
func (a *analysis) storesItsWait(e *execution) bool {
	return e.waits() && !e.continues() && !e.contextEnded && a.onlyBuildsDiffer(e.period.from, e.period.to+recovery)
}

// checkCountedWait checks that an attempt whose transaction has added work has used up an attempt.
func (a *analysis) checkCountedWait(e, next *execution) {
	if !e.transacted || !a.storesItsWait(e) || errors.Is(e.err, place.ErrOutboxFull) || !a.isSingle(e.token) {
		return
	}
	if next.attempt <= e.attempt && len(a.lettersOf(e.token)) == 0 && !a.wasRetried(e) {
		a.report(wrongRetry, append(a.factsOf(e.token), string(Transacted)), "%v has waited after a transaction", e)
	}
}

// wasRetried reports whether a step may have parked its run, and got new attempts. mu must be held.
func (w *world) wasRetried(e *execution) bool {
	if e.role != stepRole {
		return false
	}
	attempts, length := w.retryPolicy(e.op)
	return w.retries > 0 || length > 0 || e.attempt >= attempts
}
