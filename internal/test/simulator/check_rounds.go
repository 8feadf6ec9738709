// SPDX-License-Identifier: Apache-2.0

package simulator

import "slices"

// What a job, a step or the consumer sends takes effect once in each round, however often the work runs. Only a job has
// more than one round: each ends with place.Continue. checkOnce checks the tokens of a single round, and this file
// counts the others.

// mostCopies returns how often a token may take effect: once, and once more for each round that a job above it may have
// ended. A key names the same message in all rounds of a job. mu must be held.
func (w *world) mostCopies(t token) int {
	op := w.plan.op(t)
	cause := w.plan.causeOf(op)
	if cause == nil {
		return 1
	}
	_, n := t.parts()
	above := newToken(cause.ID, n/op.times())
	copies := w.mostCopies(above)
	if !w.plan.isOfWork(op) || op.keyed() || op.Do == Start { // the id of a run is a key
		return copies
	}
	for _, e := range w.byToken[above] {
		if e.continues() {
			copies++
		}
	}
	return copies
}

// spareCopies returns how often a post with a key may have been stored again. Its receiver drops the copies that follow
// a success, but until then each has its own attempts. mu must be held.
func (w *world) spareCopies(t token) int {
	op := w.plan.op(t)
	if op.Do != Post || !op.keyed() {
		return 0
	}
	return max(w.successes(op)-1, 0)
}

// checkRounds checks how often the calls, posts, jobs and signals of work have taken effect, and all that they cause.
func (a *analysis) checkRounds() {
	if len(a.restores) > 0 { // checkOnce knows what a restore repeats
		return
	}
	seen := map[token]bool{}
	for _, e := range a.effects {
		if seen[e.token] || !slices.ContainsFunc(a.plan.lineage(e.op), a.plan.isOfWork) || a.isUncounted(e.token) {
			continue
		}
		seen[e.token] = true
		facts := func() []string { return append(a.factsOf(e.token), "rounds") }
		if got, most := a.certainCopies(e), a.mostCopies(e.token); got > most {
			a.report(tookEffectTwice, facts(), "%v has happened %d times in %d rounds", e, got, most)
		}
		if got, counted := a.possibleCopies(e); counted && got < a.fewestCopies(e) {
			a.report(neverHappened, facts(), "%v has happened %d times in %d rounds", e, got, a.fewestCopies(e))
		}
	}
}

// checkNewIDs checks that place.NewID returns the same id throughout a round, and another one in the next.
func (a *analysis) checkNewIDs() {
	for _, t := range a.tokens() {
		attempts := slices.DeleteFunc(slices.Clone(a.byToken[t]), func(e *execution) bool { return e.newID == "" })
		if len(attempts) < 2 || len(a.restores) > 0 || !a.isSingle(t) {
			continue
		}
		unsure := false // a round may have ended at any time since
		for i, next := range attempts[1:] {
			e := attempts[i]
			unsure = unsure || e.continues() && !a.isStored(e)
			if !unsure && (next.newID != e.newID) != e.continues() {
				a.report(unstableID, append(a.factsOf(t), "NewID"), "%v has got %s and ended in %v, and %v has got %s",
					e, e.newID, e.err, next, next.newID)
			}
		}
	}
}

// certainCopies returns how often a token has certainly taken effect.
func (a *analysis) certainCopies(e *effect) (n int) {
	switch e.op.Do {
	case Signal:
		if a.forsaken(a.plan.op(runToken(e.op.To))) {
			return 0
		}
		return a.timesReceived(e.token)
	case Enqueue:
		for _, job := range a.byToken[e.token] {
			if job.role == jobRole && job.succeeded() && a.isStored(job) {
				n++
			}
		}
		return max(n, len(a.charges[e.token]))
	}
	return len(a.turnsOf(e.token))
}

// possibleCopies returns how often a token may have taken effect. It reports false if nothing shows that, or if
// something may have called a copy off.
func (a *analysis) possibleCopies(e *effect) (n int, counted bool) {
	op := e.op
	if op.has(Named) || op.has(IfExists) || op.has(ReadOnly) || op.has(Idempotent) || a.discarded(e.token) {
		return 0, false
	}
	if op.Do == Enqueue {
		return len(a.charges[e.token]), a.deadlineOf(op) == 0
	}
	return len(a.turnsOf(e.token)), op.Do == Call || op.Do == Post
}

// fewestCopies returns the number of rounds in which a job has certainly sent a token without a key.
func (a *analysis) fewestCopies(first *effect) (n int) {
	if !a.plan.isOfWork(first.op) || first.op.keyed() || a.mayRepeat(first.by.token) {
		return 0
	}
	sent := false
	for _, attempt := range a.byToken[first.by.token] {
		sends := func(e *effect) bool { return e.token == first.token && a.durable(e) }
		if !sent && slices.ContainsFunc(a.effectsOf[attempt], sends) {
			sent = true
			n++
		}
		if attempt.continues() && a.isStored(attempt) {
			sent = false
		}
	}
	return n
}

// isStored reports whether nothing can have kept the result of an attempt from being stored.
func (a *analysis) isStored(e *execution) bool {
	return !e.contextEnded && a.onlyBuildsDiffer(e.period.from, e.period.to+recovery)
}

// isSingle reports whether all executions of a token are attempts at one job or step.
func (a *analysis) isSingle(t token) bool {
	op, list := a.plan.op(t), a.byToken[t]
	addedAgain := a.plan.detached(op) && a.successes(op) > op.times()
	ofOtherTurn := slices.ContainsFunc(list, func(e *execution) bool { return e.from != list[0].from })
	return !addedAgain && !ofOtherTurn && !a.mayRepeat(t) && a.denied[t] == nil
}
