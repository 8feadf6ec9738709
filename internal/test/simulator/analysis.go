// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"errors"
	"maps"
	"slices"

	"github.com/banyan-go/banyan"
)

// analysis applies the oracles to a history and the final snapshot. The mu of the world is held throughout.
//
// It first derives which turns have committed. The chain that leads to the final state of a process has. The turns of
// a volatile process have committed if anything was seen of them, unless a restore may have undone them. Such a turn
// is only possible: it owes nothing, and it is not a duplicate.
type analysis struct {
	*world
	final *snapshot
	found []Violation

	committed map[*execution]bool
	// chains has the committed turns of each process, in order.
	chains map[string][]*execution
	// current has the turns that lead to a final state.
	current map[*execution]bool
	// committedBy is the time of the first evidence for a turn or any later one of its chain.
	committedBy map[*execution]Duration
	effectsOf   map[*execution][]*effect
	effectsByOp map[*Op][]*effect
}

func newAnalysis(w *world, final *snapshot) *analysis {
	a := &analysis{
		world:       w,
		final:       final,
		committed:   map[*execution]bool{},
		chains:      map[string][]*execution{},
		current:     map[*execution]bool{},
		committedBy: map[*execution]Duration{},
		effectsOf:   map[*execution][]*effect{},
		effectsByOp: map[*Op][]*effect{},
	}
	for _, e := range w.effects {
		a.effectsOf[e.by] = append(a.effectsOf[e.by], e)
		a.effectsByOp[e.op] = append(a.effectsByOp[e.op], e)
	}
	a.findCommitted()
	return a
}

func analyze(w *world, final *snapshot) []Violation {
	a := newAnalysis(w, final)
	for _, err := range final.failures {
		a.report(noAnswer, a.faultFacts(), "%v", err)
	}
	for _, check := range []func(){
		a.checkCommits, a.checkChains, a.checkOnce, a.checkCharges, a.checkEffects, a.checkPostOrder, a.checkSeats,
		a.checkRuns, a.checkRates, a.checkCron, a.checkOccurrences, a.checkInterrupts,
		a.checkReads, a.checkQueries, a.checkLogs, a.checkGaps,
		a.checkRepeats, a.checkRetries, a.checkDeadLetters, a.checkProbes, a.checkDelays, a.checkSuspects, a.checkQuiet,
		a.checkRefusals, a.checkOtherBuilds, a.checkConsumerDelays, a.checkNoFalseLoss,
		a.checkTransactions, a.checkRounds, a.checkNewIDs, a.checkDeadlines, a.checkFailureReports, a.checkUndoAlarm,
		a.checkPremises, a.checkCastOrder,
	} {
		check()
	}
	return a.found
}

func (a *analysis) report(s Symptom, facts []string, format string, args ...any) {
	a.found = append(a.found, violation(s, facts, format, args...))
}

// faultFacts returns the kinds of faults that the scenario has had.
func (w *world) faultFacts() (facts []string) {
	for _, p := range w.faults {
		facts = append(facts, p.what)
	}
	return facts
}

func (a *analysis) findCommitted() {
	for _, head := range a.final.heads {
		for e := a.execution(head); e != nil; e = a.execution(e.previous) {
			a.current[e] = true
			a.committed[e] = true
		}
	}
	// A previous turn has a lower id, so one pass from the end reaches whole chains.
	for _, e := range slices.Backward(a.executions) {
		if !e.changes {
			continue
		}
		if a.plan.volatile[e.process] && e.confirmed != never && !a.undone(e.process, e.period.from, e.confirmed) {
			a.committed[e] = true
		}
		if !a.committed[e] {
			continue
		}
		by, later := a.committedBy[e]
		if !later {
			by = now()
		}
		a.committedBy[e] = min(by, e.confirmed)
		if previous := a.execution(e.previous); previous != nil {
			a.committed[previous] = true
			a.committedBy[previous] = a.committedBy[e]
		}
	}
	for _, e := range a.executions {
		if a.committed[e] {
			a.chains[e.process] = append(a.chains[e.process], e)
		}
	}
}

// possible reports whether a turn has committed, or may have before something that the manual allows removed it.
func (a *analysis) possible(e *execution) bool {
	switch {
	case a.committed[e]:
		return true
	case traitsOf(e.process).lazy:
		return !a.calm(e.period.from, never)
	}
	return a.plan.volatile[e.process] && e.confirmed != never && a.undone(e.process, e.period.from, e.confirmed)
}

// turnsOf returns the committed turns of a token.
func (a *analysis) turnsOf(t token) []*execution {
	return slices.DeleteFunc(slices.Clone(a.byToken[t]), func(e *execution) bool { return !a.committed[e] })
}

func (a *analysis) tokens() []token { return slices.Sorted(maps.Keys(a.byToken)) }

// checkCommits checks that exactly the turns have committed of which anything was seen.
func (a *analysis) checkCommits() {
	for _, e := range a.executions {
		if !e.changes {
			continue
		}
		facts := func() []string { return append(a.factsOf(e.token), declarationOf(e.process)) }
		lost := e.confirmed != never && !a.possible(e) && !a.undone(e.process, e.period.from, e.confirmed)
		keepsErrors := !traitsOf(e.process).atomic && e.op.Do == Call
		switch {
		case lost && e.evidence == byMessage:
			a.report(uncommittedCause, facts(), "%v is not in the final state, but %s was seen at %v", e, e.evidence, e.confirmed)
		case lost:
			a.report(commitLost, facts(), "%v is not in the final state, but %s showed it at %v", e, e.evidence, e.confirmed)
		case !a.committed[e]:
		case e.period.to == never || e.err != nil && !keepsErrors:
			a.report(failureCommitted, facts(), "%v has ended in %v", e, e.err)
		case a.plan.volatile[e.process] && !e.recorded:
			a.report(neverHappened, facts(), "the job that %v has added did not run", e)
		}
	}
}

