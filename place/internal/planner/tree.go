// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/place/internal/store"
	"github.com/banyan-go/banyan/supervisor"
)

// Spec is the declaration of a tree.
type Spec struct {
	Rules    supervisor.Settings
	Children []ChildSpec // in the order in which they start
	// Only for the shards of a kind: how many leave draining nodes at one time, and the ID of the result of a split.
	Wave    int
	ShardID func(p store.Part, declared int) string
}

// ChildSpec declares the copies of one child.
type ChildSpec struct {
	IDs         []string
	Want        Process // without a Name
	Significant bool
}

// dependsOn reports whether a child is restarted with another one.
func (t *Spec) dependsOn(child, on int) bool {
	return t.Rules.Strategy == supervisor.OneForAll || t.Rules.Strategy == supervisor.RestForOne && child > on
}

// RestartsAlone reports whether no other child depends on one, so that its node may restart it at once.
func (t *Spec) RestartsAlone(child int) bool {
	switch t.Rules.Strategy {
	case supervisor.OneForOne:
		return true
	case supervisor.RestForOne:
		return child == len(t.Children)-1
	}
	return len(t.Children) == 1 && len(t.Children[0].IDs) < 2
}

// Tree is the state of a tree. Callers only read its fields.
type Tree struct {
	t        *Spec
	Head     TreeRow
	Children []*Child // in the order in which they start
	byID     map[string]*Child
	restarts map[banyan.Atom]nodeRestarts
	balancer balancer
}

