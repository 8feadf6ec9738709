// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"errors"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// clockTolerance is how far docs/guarantees.md allows wall clocks to differ.
const clockTolerance = 5 * second

// checkEffects checks that each effect has kept the promise of its result.
func (a *analysis) checkEffects() {
	for _, e := range a.effects {
		if e.op.Do == Erase || e.period.to == never || a.forsaken(e.op) {
			continue
		}
		if e.err != nil {
			a.checkFailure(e)
		}
		if !a.durable(e) {
			continue
		}
		switch e.op.Do {
		case Call:
			a.checkAnswer(e)
		case Cast:
			a.checkCast(e)
		case Timer:
			a.checkTimer(e)
		case Post, Remind, Enqueue:
			a.checkScheduled(e)
		case Answer:
			a.checkJobAnswer(e)
		}
	}
}

// durable reports whether a successful effect counts: its turn has committed, or no restore has undone it.
func (a *analysis) durable(e *effect) bool {
	switch {
	case !e.bound && a.final.commits[e.id]: // also if the outcome of its transaction was unknown
		return true
	case !e.succeeded():
		return false
	case e.op.Do == Answer:
		return e.by.succeeded() && !a.undone("", e.by.period.from, never)
	case e.bound:
		return a.committed[e.by]
	}
	return !a.undone("", e.period.from, e.period.to)
}

// checkFailure checks that an error is true, and that it has a reason.
func (a *analysis) checkFailure(e *effect) {
	refused := (errors.Is(e.err, errRefused) || errors.Is(e.err, place.ErrTaken)) && !isExit(e.err)
	heard := e.by == nil || a.committed[e.by]
	rollsBack := traitsOf(e.to).atomic && !e.op.has(Deferred)
	unique := len(a.restores) == 0 && !a.mayRepeat(e.token)
	if turns := a.turnsOf(e.token); refused && heard && rollsBack && unique && len(turns) > 0 {
		a.report(failureCommitted, a.factsOf(e.token), "%v has failed with %q, but %v has committed", e, e.err, turns[0])
	}
	if list := a.byToken[e.token]; undelivered(e.err) && e.by == nil && !e.op.has(Once) && len(a.turnsOf(e.token)) > 0 {
		a.report(failureCommitted, a.factsOf(e.token), "%v was not delivered (%v), but there is %v", e, e.err, list[0])
	}
	if errors.Is(e.err, place.ErrKeyReused) && !a.mayDiverge(e.op) && unique {
		a.report(wrongReply, a.factsOf(e.token), "%v: %v", e, e.err)
	}
	if errors.Is(e.err, place.ErrNoEntity) && !a.mayBeAbsent(e) {
		a.report(wrongReply, append(a.factsOf(e.token), string(IfExists)), "%v: %v", e, e.err)
	}
	full := errors.Is(e.err, place.ErrOutboxFull) && (a.scenario.Limits.PerSender > 0 || a.scenario.Limits.Memory > 0)
	explained := isFinal(e.err) && !errors.Is(e.err, banyan.ErrReplyLost) || full || a.isBeyondPositions(e.op, e.err)
	// A graceful stop cancels the jobs that outlast their grace, and ends goroutines of processes.
	interrupted := e.by != nil && (e.by.canceled || e.by.op.has(Deferred))
	from := e.period.from
	if errors.Is(e.err, banyan.ErrReplyLost) { // it is stored, so the cause may be long past
		from = 0
		explained = explained || a.deletedBeforeReply(e)
	}
	if !explained && !interrupted && a.calm(from, e.period.to) {
		a.report(failedWithoutFault, a.factsOf(e.token), "%v: %v", e, e.err)
	}
}

