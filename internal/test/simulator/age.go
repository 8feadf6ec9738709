// SPDX-License-Identifier: Apache-2.0

package simulator

import "maps"

// expiry is how long after their time the manual allows expired things to remain.
const expiry = hour + 5*minute

// age lets idle time pass after all work has ended. Exactly that must be gone which is meant to expire.
func (w *world) age() (found []Violation) {
	w.endHangs() // a hung job with a permit is polled twice a second, so no time would be skipped
	before := w.takeSnapshot(0)
	w.mu.Lock()
	executions := len(w.executions)
	w.violations = nil // settle has returned them
	w.mu.Unlock()
	w.cluster.Pass(w.scenario.Age.std())
	after := w.takeSnapshot(1)
	if w.expires(journal) && w.countExecutions() == executions {
		if err := w.retrying(func(o operator) error { return o.checkExpiredLogs(before) }); err != nil {
			after.failures = append(after.failures, err)
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for _, err := range append(before.failures, after.failures...) {
		w.fail(noAnswer, []string{"after idle time"}, "%v", err)
	}
	outcome := newAnalysis(w, after)
	added := map[token]bool{} // by a late execution, which is checked in its place
	for _, e := range w.executions[executions:] {
		for _, effect := range outcome.effectsOf[e] {
			added[effect.token] = true
		}
		// Delayed work is not waited for if it may have been called off.
		if e.op.Wait == 0 && !added[e.token] && !outcome.stillRefused(e, executions) {
			w.fail(tookEffectTwice, append(w.factsOf(e.token), "after idle time"), "%v, after all work had ended", e)
		}
	}
	if len(w.violations) > 0 || len(w.executions) > executions {
		return w.violations
	}
	want := maps.Clone(before.heads)
	for address := range want {
		if declarationOf(address) == session {
			want[address] = 0
		}
	}
	if !maps.Equal(after.heads, want) {
		w.fail(stateDiffers, []string{"after idle time"}, "the last turns are %v, want %v", after.heads, want)
	}
	for key, entries := range before.logs {
		if w.expires(journal) && len(after.logs[key]) > 0 {
			w.fail(notExpired, []string{journal}, "the log of %s still has %d entries", key, len(after.logs[key]))
		}
		if !w.scenario.sets(journal, keepOption) && len(after.logs[key]) != len(entries) {
			w.fail(wrongLog, []string{"after idle time"}, "the log of %s has %d of %d entries", key, len(after.logs[key]), len(entries))
		}
	}
	for _, r := range w.runs {
		if w.expires(r.ref.Workflow) && r.info.Status != "" {
			w.fail(notExpired, []string{"run"}, "%v is still stored", r.ref)
		}
	}
	return w.violations
}

// stillRefused reports whether a turn is another attempt at work that has never committed, such as one that claims a
// taken value. After a restore, settle does not wait for such work. settled is the last id before the idle time.
func (a *analysis) stillRefused(e *execution, settled int) bool {
	triedBefore := a.byToken[e.token][0].id <= settled
	return len(a.restores) > 0 && e.role == turnRole && triedBefore && len(a.turnsOf(e.token)) == 0
}

func (w *world) expires(declaration string) bool {
	keep, limited := w.scenario.setting(declaration, keepOption)
	return limited && keep.D+expiry < w.scenario.Age
}
