// SPDX-License-Identifier: Apache-2.0

package simulator

import "slices"

// The cast of a Transactional turn to a saved entity or singleton is stored. It takes effect once, as a post does, and
// the later calls and casts of its sender do not overtake it.

// storesCasts reports whether a process is Transactional, and in the database.
func (t traits) storesCasts() bool { return t.atomic && t.durable }

func (p *plan) isStoredCast(op *Op) bool {
	return op.Do == Cast && !p.detached(op) && traitsOf(p.senderOf(op)).storesCasts() && traitsOf(op.To).posts
}

// waitsForCommit reports whether an op is a stored cast that nothing can send ahead of its turn, as a call does.
func (p *plan) waitsForCommit(op *Op) bool {
	if !p.isStoredCast(op) {
		return false
	}
	ofTurn := withBranches(p.causeOf(op).Body)
	return !slices.ContainsFunc(ofTurn[slices.Index(ofTurn, op):], func(later *Op) bool {
		local := slices.Contains([]Verb{Cast, Post, Remind, Timer, Put, Delete}, later.Do)
		return !local || later.Via != ViaSelf || later.has(Transacted) || later.has(InTx)
	})
}

// addStoredCasts lets some turns cast to a process before they call it, or as the last thing that they do.
func (g *generator) addStoredCasts() {
	if g.oneIn(3) {
		return
	}
	p := newPlan(g.scenario)
	for _, turn := range slices.Collect(g.scenario.ops()) {
		// A rerun that skips a call sends the casts before it again.
		maySkip := slices.ContainsFunc(slices.Collect(turn.all()), (*Op).optional)
		if !traitsOf(p.hostOf(turn)).storesCasts() || !turn.takesEffects() || maySkip {
			continue
		}
		at := slices.IndexFunc(turn.Body, func(op *Op) bool { return op.Do == Call && traitsOf(op.To).posts })
		switch {
		case at >= 0 && g.oneIn(3):
			turn.Body = slices.Insert(turn.Body, at, g.opTo(Cast, turn.Body[at].To))
		case g.oneIn(10) || len(turn.Outcomes) > 0 && g.oneIn(3):
			turn.Body = append(turn.Body, g.opTo(Cast, g.callee(site{}, func(t traits) bool { return t.posts })))
		}
	}
}

// checkCastOrder checks that no call or cast has overtaken a stored cast of its sender to the same receiver.
func (a *analysis) checkCastOrder() {
	if len(a.restores) > 0 || a.scenario.does(pauseCommand) {
		return
	}
	type route struct{ from, to string }
	casts := map[route][]*effect{}
	refused := map[route]bool{} // the casts behind one that is retried may be overtaken
	for _, e := range a.effects {
		if e.by == nil || e.by.role != turnRole || a.plan.detached(e.op) || !e.succeeded() {
			continue
		}
		way := route{e.by.process, e.to}
		if run := a.causedRun(e); run != nil && !refused[way] {
			for _, cast := range casts[way] {
				a.checkNotOvertaken(cast, e, run)
			}
		}
		if a.plan.isStoredCast(e.op) {
			casts[way] = append(casts[way], e)
			runs := a.byToken[e.token]
			refused[way] = refused[way] || len(runs) > 0 && !a.committed[runs[0]]
		}
	}
}

// causedRun returns the turn that a call or a stored cast has led to. It is nil for a repeat.
func (a *analysis) causedRun(e *effect) *execution {
	var run *execution
	switch runs := a.byToken[e.token]; {
	case e.op.Do == Call:
		run = a.execution(e.reply.Execution)
	case a.plan.isStoredCast(e.op) && len(runs) > 0 && runs[0].from == e.by.id:
		run = runs[0]
	}
	if run == nil || run.id < e.by.id {
		return nil
	}
	return run
}

func (a *analysis) checkNotOvertaken(cast, later *effect, run *execution) {
	runs := a.byToken[cast.token]
	sent := cast.by == later.by || a.committed[cast.by]
	if sent && len(runs) > 0 && runs[0].id > run.id && a.unharmed(cast.period.from, runs[0].period.from) {
		a.report(outOfOrder, a.factsOf(cast.token), "%v has overtaken %v", later, cast)
	}
}