// deletedBeforeReply reports whether the receiver of a call was deleted after it had deferred the reply, and before
// the caller got its first answer.
func (a *analysis) deletedBeforeReply(e *effect) bool {
	turns := a.byToken[e.token]
	if !e.op.has(Deferred) || len(turns) == 0 {
		return false
	}
	turn := turns[len(turns)-1]
	answered := e.period.to
	for _, other := range a.effects {
		if other.token == e.token && (other.succeeded() || isFinal(other.err)) {
			answered = min(answered, other.period.to)
		}
	}
	return a.deletedDuring(turn.process, turn.period.from, answered)
}

// mayBeAbsent reports whether a message is only for an entity that exists, and may have found none. A repeat gets the
// outcome of the first attempt.
func (a *analysis) mayBeAbsent(e *effect) bool {
	if !e.op.has(IfExists) {
		return false
	}
	receiver := a.plan.hostOf(e.op)
	chain := a.chains[receiver]
	if a.plan.volatile[receiver] || len(a.restores) > 0 || len(chain) == 0 {
		return true
	}
	first := a.effects[slices.IndexFunc(a.effects, func(other *effect) bool { return other.token == e.token })]
	return a.committedBy[chain[0]] >= first.period.from
}

// mayDiverge reports whether a rerun may send another message in the place of an op. The calls of a turn to one process
// are numbered together, so that also holds after an earlier one has diverged.
func (a *analysis) mayDiverge(op *Op) bool {
	if slices.ContainsFunc(a.plan.lineage(op), func(op *Op) bool { return op.has(Stateful) }) {
		return true
	}
	parent := a.plan.causeOf(op)
	if parent == nil {
		return false
	}
	ofTurn := withBranches(parent.Body)
	earlier := ofTurn[:max(slices.Index(ofTurn, op), 0)]
	return slices.ContainsFunc(earlier, func(other *Op) bool { return other.To == op.To && other.has(Stateful) })
}

// withBranches returns ops in the order in which a handler may perform them.
func withBranches(ops []*Op) (list []*Op) {
	for _, op := range ops {
		list = append(list, op)
		list = append(list, withBranches(op.Else)...)
	}
	return list
}

// checkAnswer checks that a call made after a restore was not answered by a turn which that has undone.
func (a *analysis) checkAnswer(e *effect) {
	turn := a.execution(e.reply.Execution)
	if turn == nil || turn.token != e.token {
		a.report(wrongReply, a.factsOf(e.token), "%v got the reply of %v", e, turn)
		return
	}
	if e.by == nil || !a.committed[e.by] || !turn.changes || a.committed[turn] || a.deleted(turn.process) {
		return
	}
	for _, r := range a.restores {
		if !r.cluster && declarationOf(turn.process) == account && turn.period.from < r.restoring && e.period.from >= r.restored {
			a.report(undoneAnswer, a.factsOf(e.token), "%v got the reply of %v", e, turn)
		}
	}
}

func (a *analysis) checkCast(e *effect) {
	if a.plan.isStoredCast(e.op) {
		a.checkScheduled(e)
		return
	}
	arrived := len(a.byToken[e.token]) > 0
	// A deletion drops the casts that the entity has not handled.
	if !arrived && !a.plan.volatile[e.to] && !a.mayBeAbsent(e) && a.calm(e.period.from, e.period.to+recovery) {
		a.report(castLost, a.factsOf(e.token), "%v has not arrived", e)
	}
}

// happened reports whether the work for a token has ended well.
func (a *analysis) happened(t token) bool {
	return slices.ContainsFunc(a.byToken[t], func(e *execution) bool {
		if e.role == turnRole {
			return a.possible(e)
		}
		return e.succeeded()
	})
}

