// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// This file generates work that waits, expires or joins a transaction. Most of it changes the programs that a scenario
// already has, so that it meets all other choices.

func (g *generator) addWaiting() {
	g.addCanceledWait()
	g.addFailingJob()
	g.addOutageOfUndo()
	g.addAcceptance()
	g.varyDelays()
	g.addWorkBeforeWaits()
	g.addDeadlines()
	g.addTransactions()
	coldsort.Stable(g.scenario.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
}

func (g *generator) addProgram(at Duration, op *Op) {
	g.scenario.Steps = append(g.scenario.Steps, Step{At: at, Node: g.random.IntN(g.scenario.Nodes), Program: op})
}

func (g *generator) opTo(do Verb, to string, body ...*Op) *Op {
	op := g.newOp(do)
	op.To = to
	op.Body = body
	return op
}

// undoable returns a step or a call with an undo.
func (g *generator) undoable(do Verb, to string, body ...*Op) *Op {
	op := g.opTo(do, to, body...)
	op.Undo = g.newOp(Activity)
	return op
}

// waits returns the outcomes of work that waits a few times.
func (g *generator) waits(choices ...Outcome) (list []Outcome) {
	for range pick(g, 1, 2, 3) {
		list = append(list, pick(g, choices...))
	}
	return list
}

// addCanceledWait cancels runs while a step or a call waits. That has charged, has called, or has done nothing.
func (g *generator) addCanceledWait() {
	for range pick(g, 0, 0, 1, 3) {
		nested := g.opTo(Call, account+"/k4")
		waiting := g.undoable(Activity, "")
		if g.oneIn(2) {
			waiting = g.undoable(Call, account+"/k3")
		}
		if waiting.Do == Call || g.oneIn(2) {
			waiting.Body = []*Op{nested}
		}
		if len(waiting.Body) > 0 && g.oneIn(3) {
			nested.Outcomes = g.waits(NotNow, NotNow, Progress, Temporary)
		} else {
			waiting.Outcomes = g.waits(NotNow, NotNow, Offline, Progress, Temporary)
		}
		if g.oneIn(4) {
			waiting.Undo = nil
		}
		start := g.opTo(Start, order, g.undoable(Activity, ""), waiting, g.newOp(Activity))
		at := g.between(0, g.span)
		g.addProgram(at, start)
		g.addProgram(at+g.between(0, 4*second), g.opTo(Cancel, fmt.Sprint(order, "/", start.ID)))
	}
}

// addFailingJob adds jobs whose last error reaches OnFailure after attempts with and without doubt.
func (g *generator) addFailingJob() {
	for range pick(g, 0, 0, 1, 3) {
		job := g.opTo(Enqueue, charge)
		job.Outcomes = append(g.waits(NotNow, NotNow, Refusal, Unmarked, Temporary, Offline), Permanent)
		if g.oneIn(2) {
			job.Flags = []Flag{Declared}
		}
		g.addProgram(g.between(0, g.span), g.opTo(Call, account+"/k1", job))
	}
}

// addOutageOfUndo lets an undo fail until the operator comes, if that is late or alarms are watched.
func (g *generator) addOutageOfUndo() {
	s := g.scenario
	late := slices.ContainsFunc(s.Steps, func(step Step) bool { return step.At > 10*minute })
	if !late && !s.Alarms || !g.oneIn(2) {
		return
	}
	step := g.undoable(Activity, "")
	step.Undo.Outcomes = []Outcome{Unmarked}
	step.Undo.Flags = []Flag{Network, Always}
	g.addProgram(g.between(0, g.span/4), g.opTo(Start, order, step, g.newOp(Fail)))
}

// addAcceptance accepts the timeouts after a restore, for one run that is overdue by then and one that is not.
func (g *generator) addAcceptance() {
	const restart = 15 * second
	for _, step := range slices.Clone(g.scenario.Steps) {
		if step.Action == nil || step.Action.Do != restoreClusterCommand || g.oneIn(3) {
			continue
		}
		accepted := step.Action.For + restart + g.between(0, 2*recovery)
		for _, wait := range []Duration{step.Action.For, accepted + recovery} {
			await := g.newOp(Await)
			await.Wait = wait
			g.addProgram(max(step.At-second, 0), g.opTo(Start, order, g.undoable(Activity, ""), await))
		}
		g.addAction(step.At+accepted, &Action{Do: acceptCommand})
		g.addAction(step.At+accepted+acceptanceDelay+second, &Action{Do: "inspect"})
		return
	}
	if g.oneIn(8) {
		g.addAction(g.between(0, g.span), &Action{Do: acceptCommand})
	}
}

// varyDelays replaces a part of all Progress by the other ways to wait.
func (g *generator) varyDelays() {
	vary := func(o *Outcome, choices ...Outcome) {
		if *o == Progress && g.oneIn(2) {
			*o = pickAllowed(g, Progress, choices...)
		}
	}
	for op := range g.scenario.ops() {
		for i := range op.Outcomes {
			if op.Do == Enqueue || op.Do == Activity {
				vary(&op.Outcomes[i], NotNow, NotNow, Offline)
			} else {
				vary(&op.Outcomes[i], NotNow)
			}
		}
		for i := range op.Marks {
			vary(&op.Marks[i], NotNow)
		}
		vary(&op.Wrap, NotNow)
	}
}

// addWorkBeforeWaits lets jobs and steps begin with other work, and then wait or continue.
func (g *generator) addWorkBeforeWaits() {
	for _, op := range slices.Collect(g.scenario.ops()) {
		if op.Do != Enqueue && op.Do != Activity || op.Times > 1 || !g.sometimes("work before waits", 3) {
			continue
		}
		for range pick(g, 1, 1, 2) {
			op.Body = slices.Insert(op.Body, 0, g.leafWork())
		}
		if g.oneIn(2) {
			op.Outcomes = append(g.waits(NotNow, NotNow, Offline, Progress), op.Outcomes...)
		}
	}
}

func (g *generator) leafWork() *Op {
	op := g.newOp(pick(g, Call, Post, Post, Enqueue, Signal))
	switch {
	case op.Do == Signal && len(g.runs) > 0:
		op.To = fmt.Sprint(order, "/", pick(g, g.runs...).ID)
		op.Value = g.random.IntN(names)
	case op.Do == Enqueue:
		op.To = mail
	case op.Do == Call:
		op.To = g.callee(site{}, func(t traits) bool { return t.posts })
	default:
		op.Do = Post
		op.To = g.callee(site{}, func(t traits) bool { return t.posts })
	}
	return op
}

// addDeadlines sets deadlines in which one attempt can succeed, so that the operator's retries end.
func (g *generator) addDeadlines() {
	s, p := g.scenario, newPlan(g.scenario)
	slowest := map[string]Duration{}
	for op := range s.ops() {
		if op.Do != Enqueue && !p.isStep(op) {
			continue
		}
		takes := op.Takes + timeInRelays(op.Body)
		slowest[p.workOf(op)] = max(slowest[p.workOf(op)], takes)
		if op.Do != Enqueue && takes < stepDeadline/2 {
			g.flag(op, Expiring, 3)
		}
	}
	for _, name := range []string{mail, charge, order, parcel} {
		if p.uses[name] && g.sometimes(deadlineOption, 2) {
			d := slowest[name] + pick(g, 4*second, 10*second)
			s.Settings = append(s.Settings, Setting{On: name, Option: deadlineOption, D: d})
		}
	}
}

func (g *generator) addTransactions() {
	for op := range g.scenario.ops() {
		joins := slices.Contains([]Verb{Post, Enqueue, Start, Signal}, op.Do) && op.Times <= 1 && !op.has(InTx)
		if !joins || !g.flag(op, Transacted, 4) {
			continue
		}
		if g.oneIn(2) {
			op.Flags = append(op.Flags, Contended)
		}
		if g.oneIn(5) {
			op.Flags = append(op.Flags, RolledBack)
		}
	}
}
