// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/banyan-go/banyan/internal/coldsort"
)

const (
	programsPerSeed = 100
	longestSpan     = 30 * second
	// smallOutbox holds the posts and jobs of any one turn, if it makes no burst.
	smallOutbox = 40
)

// generator derives a scenario from a seed. It tests in a swarm: each seed enables a random part of all choices, so
// that those which it has meet each other often.
type generator struct {
	large    bool // the current program has an op with large messages
	random   *rand.Rand
	scenario *Scenario
	enabled  map[string]bool
	// share is the probability that a choice is enabled.
	share float64
	// span is the time in which programs begin. In a short one, their turns and commits overlap.
	span   Duration
	lastID int
	// ranked lists the processes. A process calls only later ones, so that calls form no cycle.
	ranked []string
	// runs are the ops that start a workflow.
	runs []*Op
	// costly limits the ops that take much time to simulate.
	costly map[string]int
}

// Generate returns the scenario of a seed.
func Generate(seed uint64) *Scenario {
	g := &generator{
		random:   rand.New(rand.NewPCG(seed, 0)),
		scenario: &Scenario{Seed: seed},
		enabled:  map[string]bool{},
		costly:   map[string]int{"burst": 2, "fan-out": 2, "long wait": 2},
	}
	g.share = pick(g, 0.35, 0.5, 0.7)
	s := g.scenario
	s.Engine = seed%7 >= 5 // the modulus differs from those of the other choices by seed
	s.Nodes = pick(g, 3, 3, 3, 5)
	s.Alarms = g.oneIn(3)
	s.First = g.build(false)
	if g.allows("short lanes") {
		s.Limits.Lane = 4
	}
	if g.sometimes("small outbox", 2) {
		s.Limits.PerSender = smallOutbox
	}
	s.Carries = g.oneIn(3)
	if g.allows("few positions") {
		s.Limits.Positions = fewPositions
	}
	g.span = pick(g, longestSpan, longestSpan, longestSpan, 4*second)
	g.rankProcesses()
	for range programsPerSeed {
		program := g.program()
		s.Steps = append(s.Steps, Step{At: g.between(0, g.span), Node: g.random.IntN(s.Nodes), Program: program})
	}
	if g.oneIn(4) {
		g.addPoison()
	}
	g.addChains()
	g.addSettings()
	g.addActions()
	g.addCanary()
	g.shortenRetention()
	g.delaySomePrograms()
	coldsort.Stable(s.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	// Idle time is not skipped with a monitor, a cron job or wrong clocks.
	if g.oneIn(4) && !s.Alarms && !s.sets(payout, cronOption) && !s.shiftsClocks() {
		s.Age = pick(g, 3*hour, 26*hour)
		if s.Engine && !g.oneIn(4) { // the renewals of its leases are not skipped
			s.Age = 3 * hour
		}
	}
	s.AbsentReads = g.oneIn(3)
	s.Devices = s.Seed%5 < 2
	s.Shifts = s.Seed%3 == 1
	g.addLateSignal()
	if g.oneIn(3) {
		s.Limits.Memory = pick(g, 128<<10, 512<<10, 4<<20)
	}
	g.addPurge()
	g.addWaiting()
	g.addLongSteps()
	g.oneIn(2) // the fixed seeds were chosen with this draw
	g.addDistantBackup()
	g.addUnordered()
	g.addKeys()
	g.addPremises()
	g.addTimers()
	g.addCronFailures()
	g.addReleases()
	s.Members = g.oneIn(2)
	g.addStoredCasts()
	g.addGatherings()
	coldsort.Stable(s.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	return s
}

// delaySomePrograms moves a tenth of the programs to when the cluster must have recovered from the death of a node.
func (g *generator) delaySomePrograms() {
	var restarted Duration
	kills := func(op *Op) bool { return slices.Contains(op.Outcomes, Death) }
	isPoison := func(program *Op) bool { return slices.ContainsFunc(slices.Collect(program.all()), kills) }
	for _, step := range g.scenario.Steps {
		if a := step.Action; a != nil && (a.Do == killFault || a.Do == powerFault) {
			restarted = max(restarted, step.At+a.For)
		} else if isPoison(step.Program) {
			restarted = max(restarted, step.At+recovery)
		}
	}
	for i, step := range g.scenario.Steps {
		if restarted > 0 && step.Program != nil && !isPoison(step.Program) && g.oneIn(10) {
			g.scenario.Steps[i].At = restarted + recovery + g.between(2*second, 15*second)
		}
	}
}

// allows reports whether this seed has enabled a choice.
func (g *generator) allows(choice string) bool {
	if _, decided := g.enabled[choice]; !decided {
		g.enabled[choice] = g.random.Float64() < g.share
	}
	return g.enabled[choice]
}

func (g *generator) oneIn(n int) bool { return g.random.IntN(n) == 0 }

// sometimes reports whether to use a choice now: one time in n, if it is enabled.
func (g *generator) sometimes(choice string, n int) bool { return g.allows(choice) && g.oneIn(n) }

// rarely is sometimes for a costly choice. It is enabled in fewer seeds, and used only a few times.
func (g *generator) rarely(choice string, n int) bool {
	if !g.allows(choice) || !g.allows(choice+" too") || g.costly[choice] == 0 || !g.oneIn(n) {
		return false
	}
	g.costly[choice]--
	return true
}

func (g *generator) between(from, to Duration) Duration {
	return from + Duration(g.random.Int64N(int64((to-from)/millisecond)+1))*millisecond
}

func pick[T any](g *generator, choices ...T) T { return choices[g.random.IntN(len(choices))] }

// pickAllowed returns one of the choices that are enabled, or else the fallback.
func pickAllowed[T ~string](g *generator, fallback T, choices ...T) T {
	allowed := slices.DeleteFunc(slices.Clone(choices), func(choice T) bool { return !g.allows(string(choice)) })
	if len(allowed) == 0 {
		return fallback
	}
	return pick(g, allowed...)
}

func (g *generator) rankProcesses() {
	all := []string{"account/k0", "hub", "desk/0", "account/k1", "ledger/k0", "relay/k0", "session/k0", "gate/k0", "account/k2",
		"desk/1", "account/k3", "ledger/k1", "account/k4", "vault/k0", "vault/k1", "cache/k0", "draft/k0"}
	g.ranked = slices.DeleteFunc(all, func(address string) bool {
		return declarationOf(address) != account && !g.allows(declarationOf(address))
	})
}

func (g *generator) build(deployed bool) Build {
	// A build that retypes needs the fields of the one that it converts from.
	b := Build{Shape: pickAllowed(g, Wider, Wider, Original)}
	if g.allows("retyping") {
		b.Shape = pick(g, Wider, Retyped)
	}
	b.Revised = g.sometimes("revised workflows", 2)
	b.Renamed = deployed && g.sometimes("renamed index", 2)
	if g.sometimes("fewer indexes", 2) {
		b.Without = append(b.Without, indexes)
	}
	for _, name := range []string{consumer, mail, order, parcel} {
		if deployed && g.sometimes("fewer declarations", 3) {
			b.Without = append(b.Without, name)
		}
	}
	return b
}

// addSettings chooses options for the declarations that the programs use. Limits are small, so that they are reached.
func (g *generator) addSettings() {
	uses := newPlan(g.scenario).uses
	uses[payout] = true
	set := func(on, option string, n int, d Duration) {
		if uses[on] && g.sometimes(option, 2) {
			g.scenario.Settings = append(g.scenario.Settings, Setting{on, option, n, d})
		}
	}
	setRetries := func(on string) {
		if g.oneIn(4) {
			set(on, "RetryFor", 0, pick(g, 2*second, 10*second))
		} else {
			set(on, "MaxAttempts", pick(g, 1, 2, 2, 3), 0)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(processTraits)) {
		traits := processTraits[kind]
		if traits.keyed {
			set(kind, "Shards", pick(g, 1, 4), 0)
			set(kind, "Idle", 0, pick(g, 100*millisecond, 2*second))
			set(kind, "StartTimeout", 0, 2*second)
		}
		if traits.posts {
			setRetries(kind)
			set(kind, "KeepReceipts", 0, pick(g, hour, 48*hour))
		}
		if kind != desk && g.oneIn(3) {
			set(kind, pick(g, "Role", "Zone"), 0, 0)
		}
	}
	set(hub, "Prefer", 2, 0)
	if g.scenario.sets(hub, "Prefer") {
		set(hub, "Takeover", 0, 0)
	}
	set(desk, pick(g, "Spread", "Apart"), 0, 0)
	set(desk, pick(g, "Capacity", "Priority"), 2, 0)
	for _, job := range []string{mail, charge, order, parcel} {
		setRetries(job)
		set(job, "Concurrency", pick(g, 2, 4), 0)
		set(job, "Limit", pick(g, 1, 3), 0)
		set(job, "LimitBy", pick(g, 0, 1, 2), 0)
		set(job, "Rate", pick(g, 5, 20), second)
		set(job, "Grace", 0, pick(g, second, 10*second))
		set(job, pick(g, "Role", "Zone"), 0, 0)
	}
	for _, job := range []string{mail, charge} {
		set(job, "Interruptible", 0, 0)
		// Without it, each attempt that times out costs a minute.
		if uses[job] && !g.oneIn(8) {
			g.scenario.Settings = append(g.scenario.Settings, Setting{On: job, Option: "JobTimeout", D: 8 * second})
		}
	}
	if g.oneIn(3) {
		set(order, "JobTimeout", 0, 20*second)
	}
	for _, name := range []string{journal, order, parcel} {
		set(name, keepOption, 0, 90*minute)
	}
	if g.oneIn(2) {
		set(payout, cronOption, 0, 0)
	}
}
