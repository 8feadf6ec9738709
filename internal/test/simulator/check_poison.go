// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"slices"
)

// suspectWait returns how long work may wait for its next attempt after it was running in consecutive crashes.
func suspectWait(crashes int) Duration {
	waits := []Duration{0, 30 * second, 2 * minute, 8 * minute}
	return waits[min(crashes, len(waits)-1)]
}

// suspectsWaitUntil returns by when the work that the faults before a time have interrupted must run again. Banyan
// cannot tell a crash from any other loss of a shard.
func (h *history) suspectsWaitUntil(before Duration) Duration {
	crashes := 0
	var ended Duration
	for _, p := range h.faults {
		if p.from <= before {
			crashes++
			ended = max(ended, min(p.to, before))
		}
	}
	return ended + recovery + suspectWait(crashes)
}

// checkSuspects checks that a job, post or reminder that has killed its node waits no longer than the manual says.
func (a *analysis) checkSuspects() {
	for _, t := range a.tokens() {
		list, op := a.byToken[t], a.plan.op(t)
		if !slices.Contains([]Verb{Post, Remind, Enqueue}, op.Do) || a.hasLetter(op) || a.mayRepeat(t) {
			continue
		}
		for i, e := range list[:len(list)-1] {
			next := list[i+1]
			if e.outcome != Death || !e.orphaned || next.from != e.from {
				continue
			}
			due := a.suspectsWaitUntil(next.period.from - millisecond)
			if next.period.from-due < lateStart || touches(a.operations, e.period.to, next.period.from) {
				continue
			}
			if op.Do == Enqueue && !a.limited(op, due, next.period.from) || op.Do != Enqueue && !a.receiverBusy(next, due) {
				a.report(startedLate, a.factsOf(t), "the attempt after %v is due by %v, but there is %v", e, due, next)
			}
		}
	}
}

// poisonWaits reports whether work that always kills its node may still get another attempt.
func (w *world) poisonWaits() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	poison := func(e *execution) bool { return e.outcome == Death && e.op.has(Always) }
	return slices.ContainsFunc(w.executions, poison) && len(w.deaths) > 0 &&
		now() < w.deaths[len(w.deaths)-1]+recovery+suspectWait(len(w.deaths))
}