// checkOnce checks that no token has moved twice.
func (a *analysis) checkOnce() {
	for _, t := range a.tokens() {
		turns := a.turnsOf(t)
		if a.mayRepeat(t) {
			continue
		}
		for i := 1; i < len(turns); i++ {
			if !a.restoreRepeats(turns[i-1], turns[i]) {
				a.report(tookEffectTwice, a.factsOf(t), "%v, and %v", turns[i-1], turns[i])
			}
		}
		a.checkCause(t)
		a.checkBranch(t, turns)
	}
}

// checkBranch checks that a call has not taken effect if its caller has acted on its refusal.
func (a *analysis) checkBranch(t token, turns []*execution) {
	op := a.plan.op(t)
	if len(turns) == 0 || !traitsOf(op.To).atomic || op.has(Deferred) || len(a.restores) > 0 {
		return
	}
	for _, instead := range op.Else {
		if other := a.turnsOf(t.below(instead, 0)); len(other) > 0 {
			a.report(tookEffectTwice, a.factsOf(t), "%v has committed, and so has %v, which follows its refusal", turns[0], other[0])
		}
	}
}

// mayRepeat reports whether the manual allows a second cause for a token.
func (a *analysis) mayRepeat(t token) bool { return a.mostCopies(t) > 1 || a.isUncounted(t) }

// isUncounted reports whether the manual sets no limit on the causes of a token.
func (a *analysis) isUncounted(t token) bool {
	op := a.plan.op(t)
	for _, above := range a.plan.lineage(op) {
		// An occurrence of a repeating reminder takes the token of one that was given up, or merged after a fault.
		if _, round := t.parts(); above.repeats() && (a.hasLetter(above) || round > 0 && len(a.faults) > 0) {
			return true
		}
		// Only a caller that is saved in the database can store the outcome for a callee without receipts.
		if above.Do == Call && !traitsOf(above.To).durable && a.plan.calledByRelay(above) {
			return true
		}
		if a.outlivedReceipt(above) {
			return true
		}
	}
	return a.forsaken(op)
}

func (a *analysis) hasLetter(op *Op) bool {
	for _, l := range a.deadLetters {
		if a.plan.op(l.token) == op {
			return true
		}
	}
	return false
}

// restoreRepeats reports whether a restore between two turns has undone the cause of the first, but not the turn.
func (a *analysis) restoreRepeats(first, second *execution) bool {
	return slices.ContainsFunc(a.restores, func(r *restore) bool {
		if r.cluster { // it has all but the states that are not in the database, or not yet
			return !traitsOf(first.process).durable && r.lost.overlaps(first.period.from, second.period.from)
		}
		// docs/backups.md: a turn that happens again repeats its posts.
		happensAgain := func(op *Op) bool {
			return op.Do == Remind || op.Do == Call && op != first.op && a.undoneCall(op, r)
		}
		return slices.ContainsFunc(a.plan.lineage(first.op), happensAgain) && second.period.from >= r.restoring
	})
}

// undoneCall reports whether a restore of keys has undone a call to an account.
func (a *analysis) undoneCall(op *Op, r *restore) bool {
	return slices.ContainsFunc(a.executions, func(e *execution) bool {
		return e.op == op && declarationOf(e.process) == account && !a.committed[e] && r.lost.overlaps(e.period.from, e.period.to)
	})
}

// checkCause checks that all attempts at a post or a reminder have one TurnID.
func (a *analysis) checkCause(t token) {
	causes := map[int]*execution{} // by sender
	for _, e := range a.byToken[t] {
		if e.role != turnRole || e.from == 0 {
			continue
		}
		first := causes[e.from]
		if first == nil {
			causes[e.from] = e
		} else if first.cause != e.cause && !(e.op.repeats() && len(a.restores) > 0) {
			a.report(unstableID, a.factsOf(t), "%v has the TurnID %s, and %v has %s", first, first.cause, e, e.cause)
			return
		}
	}
}

// checkCharges checks that the provider has charged once for each token.
func (a *analysis) checkCharges() {
	for _, t := range slices.Sorted(maps.Keys(a.charges)) {
		charges, op := a.charges[t], a.plan.op(t)
		if len(charges) < 2 {
			continue
		}
		facts := append(a.restoreFacts(), payout)
		if op != nil {
			if len(a.restores) > 0 && !a.plan.hasFixedPosition(op) || a.mayRepeat(t) {
				continue
			}
			facts = a.factsOf(t)
		}
		a.report(chargedTwice, facts, "the provider has charged for %s at %v with the key %s, and at %v with %s",
			t, charges[0].at, charges[0].key, charges[1].at, charges[1].key)
	}
}

// undelivered reports whether an error promises that no handler has seen the message.
func undelivered(err error) bool { return errors.Is(err, banyan.ErrNotDelivered) }