// Child is one copy of a child.
type Child struct {
	// Pinned is the token of a shard's holder that has work which a move would end, or 0. It is not stored.
	Pinned  uint64
	ID      string
	number  int        // of its declaration
	Part    store.Part // of a shard
	Step    SplitStep  // likewise
	Row     TreeRow
	process processState
	began   bool                   // it has been started by the token of its row, as far as the nodes have said
	order   Order                  // the last one that was given; zero: none
	nowhere bool                   // no node may have it at the moment
	Lost    string                 // why changes were lost when it was last stopped on request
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

// Change is a row to be stored: a child's, or with nil that of the tree itself.
type Change struct {
	child *Child
	Row   TreeRow
}

// HeadChange returns the change of the row of the tree itself.
func HeadChange(row TreeRow) Change { return Change{nil, row} }

// ID returns that of the child, or "" for the tree.
func (c Change) ID() string {
	if c.child == nil {
		return ""
	}
	return c.child.ID
}

// View is how the cluster looks at one moment.
type View struct {
	Members []cluster.Member
	Agents  map[banyan.Atom]uint64 // the nodes that run children, and the tokens by which they do
	// Gone reports whether an agent has surely lost its token: then its children have ended.
	Gone func(node banyan.Atom, agent uint64) bool
	// Early: this node has just begun, and others have not. What does not run in this round yet waits for them.
	Early bool
	// Updated are the nodes that shards of entities go to in a rolling update; nil: there is none.
	Updated []banyan.Atom
	Rows    Locality
	// Busy says that the planner's node is short of CPU. Fewer shards then move or split at a time.
	Busy bool
	// Wave raises Spec.Wave for shards that have few entities awake.
	Wave int
	// Returning has the nodes whose lease has lapsed, and that are about to renew it. Their shards wait for them.
	Returning map[banyan.Atom]bool
}

// NewTree returns the state that the stored rows describe.
func NewTree(t *Spec, head TreeRow, rows map[string]TreeRow) *Tree {
	s := &Tree{t: t, Head: head, byID: map[string]*Child{}, restarts: map[banyan.Atom]nodeRestarts{}}
	for i, d := range t.Children { // rows of others are for nodes whose program has these
		for n, id := range d.IDs {
			c := &Child{ID: id, number: i, Part: store.Part{Number: n, Of: len(d.IDs)}, Row: rows[id]}
			s.Children, s.byID[id] = append(s.Children, c), c
		}
	}
	for i := 0; i < len(s.Children); i++ {
		if c := s.Children[i]; c.Row.Rest == RestSplit {
			s.addSuccessors(c, rows)
		}
	}
	return s
}

// wanted reports whether a child is to run, if the tree is.
func (c *Child) wanted() bool { return c.Row.Rest == RestNone }

// placed reports whether a child has its place in the present round of the tree, and keeps it.
func (s *Tree) placed(c *Child) bool {
	return c.Row.Node != "" && c.Row.Round == s.Head.Round && !c.Row.Again
}

// MayRun reports whether the child is not known to have stopped.
func (c *Child) MayRun() bool { return c.Row.Node != "" && c.process != halted }

// Next gives what to store, or, if that is nothing, what to tell the nodes. Call it again when that is done, and when
// anything has changed.
func (s *Tree) Next(see *View) (changes []Change, orders []Order) {
	lost := map[*Child]bool{}
	on := s.Head.Rest == RestNone
	var moving []*Child
	draining := map[banyan.Atom]bool{}
	for _, m := range see.Members {
		draining[m.Name] = m.State == cluster.Draining
	}
	had, has := false, false // any that run in this round
	for _, c := range s.Children {
		if c.Row.Node != "" && see.Gone(c.Row.Node, c.Row.Agent) {
			lost[c], c.process = true, halted
		}
		if c.wanted() && s.placed(c) {
			had, has = true, has || !lost[c]
		}
		if on && c.wanted() && s.placed(c) && (lost[c] && s.t.Rules.Strategy != supervisor.OneForOne ||
			draining[c.Row.Node] || c.sentTo(see)) {
			moving = append(moving, c)
		}
	}
	if on && had && !has { // nothing of it runs: it starts in order, as at first
		head := s.Head
		head.Round++
		return []Change{{nil, head}}, nil
	}
	moving = s.wave(see, moving)
	if len(moving) > 0 {
		return s.restartWithDependents(moving, false), nil
	}
	orders, stopping := s.stop(on)
	if on {
		changes = s.place(see, lost, stopping)
	}
	for _, c := range s.Children {
		switch {
		case on && c.wanted() && s.placed(c) && !lost[c]:
			orders = s.tell(c, true, orders)
		case c.Row.Rest != RestNone && !c.MayRun():
			orders = s.tell(c, false, orders) // who calls it is to know
		}
	}
	return changes, orders
}

// sentTo reports whether somebody has asked for another node, and that one is there.
func (c *Child) sentTo(see *View) bool {
	return c.Row.To != "" && c.Row.To != c.Row.Node && see.Agents[c.Row.To] != 0
}

// restartWithDependents restarts children and those that depend on them. As in OTP, a crash also restarts those that
// had exited normally.
func (s *Tree) restartWithDependents(causes []*Child, crash bool) (changes []Change) {
	first := math.MaxInt
	is := map[*Child]bool{}
	for _, c := range causes {
		first, is[c] = min(first, c.number), true
	}
	for _, c := range s.Children {
		if c.Row.Node == "" || c.Row.Again || !is[c] && !s.t.dependsOn(c.number, first) {
			continue
		}
		row := c.Row
		row.Again = true
		if crash && row.Rest == RestEnded {
			row.Rest = RestNone
		}
		if row.Rest == RestNone {
			changes = append(changes, Change{c, row})
		}
	}
	return changes
}

// stop tells nodes to stop what is not to run, or not like this: those declared last first, and all copies of one
// child at a time. Only where nobody depends on anybody it stops all at once.
func (s *Tree) stop(on bool) (orders []Order, stopping bool) {
	last := -1
	var list []*Child
	for _, c := range s.Children {
		if !c.MayRun() || on && c.wanted() && s.placed(c) {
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
func (s *Tree) alone(c *Child, on bool) bool {
	return on && (c.Row.Rest != RestNone || s.t.Rules.Strategy == supervisor.OneForOne && c.Row.Round == s.Head.Round)
}

// place finds nodes for children that have none: those declared first first, the next ones when these run.
func (s *Tree) place(see *View, lost map[*Child]bool, stopping bool) (changes []Change) {
	open := math.MaxInt // the first of which not all copies run
	var list []*Child
	for _, c := range s.Children {
		if !c.wanted() {
			continue
		}
		ready := s.placed(c) && !lost[c]
		if (!ready || c.process != started) && !(c.nowhere && s.t.Rules.Strategy == supervisor.OneForOne) {
			open = min(open, c.number)
		}
		if s.t.Wave > 0 && lost[c] && see.Returning[c.Row.Node] {
			continue
		}
		if !ready && !c.MayRun() && !(see.Early && (c.Row.Node == "" || c.Row.Round != s.Head.Round)) {
			list = append(list, c)
		}
	}
	list = slices.DeleteFunc(list, func(c *Child) bool {
		return !s.alone(c, true) && (stopping || c.number > open)
	})
	if len(list) == 0 {
		return nil
	}
	nodes := s.plan(see, lost, list)
	for i, c := range list {
		c.nowhere = nodes[i] == ""
		if !c.nowhere {
			// The planner's token rises across a restore and a new database, where the rows go back.
			row := TreeRow{Node: nodes[i], Agent: see.Agents[nodes[i]], Token: max(c.Row.Token+1, s.Head.Token, see.Agents[nodes[i]]), Round: s.Head.Round}
			if !lost[c] {
				row.From = c.Row.Node
			}
			if s.t.Wave > 0 && !c.began {
				row.Before = c.Row.before()
			}
			changes = append(changes, Change{c, row})
		}
	}
	coldsort.Stable(changes, func(a, b Change) int {
		return cmp.Compare(s.t.Children[b.child.number].Want.First, s.t.Children[a.child.number].Want.First)
	})
	return changes[:min(len(changes), placeBatch)]
}

// mostBefore is how many nodes are asked for what was left, besides the last one.
const mostBefore = 8

// before are the nodes that may have what was left for a child that was not started since.
func (r TreeRow) before() string {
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
func (s *Tree) plan(see *View, lost map[*Child]bool, list []*Child) []banyan.Atom {
	members, processes, numbers := s.question(see, lost, nil)
	for i, c := range s.Children {
		if n, asked := numbers[c]; asked && len(see.Rows.Holders) > 0 {
			p := &processes[n]
			p.Prefer = append(p.Prefer[:len(p.Prefer):len(p.Prefer)], see.Rows.Holders[see.Rows.groupOf(i)])
		}
	}
	places := Plan(members, processes)
	nodes := make([]banyan.Atom, len(list))
	for i, c := range list {
		if n := places[numbers[c]]; n != "" && c.unknown[n] != see.Agents[n] {
			nodes[i] = n
		}
	}
	if s.t.Wave > 0 {
		s.gather(see.Rows, lost, list, nodes)
	}
	return nodes
}

// question is what the planner is asked: about all children that are to run, and one besides.
func (s *Tree) question(see *View, lost map[*Child]bool, also *Child) (
	members []Member, processes []Process, numbers map[*Child]int) {
	for _, m := range see.Members {
		if see.Agents[m.Name] != 0 {
			members = append(members, MemberOf(m))
		}
	}
	numbers = map[*Child]int{}
	for _, c := range s.Children {
		if !c.wanted() && c != also {
			continue
		}
		p := s.t.Children[c.number].Want
		p.Name = c.ID
		if len(c.failed) >= len(members) {
			c.failed = nil // it is no better elsewhere
		}
		p.Avoid = c.failed
		for n, agent := range c.unknown {
			if agent == see.Agents[n] { // else it may have another program by now
				p.Avoid = append(p.Avoid[:len(p.Avoid):len(p.Avoid)], n)
			}
		}
		if s.t.Wave > 0 && see.Updated != nil {
			p.Prefer = append(p.Prefer[:len(p.Prefer):len(p.Prefer)], see.Updated)
		}
		if c.Row.To != "" {
			p.Prefer = append([][]banyan.Atom{{c.Row.To}}, p.Prefer...)
		}
		stays := !lost[c] || s.t.Wave > 0 // a shard returns to its node, if that has an agent again
		if c.wanted() && stays && (c.Row.To == "" || c.Row.To == c.Row.Node) && !slices.Contains(p.Avoid, c.Row.Node) {
			p.On = c.Row.Node // it is started again where it was
		}
		numbers[c] = len(processes)
		processes = append(processes, p)
	}
	return members, processes, numbers
}

// MemberOf is a member of the cluster as the planner wants it. A draining node leaves as soon as its children have
// stopped, which may be before they are placed again.
func MemberOf(m cluster.Member) Member {
	p := Member{Name: m.Name, Zone: m.Zone, Roles: m.Roles, Weight: m.Weight, Capacity: m.Capacity,
		Usable: m.Usable(), Draining: m.State == cluster.Draining || m.State == cluster.Left}
	if m.Load.Processors > 0 {
		p.Load = float64(m.Load.Runnable) / float64(m.Load.Processors)
	}
	return p
}

// tell adds an order for a child, unless it was given.
func (s *Tree) tell(c *Child, run bool, orders []Order) []Order {
	o := Order{Child: c.ID, Node: c.Row.Node, Agent: c.Row.Agent, Token: c.Row.Token, Run: run,
		Round: s.Head.Round, Rest: c.Row.Rest, From: c.Row.From, Before: c.Row.Before, Into: c.Row.Into}
	if c.order == o {
		return orders
	}
	c.order = o
	return append(orders, o)
}

// Stored takes over what was written.
func (s *Tree) Stored(changes []Change) {
	s.balancer.even = nil
	for _, c := range changes {
		if c.child == nil {
			s.Head = c.Row
			continue
		}
		if c.Row.Token != c.child.Row.Token {
			c.child.process, c.child.began = unknown, false
		}
		c.child.Row = c.Row
	}
}

// Report takes the statuses of a node's children, and the ages of its latest restarts. now is on any monotonic clock.
// If the changes stop the tree, rest is RestFailed or RestEnded. why is the last reason that a child gave.
func (s *Tree) Report(node banyan.Atom, round uint64, ages []time.Duration, list []Status, now time.Duration) (changes []Change, rest int, why string) {
	restarts := nodeRestarts{round: round}
	for _, ago := range ages {
		restarts.at = append(restarts.at, now-ago)
	}
	s.restarts[node] = restarts
	failed, over := s.tooMany(now), false
	for _, st := range list {
		c, f, o := s.heard(st)
		changes, failed, over = append(changes, c...), failed || f, over || o
		if st.Why != "" {
			why = st.Child + ": " + st.Why
		}
	}
	head := s.Head
	if head.Rest != RestNone || !failed && !over {
		return changes, RestNone, why
	}
	head.Rest = RestEnded
	if failed {
		head.Rest, head.Round = RestFailed, head.Round+1
	}
	return append(changes, HeadChange(head)), head.Rest, why
}

// tooMany counts the restarts on all nodes within the period. now is on the planner's clock.
func (s *Tree) tooMany(now time.Duration) bool {
	n := 0
	for _, r := range s.restarts {
		for _, at := range r.at {
			if r.round == s.Head.Round && now-at < s.t.Rules.Period {
				n++
			}
		}
	}
	return n > s.t.Rules.Intensity
}

// heard applies a node's report about a child. If failed, the tree must restart; if over, it stops with the child.
func (s *Tree) heard(st Status) (changes []Change, failed, over bool) {
	c := s.byID[st.Child]
	if c == nil || st.Token != c.Row.Token || c.process == halted && st.State != ChildStarted {
		return nil, false, false
	}
	c.process = halted
	if st.Lost != "" {
		c.Lost = st.Lost
	}
	switch st.State {
	case ChildStarted:
		c.process, c.began = started, true
	case ChildCrashed:
		return s.restartWithDependents([]*Child{c}, true), false, false
	case ChildFailed:
		if !slices.Contains(c.failed, c.Row.Node) {
			c.failed = append(c.failed, c.Row.Node)
		}
		return nil, true, false
	case ChildUnknown:
		if c.unknown == nil {
			c.unknown = map[banyan.Atom]uint64{}
		}
		c.unknown[c.Row.Node] = c.Row.Agent
		return s.restartWithDependents([]*Child{c}, false), false, false
	case ChildEnded:
		if c.wanted() && s.placed(c) {
			return []Change{c.with(func(r *TreeRow) { r.Rest = RestEnded })}, false, s.endsWithout(c)
		}
	}
	return nil, false, false
}

// endsWithout reports whether the tree ends since a child has.
func (s *Tree) endsWithout(c *Child) bool {
	if !s.t.Children[c.number].Significant {
		return false
	}
	if s.t.Rules.Ending == supervisor.AnySignificant {
		return true
	}
	for _, o := range s.Children {
		if o != c && o.wanted() && s.t.Children[o.number].Significant {
			return false
		}
	}
	return s.t.Rules.Ending == supervisor.AllSignificant
}
