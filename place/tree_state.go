// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/place/internal/store"
	"github.com/banyan-go/banyan/supervisor"
)

// treeState decides what is to be done about a tree. It has no process, clock or network: what is stored, what the
// nodes say and who they are comes in; what to store and what to tell the nodes comes out of next. A child runs at
// most where its row says, since the row gets another node only when the one before has stopped it, or has lost its
// token.
type treeState struct {
	t        *Supervisor
	head     treeRow
	children []*childState // in the order in which they start
	byID     map[string]*childState
	restarts map[banyan.Atom]nodeRestarts
}

// childState is one copy of a child.
type childState struct {
	id      string
	number  int        // of its declaration
	part    store.Part // of a shard
	step    splitStep  // likewise
	row     treeRow
	process processState
	began   bool                   // it has been started by the token of its row, as far as the nodes have said
	order   order                  // the last one that was given; zero: none
	nowhere bool                   // no node may have it at the moment
	lost    string                 // why changes were lost when it was last stopped on request
	failed  []banyan.Atom          // where it did not work
	unknown map[banyan.Atom]uint64 // nodes whose program has no such child, by their agents' tokens
}

// processState is what is known of a child where its row says.
type processState uint8

const (
	unknown processState = iota // its node has not said yet: it may run
	halted
	started
)

// nodeRestarts are the last restarts of the tree's children on one node.
type nodeRestarts struct {
	round uint64
	at    []time.Duration // on the planner's clock
}

// change is a row to be stored: a child's, or with nil that of the tree itself.
type change struct {
	child *childState
	row   treeRow
}

func (c change) id() string {
	if c.child == nil {
		return ""
	}
	return c.child.id
}

// sight is how the cluster looks at one moment.
type sight struct {
	members []cluster.Member
	agents  map[banyan.Atom]uint64 // the nodes that run children, and the tokens by which they do
	// gone reports whether an agent has surely lost its token: then its children have ended.
	gone func(node banyan.Atom, agent uint64) bool
	// early: this node has just begun, and others have not. What does not run in this round yet waits for them.
	early bool
	// updated are the nodes that shards of entities go to in a rolling update; nil: there is none.
	updated []banyan.Atom
	rows    locality
}

func newTreeState(t *Supervisor, head treeRow, rows map[string]treeRow) *treeState {
	s := &treeState{t: t, head: head, byID: map[string]*childState{}, restarts: map[banyan.Atom]nodeRestarts{}}
	for i, d := range t.children { // rows of others are for nodes whose program has these
		for n, id := range d.ids() {
			c := &childState{id: id, number: i, part: store.Part{Number: n, Of: d.copies}, row: rows[id]}
			s.children, s.byID[id] = append(s.children, c), c
		}
	}
	for i := 0; i < len(s.children); i++ {
		if c := s.children[i]; c.row.Rest == restSplit {
			s.addSuccessors(c, rows)
		}
	}
	return s
}

// wanted reports whether a child is to run, if the tree is.
func (c *childState) wanted() bool { return c.row.Rest == restNone }

// placed reports whether a child has its place in the present round of the tree, and keeps it.
func (s *treeState) placed(c *childState) bool {
	return c.row.Node != "" && c.row.Round == s.head.Round && !c.row.Again
}

func (c *childState) mayRun() bool { return c.row.Node != "" && c.process != halted }

// next gives what to store, or, if that is nothing, what to tell the nodes. Call it again when that is done, and when
// anything has changed.
func (s *treeState) next(see *sight) (changes []change, orders []order) {
	lost := map[*childState]bool{}
	on := s.head.Rest == restNone
	var moving []*childState
	draining := map[banyan.Atom]bool{}
	for _, m := range see.members {
		draining[m.Name] = m.State == cluster.Draining
	}
	had, has := false, false // any that run in this round
	for _, c := range s.children {
		if c.row.Node != "" && see.gone(c.row.Node, c.row.Agent) {
			lost[c], c.process = true, halted
		}
		if c.wanted() && s.placed(c) {
			had, has = true, has || !lost[c]
		}
		if on && c.wanted() && s.placed(c) && (lost[c] && s.t.rules.Strategy != supervisor.OneForOne ||
			draining[c.row.Node] || c.sentTo(see)) {
			moving = append(moving, c)
		}
	}
	if on && had && !has { // nothing of it runs: it starts in order, as at first
		head := s.head
		head.Round++
		return []change{{nil, head}}, nil
	}
	if moving = s.wave(moving); len(moving) > 0 {
		return s.anew(moving, false), nil
	}
	orders, stopping := s.stop(on)
	if on {
		changes = s.place(see, lost, stopping)
	}
	for _, c := range s.children {
		switch {
		case on && c.wanted() && s.placed(c) && !lost[c]:
			orders = s.tell(c, true, orders)
		case c.row.Rest != restNone && !c.mayRun():
			orders = s.tell(c, false, orders) // who calls it is to know
		}
	}
	return changes, orders
}

// sentTo reports whether somebody has asked for another node, and that one is there.
func (c *childState) sentTo(see *sight) bool {
	return c.row.To != "" && c.row.To != c.row.Node && see.agents[c.row.To] != 0
}

