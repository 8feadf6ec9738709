// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"maps"
	"slices"
)

// addActions adds the operator's commands, and in most seeds faults. Seeds without faults show that the commands change
// no outcome, and seeds without commands that the programs do not delay each other.
func (g *generator) addActions() {
	plan := newPlan(g.scenario)
	// A key that is restored after the cluster could be from a backup of what that has undone.
	restores := []string{restoreKeysCommand, restoreClusterCommand}
	kept := pick(g, 0, 0, 1)
	choices := slices.DeleteFunc(slices.Sorted(maps.Keys(commands)), func(name string) bool { return name == restores[1-kept] })
	choices = slices.DeleteFunc(choices, g.scenario.lacks)
	choices = slices.DeleteFunc(choices, func(name string) bool { return name == acceptCommand }) // see addAcceptance
	choices = slices.DeleteFunc(choices, func(name string) bool { return name == gatherCommand }) // see addGatherings
	// These meet the most features.
	choices = slices.Concat(choices, slices.Repeat([]string{deployCommand, "move", restores[kept]}, 3), []string{"restart", "inspect"})
	if !g.oneIn(8) {
		g.addSome(plan, choices, 2+g.random.IntN(8))
	}
	if !g.oneIn(3) {
		weighted := []string{killFault, killFault, powerFault, processFault, processFault, diskFault}
		choices = slices.DeleteFunc(append(slices.Sorted(maps.Keys(faults)), weighted...), func(name string) bool {
			return g.scenario.lacks(name) || slices.Contains(engineActions, name) || name == distantFault
		})
		g.addSome(plan, choices, 1+g.random.IntN(5))
	}
	if g.scenario.Engine && !g.oneIn(4) {
		choices = slices.DeleteFunc(append(slices.Clone(engineActions), lostRepliesFault), func(name string) bool {
			return name == lossyFailoverFault && g.scenario.does(restoreKeysCommand) // it is like a restore of the cluster
		})
		g.addSome(plan, choices, 2+g.random.IntN(5))
	}
	if g.oneIn(2) {
		g.addAction(g.span+recovery, &Action{Do: "inspect"})
	}
	// An operator who comes late finds work that has used up all of its default attempts, above all after a bad deploy.
	odds := 12
	for a := range g.scenario.actions() {
		if a.Build.incomplete(plan) {
			odds = 2
		}
	}
	if g.oneIn(odds) {
		g.addAction(13*minute, &Action{Do: pick(g, "retry-dead", discardCommand, discardCommand)})
	}
}

func (g *generator) addSome(p *plan, choices []string, n int) {
	// A few kinds of actions recur, since many bugs need the same one twice.
	var chosen []string
	for range 1 + g.random.IntN(5) {
		chosen = append(chosen, pick(g, choices...))
	}
	for range n {
		at, busy := g.moment()
		if a := (&Action{Do: pick(g, chosen...)}); g.fill(p, a, busy) {
			g.addAction(at, a)
		}
	}
}

func (g *generator) addAction(at Duration, a *Action) {
	g.scenario.Steps = append(g.scenario.Steps, Step{At: at, Node: g.random.IntN(g.scenario.Nodes), Action: a})
	switch {
	case a.Do == processFault && g.oneIn(2): // a cluster may look healthy afterwards, until it has to fail over
		g.addAction(at+12*second, &Action{Do: pick(g, killFault, "restart"), For: 30 * second})
	case a.Do == restoreKeysCommand && g.oneIn(2): // keys are restored because something has happened to them
		g.addAction(at+a.For-second, &Action{Do: deleteCommand, On: pick(g, "account/k0", "account/k1", "account/k2")})
	}
}

// moment is usually just after the start of a program or another action, while that is at work. busy is the process
// that such a program begins with, or "".
func (g *generator) moment() (at Duration, busy string) {
	if g.oneIn(4) {
		return g.between(0, 2*g.span), ""
	}
	step := pick(g, g.scenario.Steps...)
	if op := step.Program; op != nil && (op.Do == Call || op.Do == Cast || op.Do == Post) {
		busy = addressOf(op, 0)
	}
	return step.At + pick(g, 0, millisecond, 2*millisecond, 5*millisecond, 15*millisecond, 100*millisecond), busy
}

// fill chooses the arguments of an action. It returns false if there is nothing to apply it to.
func (g *generator) fill(p *plan, a *Action, busy string) bool {
	choose := func(fits func(string) bool, choices ...string) bool {
		choices = slices.DeleteFunc(choices, func(c string) bool { return !p.declares(declarationOf(c)) || !fits(c) })
		if len(choices) > 0 {
			a.On = pick(g, choices...)
		}
		if slices.Contains(choices, busy) {
			a.On = busy
		}
		return a.On != ""
	}
	all := func(string) bool { return true }
	stored := func(address string) bool { return traitsOf(address).stored() }
	if faults[a.Do] != nil {
		a.N = g.random.IntN(100)
		a.For = pick(g, 300*millisecond, 2*second, 2*second, 6*second, 6*second, 15*second)
		if g.scenario.Alarms && g.oneIn(2) {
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
	case deleteBuiltinCommand, editBuiltinCommand:
		a.N = g.random.IntN(100)
		if a.Do == editBuiltinCommand {
			a.For = 3 * second
		}
		return choose(all, runsKind, jobsKind)
	case stopTreeCommand:
		a.N = g.random.IntN(2)
		a.For = 2 * second
		return choose(all, desk)
	case pauseCommand:
		a.For = pick(g, 2*second, 12*second)
		return g.oneIn(3) || choose(all, mail, charge, order, consumer) // without a type, it pauses all work
	case "drain":
		a.For = pick(g, 0, 5*second)
	case restoreKeysCommand, restoreClusterCommand:
		a.N = pick(g, 0, 0, 1)
		a.For = pick(g, 3*second, 12*second, 25*second)
	case "retry-run", "cancel-run", "abandon-run", "settle-run", "delete-run", "inspect":
		a.N = g.random.IntN(100)
	}
	return true
}

// addGatherings moves all leaders and shards to one node and back, amid the other actions.
func (g *generator) addGatherings() {
	if g.scenario.lacks(gatherCommand) || !g.oneIn(3) {
		return
	}
	for range 1 + g.random.IntN(2) {
		at, _ := g.moment()
		at = max(at-g.between(0, 4*second), 0) // the nodes take a moment to agree
		g.addAction(at, &Action{Do: gatherCommand, For: pick(g, 3*second, 6*second, 15*second, 40*second)})
	}
}

// addDistantBackup adds a backup between distant nodes: in some seeds amid the other faults, and in others after them.
func (g *generator) addDistantBackup() {
	if !g.oneIn(8) {
		return
	}
	at := pick(g, g.between(0, g.span), g.span+3*recovery, g.span+3*recovery)
	g.addAction(at, &Action{Do: distantFault, N: g.random.IntN(100)})
	for i := range Duration(commandTimeout / second) { // only a writer ends a hold
		g.addProgram(at+i*second, g.opTo(Call, account+pick(g, "/k0", "/k1", "/k2", "/k3", "/k4"), g.newOp(Append)))
	}
}
