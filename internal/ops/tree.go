// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/supervisor"
)

// Tree holds the supervision trees of one node.
type Tree struct {
	Node     banyan.Atom
	Branches []Branch // parents before their children
	// Others is the number of processes that belong to no supervisor of this node.
	Others int
	// LeftOut is the number of supervisors whose children are not shown.
	LeftOut int
	// Own is the index in Branches at which Banyan's own trees begin. The program's trees come first.
	Own    int
	Silent string // why the node did not respond; empty if it did
}

// Branch is a supervisor or a child in a [Tree]. A supervisor's children follow it, with a Depth that is one greater.
type Branch struct {
	Depth int
	Name  string
	Kind  string
	PID   banyan.PID // zero if it is not running
	// Status is a [Process.Status], or "restarting" or "stopped".
	Status   string
	Queue    int
	Turns    float64 // messages handled per second; negative if unknown
	Restarts int64   // total restarts of this child
	Started  time.Time
	Rule     string // permanent, transient or temporary; empty if unknown

	// The remaining fields are set only for a supervisor.
	Supervisor        bool
	Strategy          string
	Recent, Intensity int // restarts in the current period, and how many are allowed
	Period            time.Duration
	Children, LeftOut int
}

// The bounds of a tree.
const (
	maxChildren    = 50
	maxSupervisors = 200
	maxLeaves      = 400 // of a node: many supervisors share them
	minChildren    = 2   // but each shows so many
)

// supervising are the types of processes that have children, and what those are called that have no name.
var supervising = map[string]string{"*supervisor.Server": "supervisor", "*route.PoolServer": "pool", "*route.host": "workers",
	"*place.agentServer": "distributed trees", "*place.keeper": "local children", "*roster.agent": "roster"}

// Trees returns the supervision trees of a node, or of all nodes if node is "".
func (v View) Trees(ctx context.Context, node banyan.Atom) ([]Tree, error) {
	return put[[]Tree](ctx, v, treeQuery{node})
}

type treeQuery struct{ Node banyan.Atom }

func (q treeQuery) whom() banyan.Atom             { return q.Node }
func (q treeQuery) at(node banyan.Atom) treeQuery { return treeQuery{node} }

// Call answers.
func (q treeQuery) Call(s *inspector, self *banyan.Self) ([]Tree, error) {
	return answer(s, self, q, func(parts []part[[]Tree]) (list []Tree) {
		for _, p := range parts {
			if p.err != nil || len(p.value) != 1 {
				p.value = []Tree{{Node: p.node, Silent: why(cmp.Or(p.err, ErrCannotTell))}}
			}
			list = append(list, p.value[0])
		}
		return list
	})
}

// parent is a supervisor in the making of a tree.
type parent struct {
	self     Branch
	above    banyan.PID
	children []*Branch
	count    int
	users    bool // there is a process below it that is not of Banyan's own packages
	said     *supervisor.Description
}

func (q treeQuery) here(ctx context.Context, s *inspector) ([]Tree, error) {
	t := Tree{Node: s.node.Name()}
	all := t.survey(ctx, s)
	most := childrenShown(all)
	s.describeAll(ctx, all, most)
	var roots []*parent
	for _, p := range all {
		if p.self.PID.IsZero() {
			continue // it has ended meanwhile
		}
		if p.said != nil {
			p.follow()
		}
		p.trim(most)
		if all[p.above] == nil {
			roots = append(roots, p)
		}
	}
	coldsort.Sort(roots, func(a, b *parent) int {
		return cmp.Or(zeroOne(!a.users)-zeroOne(!b.users), strings.Compare(a.self.Name, b.self.Name), cmp.Compare(a.self.PID.ID, b.self.PID.ID))
	})
	for _, p := range roots {
		t.grow(all, p, 0)
		if p.users {
			t.Own = len(t.Branches)
		}
	}
	return []Tree{t}, nil
}

// parents are the supervisors that a survey has found.
type parents struct {
	node   *banyan.Node
	shown  map[banyan.PID]*parent
	hidden map[banyan.PID]bool // beyond maxSupervisors
	asked  map[banyan.PID]bool // looked up before the survey came to them
}

// add notes a supervisor. It gives nil if there is no room for it.
func (ps *parents) add(pid banyan.PID) *parent {
	switch {
	case ps.shown[pid] != nil:
	case len(ps.shown) < maxSupervisors:
		ps.shown[pid] = &parent{}
	default:
		ps.hidden[pid] = true
	}
	return ps.shown[pid]
}

// of is the supervisor of a process, or nil. A survey goes by rising numbers, and these are used again: so a child may
// come before its parent.
func (ps *parents) of(r *row) *parent {
	if r.Parent.ID > r.PID.ID && !ps.asked[r.Parent] {
		ps.asked[r.Parent] = true
		if i, _ := ps.node.Info(r.Parent); supervising[i.Kind] != "" {
			return ps.add(r.Parent)
		}
	}
	return ps.shown[r.Parent]
}