// checkScheduled checks a post, a stored cast, a reminder or a job: it happens, on time, unless it is called off.
func (a *analysis) checkScheduled(e *effect) {
	due := e.period.from + e.op.Wait
	if e.op.has(Cron) {
		due = e.period.from
	}
	if a.scenario.shiftsClocks() {
		due -= 2 * clockTolerance // from the clock of its sender to that of its holder
	}
	if a.scenario.does(allClocksFault) { // what is scheduled while the time is back is due earlier
		due = 0
	}
	revoked, revokedBy := a.revocation(e)
	certainly := revokedBy < due
	nameless := a.namelessSince(e)
	for _, run := range a.byToken[e.token] {
		if !e.bound || run.from != e.by.id { // it may be that of an earlier try, or of another turn
			continue
		}
		if run.period.from < due-millisecond && !a.hasLetter(e.op) {
			a.report(ranEarly, append(a.factsOf(e.token), a.faultFacts()...), "%v is due at %v, but there is %v", e, due, run)
		}
		if certainly && len(a.restores) == 0 && !e.op.repeats() {
			a.report(revokedRan, a.factsOf(e.token), "%v was called off, but there is %v", e, run)
		}
		interruptible := run.role == jobRole && a.scenario.sets(e.op.To, "Interruptible") && run.period.from < nameless
		if interruptible && run.outcome != Hang && run.outcome != Death {
			const notice = 500 * millisecond
			if late := max(revokedBy, run.period.from) + notice; run.period.to > late && a.idle(run.period.from, late) {
				a.report(revokedRan, append(a.factsOf(e.token), "Interruptible"), "%v was called off by %v, and ran until %v",
					run, revokedBy, run.period.to)
			}
		}
	}
	if nameless != never && len(a.restores) == 0 { // a restore may bring the name back
		revoked = false
	}
	if revoked || a.mayBeAbsent(e) || a.outlivesSender(e) || a.discarded(e.token) || a.reminderGone(e) || a.happened(e.token.failure()) || a.discarded(e.token.failure()) {
		return
	}
	last := e.token
	if e.op.repeats() {
		_, n := e.token.parts()
		last = newToken(e.op.ID, n+e.op.times()-1)
	}
	if !a.happened(last) {
		a.report(neverHappened, slices.Concat(a.factsOf(e.token), a.deletedBuiltins), "%v; its executions: %v", e, a.byToken[last])
	}
}

// outlivesSender reports whether work comes back to an entity that may have been deleted or have expired since it has
// added it. That is so for a post or a cast to itself, and for the reply or the failure of a job.
func (a *analysis) outlivesSender(e *effect) bool {
	sender := e.by
	switch {
	case !e.bound:
		return false
	case e.op.Do == Answer:
		sender = a.execution(e.by.from)
	case e.op.Do == Enqueue:
		mayHaveFailed := len(a.byToken[e.token]) > 0 || a.deadlineOf(e.op) != 0
		if e.op.To != charge || !mayHaveFailed {
			return false
		}
	case e.op.Do != Post && e.op.Do != Cast || e.to != sender.process:
		return false
	}
	if sender == nil || !traitsOf(sender.process).keyed {
		return false
	}
	expired := declarationOf(sender.process) == session && e.period.from-sender.period.from >= sessionLife-2*clockTolerance
	if expired || a.expiredBeforeRetry(sender, e) {
		return true
	}
	return a.deletedDuring(sender.process, sender.period.from, never) || a.undone(sender.process, sender.period.from, never)
}

// expiredBeforeRetry reports whether a session was idle for its lifetime while its work was a dead letter.
func (a *analysis) expiredBeforeRetry(sender *execution, e *effect) bool {
	listed := a.namelessSince(e)
	if declarationOf(sender.process) != session || listed == never {
		return false
	}
	used := sender.period.from
	for _, turn := range a.chains[sender.process] {
		if turn.period.from >= listed || turn.period.from-used >= sessionLife-2*clockTolerance {
			break
		}
		used = max(used, turn.period.from)
	}
	return listed-used >= sessionLife-2*clockTolerance
}

// namelessSince returns when an operator first saw a post or job as a dead letter, or never. It has then lost its name,
// so nothing can call off its retry.
func (a *analysis) namelessSince(e *effect) Duration {
	since := never
	for _, l := range a.deadLetters {
		if l.token == e.token && e.op.Do != Remind {
			since = min(since, l.listed)
		}
	}
	return since
}

