// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"maps"
	"slices"
)

// addActions adds the operator's commands, and in most seeds faults. The others show that the commands alone change no
// outcome.
func (g *generator) addActions() {
	plan := newPlan(g.scenario)
	// A key that is restored after the cluster could be from a backup of what that has undone.
	excluded := pick(g, restoreKeysCommand, restoreClusterCommand)
	choices := slices.DeleteFunc(slices.Sorted(maps.Keys(commands)), func(name string) bool { return name == excluded })
	// These meet the most features.
	choices = append(choices, deployCommand, deployCommand, "restart", "move", "move", "retry-dead", "cancel-run")
	g.addSome(plan, choices, 2+g.random.IntN(8))
	if !g.oneIn(3) {
		choices := append(slices.Sorted(maps.Keys(faults)), killFault, killFault, processFault, processFault)
		g.addSome(plan, choices, 1+g.random.IntN(5))
	}
	// An operator who comes late finds work that has used up all of its default attempts.
	if g.oneIn(8) {
		late := &Action{Do: pick(g, "retry-dead", discardCommand, discardCommand)}
		g.scenario.Steps = append(g.scenario.Steps, Step{At: 13 * minute, Action: late})
	}
}

func (g *generator) addSome(p *plan, choices []string, n int) {
	// A few kinds of actions recur, since many bugs need the same one twice.
	var chosen []string
	for range 1 + g.random.IntN(5) {
		chosen = append(chosen, pick(g, choices...))
	}
	for range n {
		a := &Action{Do: pick(g, chosen...)}
		if g.fill(p, a) {
			g.scenario.Steps = append(g.scenario.Steps, Step{At: g.moment(), Node: g.random.IntN(g.scenario.Nodes), Action: a})
		}
	}
}

// moment is usually just after the start of a program or another action, while that is at work.
func (g *generator) moment() Duration {
	if g.oneIn(4) {
		return g.between(0, 2*span)
	}
	return pick(g, g.scenario.Steps...).At + pick(g, 0, millisecond, 2*millisecond, 5*millisecond, 15*millisecond, 100*millisecond)
}

// fill chooses the arguments of an action. It returns false if there is nothing to apply it to.
func (g *generator) fill(p *plan, a *Action) bool {
	w := &world{plan: p}
	choose := func(fits func(string) bool, choices ...string) bool {
		choices = slices.DeleteFunc(choices, func(c string) bool { return !w.declares(declarationOf(c)) || !fits(c) })
		if len(choices) > 0 {
			a.On = pick(g, choices...)
		}
		return a.On != ""
	}
	all := func(string) bool { return true }
	stored := func(address string) bool { return traitsOf(address).stored() }
	if faults[a.Do] != nil {
		a.N = g.random.IntN(100)
		a.For = pick(g, 300*millisecond, 2*second, 2*second, 6*second, 6*second, 15*second)
		if g.scenario.Alarms && g.oneIn(3) {
			a.For = lasting + 20*second
		}
		return true
	}
	switch a.Do {
	case deployCommand:
		a.Build = g.build(true)
		a.N = pick(g, 0, 1, 2)
	case "move":
		return choose(all, slices.Concat(p.addresses(), []string{account, desk, runsKind, jobsKind})...)
	case "reshard":
		return choose(func(kind string) bool { return kind != runsKind }, account, account, ledger, session, cache, jobsKind)
	case "set", deleteCommand:
		return choose(stored, p.addresses()...)
	case "prune":
		return choose(all, account, ledger, session)
	case deleteBuiltinCommand:
		a.N = g.random.IntN(100)
		return choose(all, runsKind, jobsKind)
	case "stop-tree":
		a.N = g.random.IntN(2)
		a.For = 2 * second
		return choose(all, desk)
	case "pause-jobs":
		a.For = pick(g, 2*second, 12*second)
		return choose(all, mail, charge, order)
	case "drain":
		a.For = pick(g, 0, 5*second)
	case restoreKeysCommand, restoreClusterCommand:
		a.N = pick(g, 0, 0, 1)
		a.For = pick(g, 3*second, 12*second, 25*second)
	case "retry-run", "cancel-run", "abandon-run", "inspect":
		a.N = g.random.IntN(100)
	}
	return true
}
