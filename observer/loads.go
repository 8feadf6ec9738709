// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/childname"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
)

// overview is the first page: is all well, and if not, what is wrong.
type overview struct {
	Nodes                      []ops.Node
	History                    map[banyan.Atom][]float64
	Alarms                     []sysmon.Alarm
	Events                     []sysmon.Event
	Unwatched                  []banyan.Atom
	Queues, Busiest, Restarted []ops.Process
	judged
}

// Partial reports whether a node that has not left has sent no data.
func (v overview) Partial() bool {
	return slices.ContainsFunc(v.Nodes, func(n ops.Node) bool { return n.Silent != "" && !n.Stopped() })
}

// firstRows is how many processes the overview shows of each list.
const firstRows = 5

// FirstAlarms are the oldest few of each kind: hundreds of one must hide neither another nor the nodes.
func (v overview) FirstAlarms() (list []sysmon.Alarm) {
	const few = 3
	seen := map[sysmon.Kind]int{}
	for _, a := range v.Alarms {
		seen[a.Kind]++
		if seen[a.Kind] <= few {
			list = append(list, a)
		}
	}
	return list
}

// Measured reports whether there are rates yet.
func (v overview) Measured() bool {
	return slices.ContainsFunc(v.Nodes, func(n ops.Node) bool { return n.In >= 0 })
}

func loadOverview(ctx context.Context, o *Observer, _ url.Values, _ visitor) (any, error) {
	var v overview
	var err2 error
	var events ops.Events
	var wg sync.WaitGroup
	wg.Go(func() { events, err2 = o.view.Events(ctx, "", 12) })
	health, err := o.view.Health(ctx)
	wg.Wait()
	v.Nodes, v.Verdict = health.Nodes, health.Verdict()
	err = cmp.Or(err, err2)
	if err != nil {
		return nil, err
	}
	o.alarms.complete(&events, time.Now())
	v.Alarms, v.Events, v.Unwatched = events.Alarms, events.Rows, events.Unwatched
	v.History = o.history.add(v.Nodes, time.Now())
	for _, n := range v.Nodes {
		v.Queues = append(v.Queues, n.Queues...)
		v.Busiest = append(v.Busiest, n.Busiest...)
		v.Restarted = append(v.Restarted, n.Restarted...)
	}
	coldsort.Sort(v.Queues, func(a, b ops.Process) int { return cmp.Compare(b.Queue, a.Queue) })
	coldsort.Sort(v.Busiest, func(a, b ops.Process) int { return cmp.Compare(b.In, a.In) })
	coldsort.Sort(v.Restarted, func(a, b ops.Process) int { return cmp.Compare(b.Restarts, a.Restarts) })
	v.Queues, v.Busiest, v.Restarted = v.Queues[:min(firstRows, len(v.Queues))], v.Busiest[:min(firstRows, len(v.Busiest))], v.Restarted[:min(firstRows, len(v.Restarted))]
	return v, nil
}

// history remembers what nodes did while somebody looked, for the small charts.
type history struct {
	mu   sync.Mutex
	list map[banyan.Atom][]float64
	at   time.Time
}

const maxHistory = 60

func (h *history) add(nodes []ops.Node, now time.Time) map[banyan.Atom][]float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	old := h.list
	if now.Sub(h.at) > 15*every { // nobody looked: there is a gap
		old = nil
	}
	h.at = now
	h.list = map[banyan.Atom][]float64{}
	for _, n := range nodes {
		l := slices.Clone(old[n.Name])
		if n.In >= 0 {
			l = append(l, n.In)
		}
		h.list[n.Name] = l[max(0, len(l)-maxHistory):]
	}
	return h.list
}

func loadNode(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	name := banyan.Atom(q.Get("name"))
	nodes, err := o.view.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.Name == name {
			v := struct {
				ops.Node
				Unsafe []string
				Asked  bool
			}{Node: n}
			if o.features().has(ops.DatabaseFeature) && n.Silent == "" {
				v.Unsafe, err = ops.DBAt(name).Unsafe(ctx)
				v.Unsafe, v.Asked = append(ops.Absent(nodes, name), v.Unsafe...), err == nil
			}
			return v, nil
		}
	}
	return nil, trouble{What: "Node not found", Why: fmt.Sprintf("No node knows %q.", name), Link: "map", Text: "See all nodes"}
}

