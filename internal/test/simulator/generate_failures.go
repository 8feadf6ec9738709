// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// This file generates the code and the circumstances in which the rules for failures meet.

// fewPositions is enough for all but a fan-out.
const fewPositions = 16

// workBody returns a short body for a job, a step or the consumer.
func (g *generator) workBody(depth int) (ops []*Op) {
	if depth > maxDepth {
		return nil
	}
	for range pick(g, 1, 1, 2) {
		verb := pick(g, Call, Call, Call, Call, Post, Post, Enqueue, Signal, Start)
		if op := g.op(verb, site{depth: max(depth, maxDepth-1), job: true}); op != nil {
			ops = append(ops, op)
		}
	}
	return ops
}

// billing returns the body of a job that adds jobs, and then makes calls that may fail.
func (g *generator) billing(depth int) []*Op {
	added := g.newOp(Enqueue)
	added.To = mail
	calls := g.workBody(depth)
	if g.scenario.Limits.Positions > 0 && g.costly["fan-out"] > 0 && g.oneIn(2) {
		g.costly["fan-out"]--
		added.Times = fewPositions + 2
	}
	return append([]*Op{added}, calls...)
}

// addUnordered lets jobs and steps send several messages to one receiver, in another order in each retry.
func (g *generator) addUnordered() {
	for a := range g.scenario.actions() {
		if a.Do == deployCommand && (a.Build.Shape == Original) != (g.scenario.First.Shape == Original) {
			return // a message with other fields is recognized only in its own position, and refused in any other
		}
	}
	p := newPlan(g.scenario)
	for _, op := range slices.Collect(g.scenario.ops()) {
		if op.Do != Enqueue && op.Do != Activity || len(op.Outcomes) == 0 || op.has(Always) {
			continue
		}
		// All executions must be attempts at one piece of work, and have the same ops.
		copied := slices.ContainsFunc(p.lineage(op), func(above *Op) bool { return p.isOfWork(above) || above.repeats() })
		if copied || slices.ContainsFunc(op.Body, (*Op).optional) || !g.flag(op, Unordered, 2) {
			continue
		}
		to := g.callee(site{}, func(t traits) bool { return t.posts })
		for range pick(g, 2, 3, 5) {
			message := g.opTo(pick(g, Call, Call, Post), to)
			if message.Do == Call {
				g.outcomes(message, 4, Refusal)
			}
			op.Body = append(op.Body, message)
		}
	}
}

// addKeys gives an idempotency key to a part of the posts of clients, and of what jobs, steps and the consumer send.
func (g *generator) addKeys() {
	p := newPlan(g.scenario)
	for op := range g.scenario.ops() {
		cause := p.causeOf(op)
		if cause == nil && op.Do == Post && g.sometimes("keyed posts", 2) {
			op.Flags = append(op.Flags, Once)
		}
		if !p.isOfWork(op) || op.Do == Start || op.Times > 1 {
			continue
		}
		// Without keys, hundreds of rounds would each start the whole body again.
		endless := cause.Do == Enqueue && cause.has(Always) && cause.Outcomes[len(cause.Outcomes)-1] == Progress
		if endless || g.sometimes("keyed work", 3) {
			op.Flags = append(op.Flags, pick(g, Once, Once, Natural))
		}
	}
}

// addChains decides what the scripted errors wrap, and what stored work does with the errors of its calls.
func (g *generator) addChains() {
	p := newPlan(g.scenario)
	for op := range g.scenario.ops() {
		if len(op.Outcomes) > 0 && (op.Do != Call || traitsOf(op.To).durable) {
			g.flag(op, Declared, 2)
			g.flag(op, Network, 3)
			g.flag(op, Joined, 3)
			for len(op.Marks) < 2 && g.sometimes("stacked marks", 2) {
				op.Marks = append(op.Marks, pick(g, Temporary, Progress, Permanent))
			}
		}
		cause := p.causeOf(op)
		if op.Do != Call || cause == nil || cause.Undo == op || cause.repeats() {
			continue
		}
		if !slices.Contains([]Verb{Enqueue, Activity, Append, Post, Remind}, cause.Do) {
			continue
		}
		if g.sometimes("marked calls", 3) {
			op.Wrap = pick(g, Temporary, Progress, Permanent)
		}
		if len(op.Else) == 0 {
			g.flag(op, PassedOn, 3)
		}
	}
}

