// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/supervisor"
)

// model is a cluster in which planners and nodes are values. Messages wait for as long as chance wants, and nodes,
// planners and children end in the middle of every step. What runs is checked after each.
type model struct {
	random *rand.Rand
	tree   *Spec
	bug    bug
	faults []string

	token    uint64 // the last one that was given
	head     TreeRow
	rows     map[string]TreeRow // as stored
	planners []*modelPlanner    // the last one is the present one; those before do not know it
	nodes    map[banyan.Atom]*modelNode
	tokens   map[string]uint64 // the highest by which a child has run
	starts   []string          // since the last quiet moment
	stops    []string
}

// bug is a mistake that is made on purpose, to see that the model finds it.
type bug int

const (
	noBug           bug = iota
	anybodyWrites       // a write does not compare the planner's token
	anybodyCommands     // a node obeys a planner that is over
	nodesAreBuried      // a node that is not heard of counts as dead
	stopsAreAssumed     // a child counts as stopped when its node has been told
	manyBugs
)

// modelPlanner is one who plans, or believes that it does.
type modelPlanner struct {
	*Tree
	claim uint64
	told  map[banyan.Atom][]Order // on their way, in order
}

// modelNode is a node's agent.
type modelNode struct {
	name     banyan.Atom
	agent    uint64 // 0: it has no lease
	draining bool
	claim    uint64 // the highest planner's that it has heard
	runs     map[string]uint64
	last     map[string]Status
	reports  []Status
}

func newModel(random *rand.Rand, s supervisor.Strategy, b bug) *model {
	m := &model{random: random, bug: b, rows: map[string]TreeRow{}, nodes: map[banyan.Atom]*modelNode{}, tokens: map[string]uint64{},
		tree: &Spec{Rules: supervisor.Settings{Strategy: s, Intensity: 1000, Period: time.Second}}}
	for _, ids := range [][]string{{"a/0", "a/1", "a/2", "a/3"}, {"b"}, {"c/0", "c/1", "c/2"}} {
		m.tree.Children = append(m.tree.Children, ChildSpec{IDs: ids, Want: Process{Group: ids[0][:1]}})
	}
	for _, n := range []banyan.Atom{"n1", "n2", "n3"} {
		m.nodes[n] = &modelNode{name: n}
		m.join(m.nodes[n])
	}
	m.elect()
	return m
}

func (m *model) fault(format string, args ...any) {
	m.faults = append(m.faults, fmt.Sprintf(format, args...))
}

// planner is the present one.
func (m *model) planner() *modelPlanner { return m.planners[len(m.planners)-1] }

// join gives a node a new token. All planners that still believe in themselves tell it everything.
func (m *model) join(n *modelNode) {
	m.token++
	*n = modelNode{name: n.name, agent: m.token, draining: n.draining, runs: map[string]uint64{}, last: map[string]Status{}}
	for _, p := range m.planners {
		p.told[n.name] = p.Orders()
	}
}

func (m *model) sight() *View {
	see := &View{Agents: map[banyan.Atom]uint64{}}
	for _, name := range slices.Sorted(maps.Keys(m.nodes)) {
		n := m.nodes[name]
		state := cluster.Up
		if n.draining {
			state = cluster.Draining
		}
		see.Members = append(see.Members, cluster.Member{Name: name, State: state})
		if n.agent != 0 {
			see.Agents[name] = n.agent
		}
	}
	buried := banyan.Atom("")
	if m.bug == nodesAreBuried && m.random.IntN(20) == 0 {
		buried = "n2"
	}
	see.Gone = func(node banyan.Atom, agent uint64) bool { return m.nodes[node].agent != agent || node == buried }
	return see
}

// store writes what a planner wants. It is false when that one is over.
func (m *model) store(p *modelPlanner, changes []Change) bool {
	if m.head.Token != p.claim && m.bug != anybodyWrites {
		return false
	}
	for _, c := range changes {
		if c.child == nil {
			m.head = c.Row
		} else {
			m.rows[c.child.ID] = c.Row
		}
	}
	p.Stored(changes)
	return true
}