// reminderGone reports whether a reminder may have been removed with its state.
func (a *analysis) reminderGone(e *effect) bool {
	if e.op.Do != Remind {
		return false
	}
	keysRestored := !a.restoredCluster() && a.undone(e.by.process, e.period.from, never)
	return !a.current[e.by] || keysRestored
}

// revocation reports whether later effects may have replaced or canceled one, and by when they certainly had, or never.
func (a *analysis) revocation(e *effect) (revoked bool, by Duration) {
	by = never
	if !e.op.has(Named) {
		return false, by
	}
	after := false
	for _, other := range a.effects {
		if other == e {
			after = true
		}
		replaces := other.op.has(Named) && (other.op.Do == Remind) == (e.op.Do == Remind)
		if other.token == e.token || other.op.Value != e.op.Value || other.op.Do != Revoke && !replaces {
			continue
		}
		switch {
		case other.op.has(RolledBack), other.op.has(Transacted) && other.bound && other.err != nil:
		case !e.bound && !other.bound: // they may overlap, and one that has failed may have taken effect
			revoked = revoked || other.op.To == e.op.To
		case !e.bound || !other.bound || other.by.process != e.by.process:
		case !after && other.op.repeats() && e.op.Do == Remind && a.hasLetter(other.op): // its last round cancels the name
			revoked = true
		case after && a.possible(other.by):
			revoked = true
			if a.committed[other.by] {
				by = min(by, a.committedBy[other.by])
			}
		}
	}
	return revoked, by
}

// checkJobAnswer checks that a job has answered its sender with its result or its failure, and not with both.
func (a *analysis) checkJobAnswer(e *effect) {
	job := e.by.token
	answers, failures := a.turnsOf(e.token), a.turnsOf(job.failure())
	if len(answers) > 0 && len(failures) > 0 && len(a.restores) == 0 && !a.mayRepeat(job) {
		a.report(tookEffectTwice, a.factsOf(e.token), "%v, and %v", answers[0], failures[0])
	}
	// A job that was called off is not run again if its node dies before it has stored the result.
	calledOff := e.by.op.has(Named) && !a.unharmed(e.by.period.from, e.by.period.to+recovery)
	excused := calledOff || a.mayBeAbsent(e) || a.outlivesSender(e) || a.discarded(job) || a.discarded(e.token) || a.happened(job.failure())
	if !excused && !a.happened(e.token) {
		a.report(neverHappened, a.factsOf(e.token), "%v", e)
	}
}

// checkPostOrder checks that the posts from one process to another are handled in order.
func (a *analysis) checkPostOrder() {
	type route struct{ from, to string }
	type delivery struct {
		post *effect
		turn *execution
	}
	last := map[route]delivery{}
	for _, e := range a.effects {
		if e.op.Do != Post || !e.bound || !a.durable(e) || a.hasLetter(e.op) {
			continue
		}
		turns := slices.DeleteFunc(a.turnsOf(e.token), func(turn *execution) bool { return turn.from != e.by.id })
		if len(turns) == 0 {
			continue
		}
		// A delayed post takes its place when it is due.
		way := route{e.by.process, e.to}
		earlier := last[way]
		if earlier.post != nil && earlier.turn.id > turns[0].id && a.queuedBefore(earlier.post, e) {
			a.report(outOfOrder, a.factsOf(e.token), "%v has overtaken %v", e, earlier.post)
		}
		last[way] = delivery{e, turns[0]}
	}
}

func (a *analysis) queuedBefore(first, later *effect) bool {
	if first.op.Wait == 0 {
		return true
	}
	due := max(first.period.from+first.op.Wait, a.committedBy[first.by])
	return due+second < later.period.from && a.idle(first.period.from, later.period.from)
}