// survey finds the supervisors and their first children. It reads each process once.
func (t *Tree) survey(ctx context.Context, s *inspector) map[banyan.PID]*parent {
	all, hidden := map[banyan.PID]*parent{}, map[banyan.PID]bool{}
	found := parents{s.node, all, hidden, map[banyan.PID]bool{}}
	var above banyan.PID // of the process before: mostly the same
	var up *parent
	s.rates.survey(ctx, s.node, complete, func(r *row) {
		if r.Parent != above {
			above, up = r.Parent, found.of(r)
		}
		var self *parent
		if r.Runtime && supervising[r.Kind] != "" {
			self = found.add(r.PID)
			if self != nil {
				self.self, self.above = *branchOf(r), r.Parent
				self.self.Supervisor = true
			}
		}
		if up == nil {
			isPlaced := strings.HasPrefix(string(r.Name), "place/") // its shard restarts it
			if !r.Runtime && !isPlaced && (len(hidden) == 0 || !hidden[above]) {
				t.Others++
			}
			return
		}
		up.users = up.users || !r.Runtime
		up.count++
		switch {
		case self != nil:
			up.children = append(up.children, new(self.self))
		case len(up.children) < maxChildren, len(up.children) < 2*maxChildren && justRestarted(int64(r.Restarts), r.Started):
			up.children = append(up.children, branchOf(r))
		}
	})
	t.LeftOut = len(hidden)
	for _, p := range all {
		for q := all[p.above]; p.users && q != nil && !q.users; q = all[q.above] {
			q.users = true
		}
	}
	return all
}

// justRestarted is a child that is shown before others, if there is no room for all.
func justRestarted(restarts int64, started time.Time) bool {
	return restarts > 0 && time.Since(started) < time.Minute
}

// childrenShown is how many children each supervisor may show.
func childrenShown(all map[banyan.PID]*parent) int {
	for most := maxChildren; ; most-- {
		sum := 0
		for _, p := range all {
			sum += min(p.count, most)
		}
		if sum <= maxLeaves || most == minChildren {
			return most
		}
	}
}

// trim leaves the supervisors and so many other children: those just restarted, then the first.
func (p *parent) trim(most int) {
	restarted := 0
	for _, b := range p.children {
		if !b.Supervisor && justRestarted(b.Restarts, b.Started) {
			restarted++
		}
	}
	room := map[bool]int{true: most, false: most - restarted}
	var kept []*Branch
	for _, b := range p.children {
		if just := justRestarted(b.Restarts, b.Started); b.Supervisor || room[just] > 0 {
			room[just] -= zeroOne(!b.Supervisor)
			kept = append(kept, b)
		}
	}
	p.children = kept
}

func branchOf(r *row) *Branch {
	p := processOf(r)
	return &Branch{Name: cmp.Or(clip.Prefix(r.Label, maxName), p.Name, supervising[p.Kind], p.Kind), Kind: p.Kind, PID: p.PID, Status: p.Status, Queue: p.Queue, Turns: p.Turns, Restarts: p.Restarts, Started: p.Started}
}

// describeAll asks the supervisors for their rules. One that is busy, as with a child that does not stop, is
// shown without.
func (s *inspector) describeAll(ctx context.Context, all map[banyan.PID]*parent, most int) {
	var wg sync.WaitGroup
	for pid, p := range all {
		ref, err := banyan.RefOf[*supervisor.Server](s.node, pid)
		if err != nil {
			continue // a pool
		}
		wg.Go(func() {
			d, err := askOnce(ctx, s, pid, func(ctx context.Context) (supervisor.Description, error) {
				return supervisor.Describe(ctx, ref, most)
			})
			if err == nil {
				p.said = &d
			}
		})
	}
	wg.Wait()
}

// follow puts the children in the supervisor's order, and adds those that do not run.
func (p *parent) follow() {
	d := p.said
	p.self.Name = cmp.Or(p.self.Name, clip.Prefix(d.Name, maxName))
	p.self.Strategy = d.Strategy.String()
	p.self.Recent = d.Restarts
	p.self.Intensity = d.Intensity
	p.self.Period = d.Period
	p.count = max(p.count, d.Size)
	run := make(map[banyan.PID]*Branch, len(p.children))
	for _, b := range p.children {
		run[b.PID] = b
	}
	list := make([]*Branch, 0, len(p.children))
	described := make(map[string]bool, len(d.Children))
	for _, c := range d.Children {
		described[clip.Prefix(c.ID, maxName)] = true
		b, ok := run[c.PID]
		if !ok {
			b = &Branch{Name: clip.Prefix(c.ID, maxName), PID: c.PID, Status: "stopped", Turns: -1, Restarts: int64(c.Restarts), Supervisor: c.Kind == supervisor.KindSupervisor}
			if c.Restarting {
				b.Status = "restarting"
			} else if c.Running() { // on another node
				b.Status = "running"
			}
		}
		b.Rule = c.Restart.String()
		delete(run, c.PID)
		list = append(list, b)
	}
	for _, b := range p.children { // those beyond the first, and helpers
		if described[b.Name] { // it has been restarted since the survey
			continue
		}
		if _, ok := run[b.PID]; ok && (b.Supervisor || b.Restarts > 0 || len(list) < min(maxChildren, d.Size)) {
			list = append(list, b)
		}
	}
	p.children = list
}

// grow adds a supervisor and all below it.
func (t *Tree) grow(all map[banyan.PID]*parent, p *parent, depth int) {
	if depth > maxDeep {
		p.children = nil
	}
	b := p.self
	b.Depth, b.Children, b.LeftOut = depth, p.count, max(p.count-len(p.children), 0)
	t.Branches = append(t.Branches, b)
	for _, c := range p.children {
		if below := all[c.PID]; below != nil && !c.PID.IsZero() && !below.self.PID.IsZero() {
			below.self.Rule, below.self.Name = c.Rule, c.Name
			t.grow(all, below, depth+1)
			continue
		}
		c.Depth = depth + 1
		t.Branches = append(t.Branches, *c)
	}
}