func loadTree(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	list, err := o.view.Trees(ctx, banyan.Atom(q.Get("node")))
	if err != nil {
		return nil, err
	}
	var v treePage
	for _, t := range list {
		v.Nodes = append(v.Nodes, nodeTree{t.Node, t.Silent, t.Others, t.LeftOut, nest(t.Node, t.Branches[:min(t.Own, len(t.Branches))]), nest(t.Node, t.Branches[min(t.Own, len(t.Branches)):])})
	}
	return v, nil
}

// treePage is the trees as nested lists.
type treePage struct{ Nodes []nodeTree }

type nodeTree struct {
	Node    banyan.Atom
	Silent  string
	Others  int
	LeftOut int
	Below   []*branch
	Own     []*branch // of Banyan's own packages
}

type branch struct {
	ops.Branch
	Below []*branch
	node  banyan.Atom // of its supervisor
}

// nest makes a tree of branches that say how deep they are.
func nest(node banyan.Atom, list []ops.Branch) []*branch {
	top := &branch{}
	path := []*branch{top}
	for _, b := range list {
		x := &branch{Branch: b, node: node}
		path = path[:min(b.Depth+1, len(path))]
		up := path[len(path)-1]
		up.Below = append(up.Below, x)
		path = append(path, x)
	}
	return top.Below
}

type processesPage struct {
	ops.Processes
	Query ops.ProcessQuery
	Nodes []banyan.Atom
	// Until is the end of the window that the rows are of; zero while the first one runs, and without any.
	Until time.Time
}

func loadProcesses(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	v := processesPage{Query: ops.ProcessQuery{Node: banyan.Atom(q.Get("node")), Sort: ops.Order(q.Get("sort")), Filter: strings.TrimSpace(q.Get("q")), System: q.Get("system") != "", Most: 100}}
	if !slices.Contains(ops.Orders, v.Query.Sort) {
		v.Query.Sort = ops.ByQueue
	}
	var err error
	v.Query.Window, err = parseWindow(q.Get("window"))
	if err != nil {
		return nil, err
	}
	if v.Query.Window > 0 {
		var last ranking
		last, err = o.lastRanking(v.Query)
		v.Processes, v.Until = last.processes, last.ended
	} else {
		v.Processes, err = o.view.Processes(ctx, v.Query)
	}
	v.Nodes = o.names(ctx)
	return v, err
}

// names are the nodes to choose from.
func (o *Observer) names(ctx context.Context) []banyan.Atom {
	list, _ := o.view.Names(ctx) // the page is worth more than the choice
	return list
}

// notRunning is the status of a process of which only crashes are left.
const notRunning = "not running"

// processPage shows the process of an address, or the one that has replaced it.
type processPage struct {
	ops.Detail
	replaced banyan.PID
}

// Replaced returns the process of the address if that has exited, and otherwise the zero PID.
func (v processPage) Replaced() banyan.PID { return v.replaced }

// loadProcess takes a pid or a node. With a name, the page follows that name on the node.
func loadProcess(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	name := q.Get("as")
	pid, err := ops.ParsePID(q.Get("pid"))
	asked := pid
	if !q.Has("pid") && q.Get("node") != "" && name != "" {
		pid, asked = banyan.PID{Node: banyan.Atom(q.Get("node"))}, banyan.PID{}
	} else if err != nil {
		return nil, trouble{What: "Invalid pid", Why: err.Error(), Link: "processes", Text: "See all processes"}
	}
	aspects := ops.WithCheapStack
	if who.role >= Inspector {
		aspects |= ops.WithState
		if q.Has("stack") {
			aspects |= ops.WithStack
		}
	}
	d, err := o.view.ProcessNamed(ctx, pid, name, aspects)
	if errors.Is(err, ops.ErrNoProcess) {
		return nil, exited(asked, pid.Node, name)
	}
	v := processPage{Detail: d}
	if d.Status == "" {
		v.Status = notRunning
	} else if d.PID != asked {
		v.replaced = asked
	}
	return v, err
}

