// SPDX-License-Identifier: Apache-2.0

package simulator

import "slices"

// A timer is part of the turn that starts it. Its message names that turn, so checkCommits finds one that fires
// without a commit, and checkOnce one that each attempt has started again.

// addTimers lets some turns of entities start a timer, above all those that fail.
func (g *generator) addTimers() {
	if g.oneIn(3) {
		return
	}
	p := newPlan(g.scenario)
	for _, turn := range slices.Collect(g.scenario.ops()) {
		if !traitsOf(p.hostOf(turn)).stored() || !turn.takesEffects() {
			continue
		}
		odds := 8
		if len(turn.Outcomes) > 0 {
			odds = 2
		}
		if !g.oneIn(odds) {
			continue
		}
		timer := g.newOp(Timer)
		timer.Wait = pick(g, 0, 20*millisecond, 300*millisecond, 3*second)
		if g.oneIn(4) {
			timer.Body = []*Op{g.opTo(Post, account+"/k4")}
		}
		turn.Body = slices.Insert(turn.Body, g.random.IntN(len(turn.Body)+1), timer)
	}
}

// takesEffects reports whether the generator may add effects to a turn, which then commit with it.
func (o *Op) takesEffects() bool {
	return o.Times <= 1 && !slices.ContainsFunc([]Flag{ReadOnly, Idempotent, Deferred, Scattered}, o.has)
}

// checkTimer checks that the timer of a committed turn fires, and not early. It ends with a crash or a deletion.
func (a *analysis) checkTimer(e *effect) {
	due, process := e.period.from+e.op.Wait, e.by.process
	fired := false
	for _, run := range a.byToken[e.token] {
		if run.from != e.by.id {
			continue
		}
		fired = true
		if run.period.from < due-millisecond && !a.scenario.shiftsClocks() {
			a.report(ranEarly, a.factsOf(e.token), "%v is due at %v, but there is %v", e, due, run)
		}
	}
	replaced := a.deletedDuring(process, e.period.from, due+recovery) || a.undone(process, e.period.from, due+recovery)
	if !fired && !replaced && a.calm(e.period.from, due+recovery) {
		a.report(castLost, a.factsOf(e.token), "%v has not fired", e)
	}
}
