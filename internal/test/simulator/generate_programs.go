// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"fmt"
	"slices"
)

const (
	maxDepth = 3
	names    = 2 // of reminders, posts and jobs, and of signals
)

// site is where an op is performed. It decides which ops the manual allows.
type site struct {
	depth int
	// process is the address of the caller, or "" for a client, a job or a workflow.
	process string
	// bound means that effects can commit with a turn. inHandler means that there is a self.
	bound, inHandler bool
	// job means that the code is a job, a step or the consumer.
	job bool
}

func (s site) client() bool { return s.process == "" && !s.job }

func (g *generator) newOp(do Verb) *Op {
	g.lastID++
	return &Op{ID: g.lastID, Do: do}
}

func (g *generator) flag(op *Op, f Flag, oneIn int) bool {
	if !g.sometimes(string(f), oneIn) {
		return false
	}
	op.Flags = append(op.Flags, f)
	return true
}

// program returns the request of a client.
func (g *generator) program() *Op {
	g.large = false
	for {
		verb := pickAllowed(g, Call, Post, Cast, Enqueue, Erase, Revoke, Start, Start, Signal, Signal, Cancel)
		if g.oneIn(2) {
			verb = Call
		}
		if op := g.op(verb, site{}); op != nil {
			return op
		}
	}
}

// body returns what a turn or a job does.
func (g *generator) body(at site) (ops []*Op) {
	verbs := []Verb{Call, Call}
	switch {
	case at.job:
		verbs = append(verbs, Post, Enqueue, Start, Signal)
	case at.bound:
		verbs = append(verbs, Post, Post, Cast, Enqueue, Enqueue, Erase, Revoke, Start, Signal, Cancel)
	case traitsOf(at.process).durable:
		verbs = append(verbs, Post, Enqueue)
	}
	if at.bound && traitsOf(at.process).stored() {
		verbs = append(verbs, Remind, Remind, Put, Delete)
	}
	if at.bound && declarationOf(at.process) == account {
		verbs = append(verbs, Append, Append, Append, Edit, Edit, Claim, Claim)
	}
	for range g.random.IntN(4) {
		verb := pickAllowed(g, Call, verbs...)
		leaf := verb == Put || verb == Claim || verb == Append || verb == Edit
		if at.depth >= maxDepth && !leaf {
			continue
		}
		if op := g.op(verb, at); op != nil {
			ops = append(ops, op)
		}
	}
	return ops
}

// op returns nil if the verb has nothing to apply to.
func (g *generator) op(verb Verb, at site) *Op {
	op := g.newOp(verb)
	outsideVerbs := []Verb{Call, Post, Enqueue, Erase, Start, Signal}
	if at.inHandler && slices.Contains(outsideVerbs, verb) && g.oneIn(4) {
		op.Via = pickAllowed(g, ViaSelf, ViaContext, ViaGoroutine, ViaTask)
	}
	if !at.bound && at.inHandler && verb != Call && op.Via == ViaSelf { // such a turn must not write
		op.Via = ViaContext
	}
	at.bound = at.bound && op.Via == ViaSelf
	switch verb {
	case Call:
		return g.call(op, at)
	case Cast, Post:
		return g.message(op, at)
	case Remind:
		g.reminder(op, at)
	case Enqueue:
		g.job(op, at)
	case Erase:
		op.To = g.callee(at, func(t traits) bool { return t.stored() })
		if op.To == "" || !g.oneIn(3) {
			return nil
		}
	case Delete:
		if !g.oneIn(2) {
			return nil
		}
	case Revoke:
		op.Value = g.random.IntN(names)
		if !at.bound {
			op.To = mail
		}
	case Append:
		g.entry(op, at)
	case Edit:
		op.Value = g.random.IntN(3)
	case Claim:
		op.Value = g.random.IntN(seats + 1)
	case Put:
		op.Value = g.random.IntN(16) - 3
	case Start:
		g.run(op, at)
	case Signal, Cancel:
		return g.command(op, at)
	}
	return op
}

// callee returns a process that the site may call, or "".
func (g *generator) callee(at site, fits func(traits) bool) string {
	later := g.ranked[slices.Index(g.ranked, at.process)+1:]
	later = slices.DeleteFunc(slices.Clone(later), func(address string) bool { return !fits(traitsOf(address)) })
	if len(later) == 0 {
		return ""
	}
	return pick(g, later...)
}