// plan is one settling of a planner; sometimes it is broken off between two steps.
func (m *model) plan(p *modelPlanner, whole bool) {
	for see := m.sight(); ; {
		changes, orders := p.Next(see)
		for _, n := range see.Members {
			p.told[n.Name] = append(p.told[n.Name], orders...)
		}
		if m.bug == stopsAreAssumed {
			for _, o := range orders {
				if !o.Run {
					p.byID[o.Child].process = halted
				}
			}
		}
		if len(changes) == 0 || !whole && m.random.IntN(10) == 0 {
			return
		}
		if !m.store(p, changes) {
			m.end(p)
			return
		}
	}
}

// end is that of a planner which has heard that it is over. The present one has a successor at once.
func (m *model) end(p *modelPlanner) {
	if p == m.planner() {
		m.elect()
	}
	m.planners = slices.DeleteFunc(m.planners, func(o *modelPlanner) bool { return o == p })
}

// elect makes another planner, which knows only what is stored.
func (m *model) elect() {
	m.token++
	m.head.Token = m.token
	m.planners = append(m.planners, &modelPlanner{NewTree(m.tree, m.head, maps.Clone(m.rows)), m.token, map[banyan.Atom][]Order{}})
}

// deliver has a node carry out an order, as a keeper does.
func (m *model) deliver(p *modelPlanner, n *modelNode) bool {
	if len(p.told[n.name]) == 0 || n.agent == 0 {
		return false
	}
	o := p.told[n.name][0]
	p.told[n.name] = p.told[n.name][1:]
	if p.claim < n.claim && m.bug != anybodyCommands {
		return true
	}
	n.claim = max(n.claim, p.claim)
	if o.Node != n.name || o.Agent != n.agent {
		return true
	}
	if at, runs := n.runs[o.Child]; runs && (!o.Run || at != o.Token) {
		delete(n.runs, o.Child)
		m.stops = append(m.stops, o.Child)
	}
	last := n.last[o.Child]
	switch _, runs := n.runs[o.Child]; {
	case !o.Run:
		n.say(o.Child, o.Token, ChildStopped)
	case runs:
		n.say(o.Child, o.Token, ChildStarted)
	case last.Token == o.Token && last.State > ChildStopped:
		n.reports = append(n.reports, last)
	default:
		m.start(n, o.Child, o.Token)
		n.say(o.Child, o.Token, ChildStarted)
	}
	return true
}

func (n *modelNode) say(child string, token uint64, state int) {
	n.last[child] = Status{Child: child, Token: token, State: state}
	n.reports = append(n.reports, n.last[child])
}

// start checks what must never be: two who run, or a token that was there.
func (m *model) start(n *modelNode, child string, token uint64) {
	for _, o := range m.nodes {
		if at, runs := o.runs[child]; runs && o.agent != 0 {
			m.fault("%s starts on %s with %d, and runs on %s with %d", child, n.name, token, o.name, at)
		}
	}
	if token < m.tokens[child] {
		m.fault("%s starts with %d after %d", child, token, m.tokens[child])
	}
	m.tokens[child], n.runs[child] = token, token
	m.starts = append(m.starts, child)
}

// hear gives the present planner a report.
func (m *model) hear(n *modelNode) bool {
	if len(n.reports) == 0 || n.agent == 0 {
		return false
	}
	p := m.planner()
	changes, _, _ := p.heard(n.reports[0])
	if m.store(p, changes) {
		n.reports = n.reports[1:]
	}
	return true
}

// exit is the end of a child by itself.
func (m *model) exit(n *modelNode, child string, crash bool) {
	token := n.runs[child]
	number, transient := m.planner().Child(child).number, child[0] == 'c'
	switch {
	case transient && !crash:
		delete(n.runs, child)
		n.say(child, token, ChildEnded)
	case !m.tree.RestartsAlone(number):
		delete(n.runs, child)
		n.say(child, token, ChildCrashed)
	}
}