// exited is the page of a process that has no known successor. pid may be zero.
func exited(pid banyan.PID, node banyan.Atom, name string) trouble {
	t := trouble{What: "This process has exited", Link: "processes?q=" + url.QueryEscape(name), Text: "Search all nodes"}
	if !pid.IsZero() {
		t.Why = fmt.Sprintf("%s is no longer running. ", pid)
	}
	if name != "" {
		t.Why += fmt.Sprintf("%s has no single process named %s now. It may have finished or moved, or several have that name.",
			node, name)
	}
	return t
}

type groupsPage struct {
	ops.Groups
	Pools      ops.Pools
	Routers    ops.Routers
	Placements []placement
	Entities   []ops.EntityFigures
	Placed     bool     // there may be some
	Unknown    []string // what is missing, and why
}

// placement is a placed process, or all copies of one.
type placement struct {
	ops.Placement
	Copies []ops.Share
}

// manyCopies is how many copies of a child have a row each: entities have 256 shards.
const manyCopies = 10

// folded puts the copies of a child into one row if they are many.
func folded(list []ops.Placement) (short []placement) {
	copies, on := map[string]int{}, map[string]map[banyan.Atom]int{}
	for _, p := range list {
		c, _, _ := childname.Split(p.Name)
		copies[c]++
		if on[c] == nil {
			on[c] = map[banyan.Atom]int{}
		}
		on[c][p.Node]++
	}
	for _, p := range list {
		c, _, _ := childname.Split(p.Name)
		if copies[c] <= manyCopies {
			short = append(short, placement{Placement: p})
			continue
		}
		if on[c] == nil { // its row is there
			continue
		}
		row := placement{Placement: ops.Placement{Name: c}}
		for _, node := range slices.Sorted(maps.Keys(on[c])) {
			row.Copies = append(row.Copies, ops.Share{Node: node, N: on[c][node]})
		}
		short, on[c] = append(short, row), nil
	}
	return short
}

func loadGroups(ctx context.Context, o *Observer, _ url.Values, _ visitor) (any, error) {
	var v groupsPage
	var mu sync.Mutex
	var wg sync.WaitGroup
	part := func(what string, load func() ([]ops.Failure, error)) { // the others are worth more than its error
		wg.Go(func() {
			var silent []ops.Failure
			var err error
			if p := guard.Call(func() { silent, err = load() }); p != nil {
				err = errors.New("panic: " + p.Value)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				v.Unknown = append(v.Unknown, what+" are unavailable: "+reason(err))
			}
			for _, f := range silent {
				v.Unknown = append(v.Unknown, fmt.Sprintf("No data from %s: %s.", f.Node, f.Why))
			}
		})
	}
	part("Pools", func() (_ []ops.Failure, err error) {
		v.Pools, err = o.view.Pools(ctx, "")
		return v.Pools.Silent, err
	})
	part("Routers", func() (_ []ops.Failure, err error) {
		v.Routers, err = o.view.Routers(ctx, "")
		return v.Routers.Silent, err
	})
	if o.shows(ops.PlaceFeature) {
		part("Placed processes", func() ([]ops.Failure, error) {
			list, err := o.place().Placements(ctx)
			v.Placements, v.Placed = folded(list), err == nil
			return nil, unlessNotStarted(err)
		})
		part("Entities", func() ([]ops.Failure, error) {
			report, err := o.place().AllEntities(ctx, 0) // the pools name the nodes that are silent
			v.Entities = report.List
			return nil, unlessNotStarted(err)
		})
	}
	var err error
	v.Groups, err = o.view.Groups(ctx, "")
	wg.Wait()
	slices.Sort(v.Unknown)
	v.Unknown = slices.Compact(v.Unknown)
	return v, err
}

func unlessNotStarted(err error) error {
	if errors.Is(err, ops.ErrNotStarted) {
		return nil
	}
	return err
}

func loadEvents(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	node := banyan.Atom(q.Get("node"))
	events, err := o.view.Events(ctx, node, 200)
	if err == nil && node == "" {
		o.alarms.complete(&events, time.Now())
	}
	return events, err
}
