// SPDX-License-Identifier: Apache-2.0

package simulator

import "slices"

// Work that reads a process and then changes it gets that reply in its retries. Its other reads are fresh. The reply to
// a read names its execution, so two are equal only if one is replayed.

func isPlainWrite(op *Op) bool {
	return (op.Do == Call || op.Do == Post) && traitsOf(op.To).durable && len(op.Flags) == 0 && len(op.Outcomes) == 0
}

// addPremises lets some of the work that runs again read a process before it changes that.
func (g *generator) addPremises() {
	for _, work := range slices.Collect(g.scenario.ops()) {
		retried := len(work.Outcomes) > 0 && slices.Contains([]Verb{Enqueue, Activity, Append, Post, Remind}, work.Do)
		isTurn := work.Do == Post || work.Do == Remind // it may post to a process that it must not call
		at := slices.IndexFunc(work.Body, func(op *Op) bool { return isPlainWrite(op) && (op.Do == Call || !isTurn) })
		if !retried || at < 0 || g.oneIn(3) {
			continue
		}
		read := g.newOp(Call)
		read.To, read.Flags = work.Body[at].To, []Flag{ReadOnly}
		work.Body = slices.Insert(work.Body, at, read)
	}
}

// checkPremises compares the replies to each read of a job, a step or the consumer.
func (a *analysis) checkPremises() {
	if len(a.restores) > 0 {
		return
	}
	built, latest := map[token]*effect{}, map[token]*effect{}
	for _, e := range a.effects {
		isRead := e.op.Do == Call && e.op.has(ReadOnly) && !e.op.keyed() && traitsOf(e.op.To).durable
		if !isRead || !e.succeeded() || !a.plan.isOfWork(e.op) || !a.isSingle(e.by.token) || a.hasRounds(e.by.token) {
			continue
		}
		first, last := built[e.token], latest[e.token]
		latest[e.token] = e
		switch {
		case first != nil && e.reply.Execution != first.reply.Execution && a.isRemembered(first, e):
			a.report(wrongReply, append(a.factsOf(e.token), "premise"), "%v has got another reply than %v, which was built on", e, first)
		case last != nil && e.reply.Execution == last.reply.Execution && !a.plan.sendsElseTo(e.op):
			a.report(staleRead, append(a.factsOf(e.token), "premise"), "%v has got the reply to %v", e, last)
		case first == nil && a.isBuiltOn(e):
			built[e.token] = e
		}
	}
}

func (a *analysis) hasRounds(work token) bool {
	return slices.ContainsFunc(a.byToken[work], (*execution).continues)
}

// isBuiltOn reports whether the run that has made a read has certainly changed its receiver afterwards.
func (a *analysis) isBuiltOn(read *effect) bool {
	return slices.ContainsFunc(a.effectsOf[read.by], func(e *effect) bool {
		return e.id > read.id && e.to == read.to && isPlainWrite(e.op) && e.succeeded()
	})
}

// isRemembered reports whether a repeat is the same read as the first: it has the same fields, and comes in time.
func (a *analysis) isRemembered(first, repeat *effect) bool {
	return first.by.node.build.Shape == repeat.by.node.build.Shape && repeat.period.from-first.period.from < hour
}

// sendsElseTo reports whether the work of an op has another one with the same receiver.
func (p *plan) sendsElseTo(op *Op) bool {
	return slices.ContainsFunc(withBranches(p.causeOf(op).Body), func(other *Op) bool { return other != op && other.To == op.To })
}
