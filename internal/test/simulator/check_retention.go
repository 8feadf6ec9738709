// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// This file checks what happens when receipts and positions run out.

// retention returns for how long the calls of stored work are remembered at least.
func (s *Scenario) retention() Duration { return cmp.Or(Duration(s.Limits.Retention), 7*24*hour) }

// keepsReceipts returns for how long a process remembers the keyed calls of clients.
func (s *Scenario) keepsReceipts(address string) Duration {
	keep, _ := s.setting(declarationOf(address), "KeepReceipts")
	return cmp.Or(keep.D, 24*hour)
}

// outlivedReceipt reports whether the consumer has repeated an op after its receipt may have expired. A log entry has
// no row in which Banyan could track that.
func (a *analysis) outlivedReceipt(op *Op) bool {
	cause, made := a.plan.causeOf(op), a.effectsByOp[op]
	if cause == nil || cause.Do != Append || len(made) < 2 {
		return false
	}
	kept := a.scenario.retention()
	if op.has(Natural) { // nothing ties its receipt to the entry
		kept = min(kept, a.scenario.keepsReceipts(op.To))
	}
	return made[len(made)-1].period.to-made[0].period.from >= kept
}

// checkRefusals checks that Banyan refuses only what it can no longer do safely, and with the documented errors.
func (a *analysis) checkRefusals() {
	for _, e := range a.effects {
		switch {
		case e.by == nil:
		case isTooOld(e.err) && !a.refusedBelow(e.op):
			a.checkTooOld(e)
		case a.isBeyondPositions(e.op, e.err):
			if slices.Index(a.effectsOf[e.by], e) < a.scenario.Limits.Positions || !place.Classify(e.err).Permanent {
				a.report(wrongRefusal, a.factsOf(e.token), "%v: %v, of the class %+v", e, e.err, place.Classify(e.err))
			}
		}
	}
	for _, l := range a.deadLetters {
		if strings.Contains(l.err, tooOld) && l.failed-a.firstAttempt(a.plan.op(l.token)) < a.scenario.retention() {
			a.report(wrongRefusal, a.factsOf(l.token), "%s at %v: %s", l.token, l.failed, l.err)
		}
	}
}

// refusedBelow reports whether a nested call of an op was too old.
func (a *analysis) refusedBelow(op *Op) bool {
	return slices.ContainsFunc(a.effects, func(e *effect) bool { return a.plan.causeOf(e.op) == op && isTooOld(e.err) })
}

// firstAttempt returns the earliest time at which Banyan may have counted an attempt at an op.
func (a *analysis) firstAttempt(op *Op) Duration {
	for _, above := range a.plan.lineage(op) {
		if made := a.effectsByOp[above]; len(made) > 0 && above.Do != Call {
			return made[0].period.from
		}
	}
	return 0
}

func (a *analysis) checkTooOld(e *effect) {
	if errors.Is(e.err, banyan.ErrDied) { // it is the reason of a crash, and about another message
		return
	}
	if !errors.Is(e.err, banyan.ErrReplyLost) || !place.Classify(e.err).Permanent {
		a.report(wrongRefusal, a.factsOf(e.token), "%v: %v, of the class %+v", e, e.err, place.Classify(e.err))
	}
	if made := a.lastMade(e); e.period.to-made < a.scenario.retention() {
		a.report(wrongRefusal, a.factsOf(e.token), "%v was last made at %v: %v", e, made, e.err)
	}
}

// lastMade returns from when the retention of a refused call counts, or never. A repeat without an answer may not have
// reached the receipt, and one whose node has died is not recorded. A call that was never made counts as made by an
// attempt that was interrupted.
func (a *analysis) lastMade(refused *effect) Duration {
	made := never
	if first := a.firstAttempt(refused.by.op); !a.idle(first, refused.period.from) {
		made = first
	}
	oneCause := !a.mayRepeat(refused.token)
	for _, e := range a.effectsByOp[refused.op] {
		if e == refused {
			break
		}
		if e.token != refused.token || isTooOld(e.err) {
			continue
		}
		made = min(made, e.period.from)
		if e.succeeded() && !e.by.orphaned && oneCause && !a.undone("", e.period.from, e.by.period.to) {
			made = e.period.from
		}
	}
	if call := a.callOf(refused.by); call != nil { // if that is too old, so are the calls of its handler
		made = min(made, a.lastMade(call))
	}
	return made
}

// callOf returns the call of stored work that a turn handles, or nil.
func (a *analysis) callOf(turn *execution) *effect {
	for _, e := range slices.Backward(a.effectsByOp[turn.op]) {
		if e.op.Do == Call && e.by != nil && e.token == turn.token && e.period.from <= turn.period.from {
			return e
		}
	}
	return nil
}