// anew has children stopped and started again, with those that depend on them. As in OTP those that have ended by
// themselves are started along after a crash.
func (s *treeState) anew(causes []*childState, crash bool) (changes []change) {
	first := math.MaxInt
	is := map[*childState]bool{}
	for _, c := range causes {
		first, is[c] = min(first, c.number), true
	}
	for _, c := range s.children {
		if c.row.Node == "" || c.row.Again || !is[c] && !s.t.dependsOn(c.number, first) {
			continue
		}
		row := c.row
		if row.Again = true; crash && row.Rest == restEnded {
			row.Rest = restNone
		}
		if row.Rest == restNone {
			changes = append(changes, change{c, row})
		}
	}
	return changes
}

// stop tells nodes to stop what is not to run, or not like this: those declared last first, and all copies of one
// child at a time. Only where nobody depends on anybody it stops all at once.
func (s *treeState) stop(on bool) (orders []order, stopping bool) {
	last := -1
	var list []*childState
	for _, c := range s.children {
		if !c.mayRun() || on && c.wanted() && s.placed(c) {
			continue
		}
		list = append(list, c)
		if !s.alone(c, on) {
			last, stopping = max(last, c.number), true
		}
	}
	for _, c := range list {
		if s.alone(c, on) || c.number == last {
			orders = s.tell(c, false, orders)
		}
	}
	return orders, stopping
}

// alone reports whether a child is stopped and started without regard to others.
func (s *treeState) alone(c *childState, on bool) bool {
	return on && (c.row.Rest != restNone || s.t.rules.Strategy == supervisor.OneForOne && c.row.Round == s.head.Round)
}

// place finds nodes for children that have none: those declared first first, the next ones when these run.
func (s *treeState) place(see *sight, lost map[*childState]bool, stopping bool) (changes []change) {
	open := math.MaxInt // the first of which not all copies run
	var list []*childState
	for _, c := range s.children {
		if !c.wanted() {
			continue
		}
		ready := s.placed(c) && !lost[c]
		if (!ready || c.process != started) && !(c.nowhere && s.t.rules.Strategy == supervisor.OneForOne) {
			open = min(open, c.number)
		}
		if !ready && !c.mayRun() && !(see.early && (c.row.Node == "" || c.row.Round != s.head.Round)) {
			list = append(list, c)
		}
	}
	list = slices.DeleteFunc(list, func(c *childState) bool {
		return !s.alone(c, true) && (stopping || c.number > open)
	})
	if len(list) == 0 {
		return nil
	}
	nodes := s.plan(see, lost, list)
	for i, c := range list {
		if c.nowhere = nodes[i] == ""; !c.nowhere {
			// The planner's token rises across a restore and a new database, where the rows go back.
			row := treeRow{Node: nodes[i], Agent: see.agents[nodes[i]], Token: max(c.row.Token+1, s.head.Token, see.agents[nodes[i]]), Round: s.head.Round}
			if !lost[c] {
				row.From = c.row.Node
			}
			if s.t.wave > 0 && !c.began {
				row.Before = c.row.before()
			}
			changes = append(changes, change{c, row})
		}
	}
	slices.SortStableFunc(changes, func(a, b change) int {
		return cmp.Compare(s.t.children[b.child.number].want.First, s.t.children[a.child.number].want.First)
	})
	return changes[:min(len(changes), placeBatch)]
}

// mostBefore is how many nodes are asked for what was left, besides the last one.
const mostBefore = 8

// before are the nodes that may have what was left for a child that was not started since.
func (r treeRow) before() string {
	list := slices.DeleteFunc(strings.Fields(r.Before), func(n string) bool { return n == string(r.From) })
	if r.From != "" {
		list = append(list, string(r.From))
	}
	return strings.Join(list[max(len(list)-mostBefore, 0):], " ")
}

// placeBatch is how many children get their places in one transaction. Then their nodes start them, while the next
// ones get theirs.
const placeBatch = 500

// plan asks for a node for each of the list. The others stay where they are.
func (s *treeState) plan(see *sight, lost map[*childState]bool, list []*childState) []banyan.Atom {
	members, processes, numbers := s.question(see, lost, nil)
	for i, c := range s.children {
		if n, asked := numbers[c]; asked && !processes[n].Only && len(see.rows.holders) > 0 {
			p := &processes[n]
			p.Prefer = append(p.Prefer[:len(p.Prefer):len(p.Prefer)], see.rows.holders[see.rows.groupOf(i)])
		}
	}
	places := planner.Plan(members, processes)
	nodes := make([]banyan.Atom, len(list))
	for i, c := range list {
		if n := places[numbers[c]]; n != "" && c.unknown[n] != see.agents[n] {
			nodes[i] = n
		}
	}
	if s.t.wave > 0 {
		s.gather(see.rows, lost, list, nodes)
	}
	return nodes
}

