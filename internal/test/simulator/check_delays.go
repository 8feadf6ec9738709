// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"slices"
)

const (
	// lateStart is how long due work may wait while nothing explains that.
	lateStart = 2 * second
	// lateEntry is that time for the consumer.
	lateEntry = 5 * second
	// longestBackoff is the longest pause between two attempts, with its jitter.
	longestBackoff = 75 * second
	// defaultConcurrency is that of place.Concurrency.
	defaultConcurrency = 16
)

// checkDelays checks that posts, reminders and jobs wait only for what the manual says: their receiver, or a limit.
func (a *analysis) checkDelays() {
	for _, e := range a.effects {
		scheduled := e.op.Do == Post || e.op.Do == Enqueue || e.op.Do == Remind && !e.op.has(Cron)
		runs := a.byToken[e.token]
		if !scheduled || len(runs) == 0 || !a.durable(e) {
			continue
		}
		due := max(max(e.period.from, e.lastRun)+e.op.Wait, e.period.to)
		began := a.waitedUntil(e, runs[0])
		if e.bound {
			due = max(due, e.by.encodedBy())
		}
		if began-due < lateStart || a.hasLetter(e.op) || !a.idle(due, began) || a.scenario.does(allClocksFault) {
			continue
		}
		if a.undone(account, e.period.from, began) || a.behindInterruptedPost(e, began) {
			continue
		}
		if e.op.Do == Enqueue && !a.limited(e.op, due, began) || e.op.Do != Enqueue && !a.receiverBusy(runs[0], due) {
			a.report(startedLate, append(a.factsOf(e.token), a.noiseFacts(due, began)...), "%v is due at %v, but there is %v", e, due, runs[0])
		}
	}
}

// waitedUntil returns when an effect stopped waiting, given the first execution of its token. If another round of its
// sender has added a named job again, that execution belongs to the new job, whose delay is checked separately. The
// old job has then waited only until something replaced or canceled it.
func (a *analysis) waitedUntil(e *effect, first *execution) Duration {
	until := first.period.from
	if e.op.Do != Enqueue || !e.op.has(Named) || !a.mayRepeat(e.token) {
		return until
	}
	addedAgain := false
	replaced := until
	for _, other := range a.effects {
		if other == e || other.period.to < e.period.from || other.period.from >= until || !a.durable(other) {
			continue
		}
		again := other.token == e.token && other.op == e.op && other.period.from > e.period.from
		sameName := (other.op.has(Named) || other.op.Do == Revoke) && other.op.Value == e.op.Value
		sameSender := !e.bound && !other.bound && other.op.To == e.op.To
		if again || sameName && sameSender && other.token != e.token {
			replaced = min(replaced, other.period.from)
		}
		addedAgain = addedAgain || again
	}
	if addedAgain {
		return replaced
	}
	return until
}

// behindInterruptedPost reports whether an earlier post on the route of a post has met a fault, and may have waited for
// its next attempt until a time.
func (a *analysis) behindInterruptedPost(e *effect, until Duration) bool {
	if e.op.Do != Post || until > a.suspectsWaitUntil(until)+longestBackoff {
		return false
	}
	return slices.ContainsFunc(a.effects, func(earlier *effect) bool {
		if earlier == e || earlier.op.Do != Post || earlier.to != e.to || earlier.bound != e.bound {
			return false
		}
		if e.bound && earlier.by.process != e.by.process || earlier.period.from > until {
			return false
		}
		answered := until
		if turns := a.turnsOf(earlier.token); len(turns) > 0 {
			answered = turns[0].period.to + second
		}
		return !a.unharmed(earlier.period.from+earlier.op.Wait, answered)
	})
}

// receiverBusy reports whether the process of a turn was working, failing or starting while the turn was due.
func (a *analysis) receiverBusy(turn *execution, due Duration) bool {
	if slices.Contains(a.noiseFacts(due, turn.period.from), string(SlowStart)) {
		return true
	}
	var busy Duration
	for _, other := range a.executions[:turn.id-1] {
		if other.process != turn.process {
			continue
		}
		// Whatever has failed is retried, and holds up the posts behind it.
		failed := other.role == turnRole && other.op.Do != Call && !a.committed[other] && !other.orphaned
		if failed && !a.pauseIsCanceled(other, due, turn.period.from) {
			return true
		}
		busy += max(other.encodedBy()-max(other.period.from, due), 0)
	}
	return turn.period.from-due-busy < lateStart
}