// addCanary stops a rollout or a rollback halfway, between builds of which one has new messages.
func (g *generator) addCanary() {
	if g.allows("retyping") || !g.oneIn(3) {
		return
	}
	s, p := g.scenario, newPlan(g.scenario)
	for op := range s.ops() {
		if p.mayBeNovel(op) && g.oneIn(2) {
			op.Flags = append(op.Flags, Novel)
			op.Undo = nil // the other build could not run it
		}
	}
	next := s.First
	next.Shape = Original
	if s.First.Shape == Original {
		next.Shape = Wider
	}
	at := g.between(0, g.span/4)
	g.addAction(at, &Action{Do: deployCommand, N: pick(g, 1, 2), Build: next})
	moved := &Action{Do: "move", On: pick(g, account, runsKind, jobsKind)} // a restarted node holds nothing at first
	s.Steps = append(s.Steps, Step{At: at + 4*second, Action: moved})
	if g.oneIn(4) {
		g.addAction(11*minute, &Action{Do: "inspect"})
	}
}

// mayBeNovel reports whether a release can add an op to code that is running.
func (p *plan) mayBeNovel(op *Op) bool {
	cause := p.causeOf(op)
	if op.Do != Call && op.Do != Post || cause == nil || cause.Undo == op || len(op.Else) > 0 || op.resolves() {
		return false
	}
	// A rerun that skips a call sends the casts before it again.
	casts := slices.ContainsFunc(slices.Collect(cause.all()), func(op *Op) bool { return op.Do == Cast })
	special := slices.ContainsFunc([]Flag{ReadOnly, Idempotent, IfExists, Caught}, op.has)
	return !casts && !special && slices.Contains([]string{account, ledger, session}, declarationOf(op.To))
}

// shortenRetention lets receipts expire during work. The errors of clocks would exceed such times.
func (g *generator) shortenRetention() {
	s := g.scenario
	if s.shiftsClocks() || !g.allows("short receipts") {
		return
	}
	s.Settings = slices.DeleteFunc(s.Settings, func(s Setting) bool { return s.Option == "KeepReceipts" })
	uses := newPlan(s).uses
	for _, kind := range slices.Sorted(maps.Keys(processTraits)) {
		if uses[kind] && processTraits[kind].durable {
			s.Settings = append(s.Settings, Setting{On: kind, Option: "KeepReceipts", D: 30 * second})
		}
	}
	s.Limits.Retention = pick(g, 0, 30*second, 2*minute).std()
	if g.oneIn(3) {
		g.addAction(pick(g, 3*minute, 6*minute), &Action{Do: "retry-dead"})
	}
}

const lateSignalPause = 8 * second

// addLateSignal lets a turn signal a run in time, while a pause keeps the signal back beyond the timeout.
func (g *generator) addLateSignal() {
	s := g.scenario
	if len(g.runs) == 0 || s.does(pauseCommand) || !g.oneIn(4) {
		return
	}
	await := g.newOp(pick(g, Await, Select))
	await.Wait = 5 * second
	start := g.newOp(Start)
	start.To = order
	start.Body = []*Op{await}
	signal := g.newOp(Signal)
	signal.To = fmt.Sprint(order, "/", start.ID)
	turn := g.newOp(Call)
	turn.To = account + "/k0"
	turn.Body = []*Op{signal}

	at := g.between(0, g.span)
	s.Steps = append(s.Steps,
		Step{At: at, Program: start},
		Step{At: at + second, Action: &Action{Do: pauseCommand, For: lateSignalPause}},
		Step{At: at + 2*second, Program: turn})
	coldsort.Stable(s.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
}
