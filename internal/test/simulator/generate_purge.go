// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// This file generates work that could leave rows behind: see purge.go.

func (g *generator) addPurge() {
	s := g.scenario
	s.Purge = shortPurge
	if s.Age > 0 && !s.Engine { // its idle time is skipped
		s.Purge = longestRetention
	}
	if g.oneIn(2) {
		g.addAbandonedWork()
	}
	g.splitUnderSignal()
	coldsort.Stable(s.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
}

// addAbandonedWork adds a post or reminder that makes a call and fails, and then ends it in another way than a retry.
func (g *generator) addAbandonedWork() {
	const sender, receiver, callee = account + "/k2", account + "/k3", account + "/k4"
	turnOf := func(to string, body ...*Op) *Op {
		op := g.newOp(Call)
		op.To = to
		op.Body = body
		return op
	}
	newWork := func(do Verb) *Op {
		op := g.newOp(do)
		op.Flags = []Flag{Named}
		if do == Post {
			op.To = receiver
		}
		return op
	}
	work := newWork(pick(g, Post, Remind))
	work.Body = []*Op{turnOf(callee)}
	work.Outcomes = []Outcome{Progress, Progress}

	at := g.between(0, g.span)
	end := Step{At: at + 2*second}
	switch g.random.IntN(4) {
	case 0:
		work.Outcomes = []Outcome{Permanent}
		end.Action = &Action{Do: discardCommand}
	case 1:
		end.Action = &Action{Do: deleteCommand, On: sender}
	case 2:
		end.Program = turnOf(sender, g.newOp(Revoke))
	default:
		end.Program = turnOf(sender, newWork(work.Do))
	}
	g.scenario.Steps = append(g.scenario.Steps, Step{At: at, Program: turnOf(sender, work)}, end)
}

// splitUnderSignal reshards the accounts while a pause keeps back the signal of addLateSignal.
func (g *generator) splitUnderSignal() {
	s := g.scenario
	for _, step := range s.Steps {
		if a := step.Action; a != nil && a.Do == pauseCommand && a.For == lateSignalPause && g.oneIn(2) {
			g.addAction(step.At+2*second, &Action{Do: "reshard", On: account})
		}
	}
}