// pauseIsCanceled reports whether a turn has asked for a pause of its post, which was void when another was due.
func (a *analysis) pauseIsCanceled(turn *execution, due, began Duration) bool {
	const commit = 100 * millisecond
	if turn.op.Do != Post || !turn.delays() || turn.period.to >= due || !a.unharmed(turn.period.from, began) {
		return false
	}
	mayBeCurrent := func(e *effect) bool {
		if e.token != turn.token {
			return false
		}
		_, by := a.revocation(e)
		return by > due+commit
	}
	return !a.hasLetter(turn.op) && !slices.ContainsFunc(a.effects, mayBeCurrent)
}

// encodedBy returns when a turn is over at the latest. It encodes its reply after the handler, to store and to send it.
func (e *execution) encodedBy() Duration {
	if !e.op.has(SlowReply) || e.period.to == never {
		return e.period.to
	}
	return e.period.to + 3*e.op.Takes
}

// limited reports whether the limits of its type explain the wait of a job: it could not have started earlier.
func (a *analysis) limited(job *Op, due, began Duration) bool {
	limit := defaultConcurrency
	for _, option := range []string{"Concurrency", "Limit", "LimitBy"} {
		setting, _ := a.scenario.setting(job.To, option)
		limit = min(limit, cmp.Or(setting.N, limit))
	}
	var spacing Duration
	if rate, ok := a.scenario.setting(job.To, "Rate"); ok {
		spacing = rate.D / Duration(rate.N)
	}
	shared, shares := a.sharedLimitOf(job)
	switch {
	case shares && shared.D > 0:
		spacing = shared.D / Duration(shared.N)
	case shares:
		limit = min(limit, shared.N)
	}
	free := due // since when nothing has explained the wait
	for at := due; at < began; at += 100 * millisecond {
		running, paced := 0, false
		for _, other := range a.executions {
			competes := other.role == jobRole && other.op.To == job.To || shares && a.isCounted(other)
			if competes && other.period.from <= at {
				paced = paced || spacing > 0 && at <= other.period.from+max(spacing, second)
				if at <= other.period.to {
					running++
				}
			}
		}
		if running >= limit || paced {
			free = at
		}
		if at-free >= lateStart {
			return false
		}
	}
	return true
}

// checkConsumerDelays checks that an entry waits only for the entries of its own key, for the consumer to return, for a
// pause that the consumer itself has asked for, and for a turn that has called KeyLog.Add.
func (a *analysis) checkConsumerDelays() {
	for _, e := range a.effects {
		if e.op.Do != Append || !a.durable(e) || a.scenario.shiftsClocks() {
			continue
		}
		i := slices.IndexFunc(a.byToken[e.token], func(run *execution) bool { return run.from == e.by.id })
		if i < 0 {
			continue
		}
		first, due := a.byToken[e.token][i], e.by.encodedBy()
		if !a.unharmed(due, first.period.from) {
			continue
		}
		due = max(due, a.numbersReservedUntil(e.by))
		for _, p := range a.operations {
			if p.from < first.period.from {
				due = max(due, p.to+recovery)
			}
		}
		if first.period.from-due >= lateEntry && !a.consumerBusy(first, due) {
			a.report(startedLate, []string{consumer}, "%v is due at %v, but there is %v", e, due, first)
		}
	}
}

// numbersReservedUntil returns the end of the last turn on the same node that had called KeyLog.Add when a turn ended.
func (a *analysis) numbersReservedUntil(turn *execution) (until Duration) {
	for _, e := range a.effects {
		if e.op.Do == Append && e.op.has(Located) && e.by.node == turn.node && e.period.from <= turn.encodedBy() {
			until = max(until, e.by.encodedBy())
		}
	}
	return until
}

// consumerBusy reports whether other entries explain the wait of one.
func (a *analysis) consumerBusy(late *execution, due Duration) bool {
	var busy Duration
	for _, other := range a.executions[:late.id-1] {
		if other.role != entryRole {
			continue
		}
		sameKey := a.plan.senderOf(other.op) == a.plan.senderOf(late.op)
		if sameKey && other.err != nil && !slices.ContainsFunc(a.byToken[other.token], func(e *execution) bool {
			return e.id > other.id && e.succeeded() && e.period.to < due
		}) {
			return true
		}
		until := other.period.to
		if other.own && other.delays() {
			until += retryDelay
		}
		if other.node == late.node {
			busy += max(until-max(other.period.from, due), 0)
		}
	}
	return late.period.from-due-busy < lateEntry
}

// noiseFacts returns the kinds of stalls in a span of time.
func (a *analysis) noiseFacts(from, to Duration) (facts []string) {
	for _, noise := range a.noises {
		if noise.what != "" && noise.overlaps(from, to) {
			facts = append(facts, noise.what)
		}
	}
	return facts
}