// question is what the planner is asked: about all children that are to run, and one besides.
func (s *treeState) question(see *sight, lost map[*childState]bool, also *childState) (
	members []planner.Member, processes []planner.Process, numbers map[*childState]int) {
	for _, m := range see.members {
		if see.agents[m.Name] != 0 {
			members = append(members, memberOf(m))
		}
	}
	numbers = map[*childState]int{}
	for _, c := range s.children {
		if !c.wanted() && c != also {
			continue
		}
		d := s.t.children[c.number].declaration
		p := d.want
		p.Name, p.Group = c.id, d.name
		for _, n := range d.prefer {
			p.Prefer = append(p.Prefer, []banyan.Atom{n})
		}
		if len(c.failed) >= len(members) {
			c.failed = nil // it is no better elsewhere
		}
		p.Avoid = c.failed
		for n, agent := range c.unknown {
			if agent == see.agents[n] { // else it may have another program by now
				p.Avoid = append(p.Avoid[:len(p.Avoid):len(p.Avoid)], n)
			}
		}
		if s.t.wave > 0 && see.updated != nil {
			p.Prefer = append(p.Prefer[:len(p.Prefer):len(p.Prefer)], see.updated)
		}
		if c.row.To != "" {
			p.Prefer = append([][]banyan.Atom{{c.row.To}}, p.Prefer...)
		}
		if c.wanted() && !lost[c] && (c.row.To == "" || c.row.To == c.row.Node) && !slices.Contains(p.Avoid, c.row.Node) {
			p.On = c.row.Node // it is started again where it was
		}
		numbers[c] = len(processes)
		processes = append(processes, p)
	}
	return members, processes, numbers
}

// memberOf is a member of the cluster as the planner wants it. A draining node leaves as soon as its children have
// stopped, which may be before they are placed again.
func memberOf(m cluster.Member) planner.Member {
	p := planner.Member{Name: m.Name, Zone: m.Zone, Roles: m.Roles, Weight: m.Weight, Capacity: m.Capacity,
		Usable: m.Usable(), Draining: m.State == cluster.Draining || m.State == cluster.Left}
	if m.Load.Processors > 0 {
		p.Load = float64(m.Load.Runnable) / float64(m.Load.Processors)
	}
	return p
}

// tell adds an order for a child, unless it was given.
func (s *treeState) tell(c *childState, run bool, orders []order) []order {
	o := order{Child: c.id, Node: c.row.Node, Agent: c.row.Agent, Token: c.row.Token, Run: run,
		Round: s.head.Round, Rest: c.row.Rest, From: c.row.From, Before: c.row.Before, Into: c.row.Into}
	if c.order == o {
		return orders
	}
	c.order = o
	return append(orders, o)
}

// homeless gives a child that no node may have, and how many there are.
func (s *treeState) homeless() (first *childState, n int) {
	for _, c := range s.children {
		if c.nowhere && c.wanted() && !s.placed(c) {
			if n++; first == nil {
				first = c
			}
		}
	}
	return first, n
}

// stored takes over what was written.
func (s *treeState) stored(changes []change) {
	for _, c := range changes {
		if c.child == nil {
			s.head = c.row
			continue
		}
		if c.row.Token != c.child.row.Token {
			c.child.process, c.child.began = unknown, false
		}
		c.child.row = c.row
	}
}

// tooMany counts the restarts on all nodes within the period. now is on the planner's clock.
func (s *treeState) tooMany(now time.Duration) bool {
	n := 0
	for _, r := range s.restarts {
		for _, at := range r.at {
			if r.round == s.head.Round && now-at < s.t.rules.Period {
				n++
			}
		}
	}
	return n > s.t.rules.Intensity
}

// heard takes in what a node says of a child. failed: the tree has to start anew; over: it ends with the child.
func (s *treeState) heard(st status) (changes []change, failed, over bool) {
	c := s.byID[st.Child]
	if c == nil || st.Token != c.row.Token || c.process == halted && st.State != childStarted {
		return nil, false, false
	}
	c.process = halted
	if st.Lost != "" {
		c.lost = st.Lost
	}
	switch st.State {
	case childStarted:
		c.process, c.began = started, true
	case childCrashed:
		return s.anew([]*childState{c}, true), false, false
	case childFailed:
		if !slices.Contains(c.failed, c.row.Node) {
			c.failed = append(c.failed, c.row.Node)
		}
		return nil, true, false
	case childUnknown:
		if c.unknown == nil {
			c.unknown = map[banyan.Atom]uint64{}
		}
		c.unknown[c.row.Node] = c.row.Agent
		return s.anew([]*childState{c}, false), false, false
	case childEnded:
		if c.wanted() && s.placed(c) {
			row := c.row
			row.Rest = restEnded
			return []change{{c, row}}, false, s.endsWithout(c)
		}
	}
	return nil, false, false
}

// endsWithout reports whether the tree ends since a child has.
func (s *treeState) endsWithout(c *childState) bool {
	if !s.t.children[c.number].spec.Significant {
		return false
	}
	if s.t.rules.Ending == supervisor.AnySignificant {
		return true
	}
	for _, o := range s.children {
		if o != c && o.wanted() && s.t.children[o.number].spec.Significant {
			return false
		}
	}
	return s.t.rules.Ending == supervisor.AllSignificant
}