// calm lets everything come to rest.
func (m *model) calm() {
	for range 10000 {
		busy := len(m.planners) > 1
		for _, p := range slices.Clone(m.planners) {
			if p != m.planner() {
				m.end(p)
			}
		}
		m.plan(m.planner(), true)
		for _, name := range slices.Sorted(maps.Keys(m.nodes)) {
			n := m.nodes[name]
			if n.agent == 0 {
				m.join(n)
			}
			for m.deliver(m.planner(), n) {
				busy = true
			}
			for m.hear(n) {
				busy = true
			}
		}
		if !busy {
			return
		}
	}
	m.fault("it does not come to rest")
}

func (m *model) where(child string) (on []banyan.Atom) {
	for _, n := range m.nodes {
		if _, runs := n.runs[child]; runs {
			on = append(on, n.name)
		}
	}
	return on
}

// run lets chance do what it wants for a while, then all comes to rest, and those run that are to.
func (m *model) run() {
	stopped := map[string]bool{}
	for step := 0; step < 400 && len(m.faults) == 0; step++ {
		n := m.nodes[banyan.Atom(fmt.Sprint("n", 1+m.random.IntN(3)))]
		p := m.planners[m.random.IntN(len(m.planners))]
		switch k := m.random.IntN(100); {
		case k < 40:
			m.deliver(p, n)
		case k < 70:
			m.hear(n)
		case k < 85:
			m.plan(p, false)
		case k < 87:
			m.elect()
		case k < 88:
			m.end(p)
		case k < 90: // the node dies, or loses its lease
			n.agent, n.runs, n.reports = 0, map[string]uint64{}, nil
		case k < 92:
			m.join(n)
		case k < 93:
			n.draining = !n.draining
		case k < 98:
			if running := slices.Sorted(maps.Keys(n.runs)); len(running) > 0 {
				m.exit(n, running[m.random.IntN(len(running))], m.random.IntN(2) == 0)
			}
		default: // somebody stops one
			c := p.Children[m.random.IntN(len(p.Children))]
			row := c.Row
			row.Rest = RestStopped
			if m.store(p, []Change{{c, row}}) {
				stopped[c.ID] = true
			}
		}
	}
	for _, n := range m.nodes {
		n.draining = false
	}
	m.calm()
	for _, c := range m.planner().Children {
		on, rest := m.where(c.ID), m.rows[c.ID].Rest
		if len(on) != 1 && rest == RestNone || len(on) > 0 && rest != RestNone || stopped[c.ID] && rest != RestStopped {
			m.fault("%s is on %v in the end, its row says %+v", c.ID, on, m.rows[c.ID])
		}
	}
}

// TestPlannersAndNodesEnd: whatever ends in the middle of whatever step, no child runs twice, tokens rise, and in the
// end all run that are to, and no others.
func TestPlannersAndNodesEnd(t *testing.T) {
	for seed := range uint64(600) {
		m := newModel(rand.New(rand.NewPCG(seed, 1)), supervisor.Strategy(seed%3), noBug)
		m.run()
		if len(m.faults) > 0 {
			t.Fatalf("seed %d, %v: %v", seed, m.tree.Rules.Strategy, m.faults)
		}
	}
}

// TestModelFindsBugs: the test above would fail if the planner or a node did what it must not.
func TestModelFindsBugs(t *testing.T) {
	for b := noBug + 1; b < manyBugs; b++ {
		found := false
		for seed := uint64(0); seed < 600 && !found; seed++ {
			m := newModel(rand.New(rand.NewPCG(seed, 1)), supervisor.Strategy(seed%3), b)
			m.run()
			found = len(m.faults) > 0
		}
		if !found {
			t.Errorf("bug %d is not found", b)
		}
	}
}