func (g *generator) call(op *Op, at site) *Op {
	op.To = g.callee(at, func(t traits) bool { return t.durable || !at.job })
	if op.To == "" {
		return nil
	}
	callee := traitsOf(op.To)
	inside := site{depth: at.depth + 1, process: op.To, bound: callee.durable, inHandler: true}
	if at.client() {
		if callee.durable && !g.oneIn(3) {
			op.Flags = append(op.Flags, Once)
		}
		if declarationOf(op.To) != desk {
			g.flag(op, Dialed, 6)
		}
		if callee.keyed && g.sometimes(string(Scattered), 12) {
			return g.scatter(op)
		}
	} else if !at.job {
		_ = g.flag(op, ByRef, 8) || g.flag(op, Routed, 8) || g.flag(op, Gathered, 8)
		if at.inHandler && op.Via == ViaSelf {
			g.flag(op, Stateful, 8)
		}
	}
	if callee.durable && (g.flag(op, ReadOnly, 10) || g.flag(op, Idempotent, 10)) {
		inside.bound = false
	}
	g.limitToExisting(op, op.To)
	if callee.durable && g.flag(op, Deferred, 8) {
		inside.bound = false
		inside.inHandler = false
	}
	if callee.durable || declarationOf(op.To) == relay {
		op.Body = g.body(inside)
	}
	switch {
	case op.has(Deferred):
		g.outcomes(op, 6, Refusal)
	case at.job:
		g.outcomes(op, 2, Refusal, Temporary, Progress, Progress, Permanent, Panic)
	case callee.durable:
		g.outcomes(op, 6, Refusal, Refusal, Temporary, Progress, Permanent, Panic)
	default:
		g.outcomes(op, 6, Refusal, Refusal, Temporary, Panic)
	}
	g.duration(op)
	if !op.has(Deferred) && (g.flag(op, SlowReply, 60) || callee.keyed && g.flag(op, SlowStart, 30)) {
		op.Takes = pick(g, 200*millisecond, 3*second)
	}
	// Only a refusal that is stored can be built on.
	stored := callee.durable && !op.has(ReadOnly) && !op.has(Idempotent)
	if stored && !at.client() && slices.Contains(op.Outcomes, Refusal) {
		at.depth++
		op.Else = g.body(at)
	}
	return op
}

func (g *generator) limitToExisting(op *Op, receiver string) {
	if traitsOf(receiver).stored() {
		g.flag(op, IfExists, 6)
	}
}

// scatter calls many new keys at once.
func (g *generator) scatter(op *Op) *Op {
	op.To = fmt.Sprint(declarationOf(op.To), "/s", op.ID)
	op.Flags = append(op.Flags, Scattered)
	op.Times = pick(g, 4, 12)
	return op
}

func (g *generator) message(op *Op, at site) *Op {
	op.To = g.callee(site{}, func(t traits) bool { return t.posts })
	op.Body = g.body(site{depth: at.depth + 1, process: op.To, bound: true, inHandler: true})
	g.duration(op)
	g.limitToExisting(op, op.To)
	if op.Do == Cast {
		g.outcomes(op, 10, Refusal, Panic)
		return op
	}
	if at.process == "" {
		g.flag(op, InTx, 3)
	}
	g.schedule(op, at.bound)
	g.retriedOutcomes(op, postponements(op.To)...)
	g.repeat(op, at)
	return op
}

// schedule delays or names a post, a job or a reminder.
func (g *generator) schedule(op *Op, mayName bool) {
	if g.sometimes("delay", 3) {
		op.Wait = pick(g, 300*millisecond, 3*second, 10*second, 20*second)
	}
	if mayName && g.flag(op, Named, 3) {
		op.Value = g.random.IntN(names)
	}
}

// repeat turns an op into a backlog.
func (g *generator) repeat(op *Op, at site) {
	if !at.bound || len(op.Body) > 0 || len(op.Outcomes) > 0 || op.Takes > second {
		return
	}
	switch {
	case g.scenario.Limits.PerSender == 0 && g.rarely("burst", 4):
		op.Times = pick(g, 40, 110, 300)
		op.Takes = min(op.Takes, 50*millisecond)
	case g.sometimes("backlog", 3):
		op.Times = pick(g, 3, 10)
		if !g.large { // two would exceed the size of a turn
			g.large = g.flag(op, Large, 4)
		}
	}
}

func (g *generator) reminder(op *Op, at site) {
	op.Body = g.body(site{depth: at.depth + 1, process: at.process, bound: true, inHandler: true})
	g.schedule(op, true)
	if op.Wait == 0 {
		op.Wait = pick(g, 0, 2*second, 8*second)
	}
	g.duration(op)
	switch {
	case g.flag(op, Every, 5):
		op.Times = 3
		op.Wait = min(op.Wait, 3*second)
	case g.flag(op, Cron, 25):
		op.Times = 1
	default:
		g.retriedOutcomes(op, postponements(at.process)...)
	}
}

func postponements(receiver string) []Outcome {
	if declarationOf(receiver) != gate {
		return nil
	}
	return []Outcome{Postpone, Postpone, Postpone}
}