// TestStrategiesOverNodes: who is stopped and started with a child that crashes, and in which order.
func TestStrategiesOverNodes(t *testing.T) {
	for _, c := range []struct {
		strategy     supervisor.Strategy
		crashes      string
		stops, start string // the declared children, in order
	}{
		{supervisor.OneForAll, "b", "ca", "abc"},
		{supervisor.OneForAll, "a/2", "cba", "abc"},
		{supervisor.RestForOne, "a/0", "cb", "abc"},
		{supervisor.RestForOne, "b", "c", "bc"},
	} {
		m := newModel(rand.New(rand.NewPCG(1, 1)), c.strategy, noBug)
		m.calm()
		if got := inOrder(m.starts); got != "abc" {
			t.Errorf("%v: first they start in the order %s", c.strategy, got)
		}
		m.starts, m.stops = nil, nil
		m.exit(m.nodes[m.where(c.crashes)[0]], c.crashes, true)
		m.calm()
		if stops, starts := inOrder(m.stops), inOrder(m.starts); stops != c.stops || starts != c.start {
			t.Errorf("%v, %s crashes: %s stop and %s start, want %s and %s", c.strategy, c.crashes, stops, starts, c.stops, c.start)
		}
		if len(m.faults) > 0 {
			t.Error(m.faults)
		}
	}
}

// TestStartInOrderAgain: when all nodes were away at once, the tree starts in the order of its children, whatever its
// strategy is.
func TestStartInOrderAgain(t *testing.T) {
	m := newModel(rand.New(rand.NewPCG(1, 1)), supervisor.OneForOne, noBug)
	m.calm()
	for _, n := range m.nodes {
		m.join(n)
	}
	m.starts = nil
	m.calm()
	if got := inOrder(m.starts); got != "abc" || len(m.faults) > 0 {
		t.Errorf("they start in the order %s; %v", got, m.faults)
	}
}

// inOrder gives the declared children of a list of copies, each time that another one follows.
func inOrder(list []string) (order string) {
	for _, id := range list {
		if order == "" || order[len(order)-1] != id[0] {
			order += id[:1]
		}
	}
	return order
}

// TestNodesBefore: a node that was to have a shard, and has not started it, has not asked for what was left. So the
// next one is told who else may have that.
func TestNodesBefore(t *testing.T) {
	row := TreeRow{}
	for _, c := range []struct {
		from banyan.Atom
		want string
	}{{"a", "a"}, {"b", "a b"}, {"a", "b a"}, {"", "b a"}, {"c", "b a c"}} {
		row.From = c.from
		row.Before = row.before()
		if row.Before != c.want {
			t.Errorf("behind %q: %q", c.from, row.Before)
		}
	}
	for i := range 20 {
		row.From = banyan.Atom(fmt.Sprint("n", i))
		row.Before = row.before()
	}
	if row.Before != "n12 n13 n14 n15 n16 n17 n18 n19" {
		t.Error(row.Before)
	}
}

func TestMoveOverridesAMoveAway(t *testing.T) {
	for _, stopping := range []bool{false, true} {
		m := newModel(rand.New(rand.NewPCG(1, 1)), supervisor.OneForOne, noBug)
		leaving := TreeRow{Node: "n1", Agent: m.nodes["n1"].agent, Token: 9, To: "n2", Again: stopping}
		tree := NewTree(m.tree, TreeRow{}, map[string]TreeRow{"b": leaving})
		tree.Stored(tree.Move("b", "n1"))
		if stopping {
			tree.Report("n1", 0, nil, []Status{{Child: "b", Token: 9, State: ChildStopped}}, 0)
		}
		changes, _ := tree.Next(m.sight())
		tree.Stored(changes)
		if row := tree.Child("b").Row; row.Node != "n1" || row.To != "" || row.Again {
			t.Errorf("stopping %v: got %+v", stopping, row)
		}
	}
}