func (g *generator) job(op *Op, at site) {
	op.To = mail
	// The message of OnFailure is one of the accounts.
	if (!at.bound || declarationOf(at.process) == account) && g.sometimes(charge, 2) {
		op.To = charge
	}
	if at.client() && !g.oneIn(3) {
		op.Flags = append(op.Flags, Once)
	}
	if g.oneIn(3) {
		op.Body = g.body(site{depth: at.depth + 1, job: true})
	} else if g.sometimes("billing jobs", 2) {
		op.Body = g.billing(at.depth + 1)
	}
	if at.bound && traitsOf(at.process).posts && g.sometimes(string(Answer), 2) {
		answer := g.newOp(Answer)
		answer.Body = g.body(site{depth: at.depth + 1, process: at.process, bound: true, inHandler: true})
		g.retriedOutcomes(answer)
		g.limitToExisting(answer, at.process)
		op.Body = append(op.Body, answer)
	}
	g.schedule(op, true)
	g.flag(op, Urgent, 4)
	g.workDuration(op)
	g.retriedOutcomes(op, Timeout, Hang)
	g.repeat(op, at)
}

// entry describes what the consumer does with an entry.
func (g *generator) entry(op *Op, at site) {
	if g.sometimes("calling consumer", 2) {
		op.Body = g.workBody(at.depth + 1)
	}
	g.outcomes(op, 5, Refusal, Unmarked, Temporary, Progress, Permanent, Panic)
	g.flag(op, Located, 2)
	if g.sometimes("slow consumer", 3) {
		op.Takes = pick(g, 50*millisecond, 50*millisecond, 2*second)
	}
	if len(op.Outcomes) == 0 && len(op.Body) == 0 && g.sometimes("backlog", 4) {
		op.Times = pick(g, 3, 10, 40)
	}
}

// duration sometimes makes a turn slow, so that faults hit it between its calls and its commit.
func (g *generator) duration(op *Op) {
	switch {
	case g.sometimes("stall", 40):
		op.Takes = pick(g, second, 3*second, 8*second)
	case g.sometimes("slow handlers", 3):
		op.Takes = pick(g, 20*millisecond, 60*millisecond, 200*millisecond)
	}
}

func (g *generator) workDuration(op *Op) {
	if g.sometimes("slow work", 2) {
		op.Takes = pick(g, 50*millisecond, 700*millisecond, 700*millisecond, 2500*millisecond)
	}
}

// retriedOutcomes is outcomes for work that the scheduler retries.
func (g *generator) retriedOutcomes(op *Op, more ...Outcome) {
	g.outcomes(op, 4, append(more, Refusal, Unmarked, Temporary, Progress, Permanent, Panic)...)
}

// outcomes scripts the first executions of one op in n. A part of the seeds has no failing program at all.
func (g *generator) outcomes(op *Op, n int, choices ...Outcome) {
	if !g.allows("failures") && !g.allows("more failures") || !g.oneIn(n) {
		return
	}
	for range pick(g, 1, 1, 2, 3) {
		outcome := pickAllowed(g, Success, choices...)
		if outcome != Success {
			op.Outcomes = append(op.Outcomes, outcome)
		}
	}
	if len(op.Outcomes) > 0 && op.Outcomes[len(op.Outcomes)-1] != Hang {
		g.flag(op, Always, 4)
	}
}

// addPoison makes one op kill its node. Deaths are costly, so each sort of work gets an equal share of them.
func (g *generator) addPoison() {
	verb := pick(g, Call, Post, Remind, Enqueue, Append, Append, Activity)
	candidates := slices.DeleteFunc(slices.Collect(g.scenario.ops()), func(op *Op) bool {
		return op.Do != verb || op.Times > 0 || len(op.Outcomes) > 0 || op.has(Deferred)
	})
	if len(candidates) == 0 {
		return
	}
	op := pick(g, candidates...)
	op.Outcomes = []Outcome{Death}
	if verb != Call && !g.oneIn(3) { // nothing bounds the deaths that a client causes by repeating its call
		op.Flags = append(op.Flags, Always)
	}
}

func (g *generator) run(op *Op, at site) {
	op.To = order
	if at.client() && !g.oneIn(3) {
		op.Flags = append(op.Flags, Once)
	}
	op.Body = g.function(at.depth + 1)
	g.runs = append(g.runs, op)
}

// function returns the function of a workflow.
func (g *generator) function(depth int) []*Op {
	ops := g.steps(depth)
	switch last := ops[len(ops)-1].Do; {
	case last != Crash && last != Fail && depth < maxDepth && g.sometimes(string(Continue), 4):
		next := g.newOp(Continue)
		next.Body = g.function(depth + 1)
		return append(ops, next)
	case g.sometimes(string(Cleanup), 4):
		cleanup := g.newOp(Cleanup)
		cleanup.Body = []*Op{g.step(Activity, depth), g.step(pick(g, Activity, Sleep), depth)}
		cleanup.Body[0].Flags = slices.DeleteFunc(cleanup.Body[0].Flags, func(f Flag) bool { return f == Revised })
		return append(ops, cleanup)
	}
	return ops
}

// steps returns the steps of a function or a branch.
func (g *generator) steps(depth int) (ops []*Op) {
	for range 1 + g.random.IntN(3) {
		verb := pickAllowed(g, Activity, Activity, Activity, Activity, Call, Sleep, Await, Select, Child, Parallel, Parallel)
		if depth >= maxDepth && (verb == Child || verb == Parallel) {
			verb = Activity
		}
		ops = append(ops, g.step(verb, depth))
	}
	if g.sometimes(string(Crash), 12) {
		ops = append(ops, g.newOp(Crash))
	} else if g.sometimes(string(Fail), 3) {
		ops = append(ops, g.newOp(Fail))
	}
	return ops
}

func (g *generator) step(verb Verb, depth int) *Op {
	op := g.newOp(verb)
	switch verb {
	case Activity, Call:
		g.activity(op, depth)
		if !g.flag(op, Revised, 6) && op.Times == 0 && g.flag(op, Caught, 3) && depth < maxDepth {
			op.Else = []*Op{g.step(pick(g, Activity, Call), depth+1)}
		}
	case Sleep:
		op.Wait = pick(g, 500*millisecond, 5*second, 15*second)
		if g.rarely("long wait", 4) {
			op.Wait = 12 * minute
		}
	case Await, Select:
		op.Value = g.random.IntN(names)
		op.Wait = pick(g, 0, 0, 5*second, 20*second)
		if op.Wait == 0 && g.sometimes("backlog", 4) {
			op.Times = 3
		}
	case Child:
		op.To = parcel
		op.Body = g.function(depth + 1)
	case Parallel:
		for range 2 {
			branch := g.newOp(Branch)
			branch.Body = g.steps(depth + 1)
			op.Body = append(op.Body, branch)
		}
	}
	if (verb == Activity || verb == Call || verb == Child) && !g.oneIn(3) {
		op.Undo = g.newOp(pickAllowed(g, Activity, Activity, Activity, Call))
		g.activity(op.Undo, maxDepth)
		op.Undo.Times = 0
	}
	return op
}

// activity fills in a step or a call of a workflow.
func (g *generator) activity(op *Op, depth int) {
	_ = g.flag(op, Hasty, 2) || g.flag(op, Brief, 4)
	if op.Do == Call {
		op.To = g.callee(site{}, func(t traits) bool { return t.posts })
		op.Body = g.body(site{depth: depth + 1, process: op.To, bound: true, inHandler: true})
		g.outcomes(op, 5, Refusal, Temporary, Progress, Permanent, Panic)
		if timeInRelays(op.Body) >= hastyTimeout { // no retry could succeed
			op.Flags = slices.DeleteFunc(op.Flags, func(f Flag) bool { return f == Hasty })
		}
		return
	}
	if g.sometimes("calling steps", 3) {
		op.Body = g.workBody(depth + 1)
	} else {
		g.workDuration(op)
	}
	g.outcomes(op, 2, Refusal, Unmarked, Temporary, Progress, Permanent, Panic, Timeout, Hang)
	if len(op.Outcomes) > 0 && g.sometimes("pending steps", 3) { // for longer than briefPeriod
		op.Outcomes = append([]Outcome{Progress, Progress}, op.Outcomes...)
	}
	if !op.has(Hasty) && (slices.Contains(op.Outcomes, Timeout) || slices.Contains(op.Outcomes, Hang)) {
		op.Flags = append(op.Flags, Hasty) // the default timeout is a minute
	}
	if len(op.Outcomes) == 0 && op.Takes > 0 && g.sometimes("loop", 3) {
		op.Times = pick(g, 4, 12, 30)
	}
}

// timeInRelays returns how long a body waits for relays. They store no replies, so each attempt waits again.
func timeInRelays(body []*Op) (total Duration) {
	for _, op := range body {
		if op.Do != Call {
			continue
		}
		if declarationOf(op.To) == relay {
			total += op.Takes
		}
		total += timeInRelays(op.Body)
	}
	return total
}

// command fills in a signal or a cancellation for a run of an earlier program, which may begin later.
func (g *generator) command(op *Op, at site) *Op {
	if len(g.runs) == 0 {
		return nil
	}
	op.To = fmt.Sprint(order, "/", pick(g, g.runs...).ID)
	if at.client() && !g.oneIn(3) {
		op.Flags = append(op.Flags, Once)
	}
	if op.Do == Signal {
		op.Value = g.random.IntN(names)
		g.repeat(op, at)
		if at.bound && !op.has(Large) && g.scenario.Limits.PerSender == 0 && g.sometimes("backlog", 6) {
			op.Times = 110
		}
	}
	return op
}
