// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/live"
	"github.com/banyan-go/banyan/sysmon"
)

// Node is what is known of a node. Numbers that are not known are negative.
type Node struct {
	Name banyan.Atom
	// State and Reach are those of its membership, as the node sees it that was asked; empty if it is in no cluster.
	State, Reach  string
	Zone, Version string
	// Silent says why the node did not answer; empty if it did. What follows is then from its last load
	// report, or unknown.
	Silent string
	// Took is how long it took to answer.
	Took time.Duration

	Began       time.Time // when its program started
	OSPID       int
	Program, Go string
	Draining    bool

	Processors  int
	Runnable    int // goroutines that wait for a processor
	Goroutines  int
	Memory      int64 // of Go's heap
	MemoryLimit int64 // Go's, 0 for none

	Processes, MaxProcesses, Stuck int
	Queue                          int   // messages that wait, in all mailboxes
	QueueBytes                     int64 // of them
	// In, Out and Turns are messages a second: received, sent and handled.
	In, Out, Turns float64

	Started, Crashed, Killed                         int64
	Late, Expired, Unhandled, DeadLetters, Overflows int64

	// Streams is zero for a node of an earlier release.
	Streams Streams
	// Waits is nil if this node is silent, or if it or the node that was asked runs an earlier release.
	Waits *Waits

	Links   []Link
	Sees    []Belief
	Alarms  []sysmon.Alarm
	Watched bool // it has a monitor, see package sysmon

	// Queues, Busiest and Restarted are the first five of its processes: by messages that wait, by messages a second
	// received, and by restarts. Only those that have any are listed, and none of Banyan's own.
	Queues, Busiest, Restarted []Process
}

// Waits describes the processes of a node that have work, and wait for their turn to run. A process whose handler is
// running or blocked is not one of them.
type Waits struct {
	Ready   int           // processes that wait now
	Longest time.Duration // the longest of their waits so far
}

// Streams counts what is open on a node for live updates.
type Streams struct {
	Sockets, EventStreams int64 // of the routes of a service
	Watchers, Followers   int64 // of states and logs
	// Topics have Subscribers on the node, and Members have joined a presence topic on it.
	Topics, Subscribers, Members int64
}

func streamsOf(node *banyan.Node) Streams {
	open := live.Of(node)
	return Streams{
		Sockets:      open.Sockets.Load(),
		EventStreams: open.EventStreams.Load(),
		Watchers:     open.Watchers.Load(),
		Followers:    open.Followers.Load(),
		Topics:       open.Topics.Load(),
		Subscribers:  open.Subscribers.Load(),
		Members:      open.Members.Load(),
	}
}

// Missing reports whether the node has not answered, and should have: one that has left, or is down, need not. Nor is
// one missing that has said that it does not know the question.
func (n Node) Missing() bool {
	return n.Silent != "" && n.Silent != cannotBeAsked && n.State != "left" && n.State != "down"
}

// Absent says which nodes but one are missing or out of service: then that one should not be restarted.
func Absent(nodes []Node, but banyan.Atom) (reasons []string) {
	for _, n := range nodes {
		switch {
		case n.Name == but:
		case n.Missing():
			reasons = append(reasons, fmt.Sprintf("%s is already missing: %s", n.Name, n.Silent))
		case n.Draining || n.State == cluster.Draining.String():
			reasons = append(reasons, fmt.Sprintf("%s is draining", n.Name))
		}
	}
	return reasons
}

// Belief is what a node thinks of a member.
type Belief struct {
	Node         banyan.Atom
	State, Reach string
}

// Nodes asks all nodes how they are, and the one that is asked which there are. The list is sorted by name.
func (v View) Nodes(ctx context.Context) ([]Node, error) {
	return put[[]Node](ctx, v, nodesQuery{"", atOnce(ctx)})
}

// Node asks one node how it is.
func (v View) Node(ctx context.Context, name banyan.Atom) (Node, error) {
	list, err := put[[]Node](ctx, v, nodesQuery{name, atOnce(ctx)})
	if err != nil || len(list) == 0 {
		return unknown(name), err
	}
	return list[0], nil
}

// Names are those of the nodes that take part, sorted. Only the node that is looked through is asked.
func (v View) Names(ctx context.Context) ([]banyan.Atom, error) {
	return put[[]banyan.Atom](ctx, v, namesQuery{})
}

type namesQuery struct{ Node banyan.Atom }

func (q namesQuery) whom() banyan.Atom              { return q.Node }
func (q namesQuery) at(node banyan.Atom) namesQuery { return namesQuery{node} }

// Call answers.
func (q namesQuery) Call(s *inspector, self *banyan.Self) ([]banyan.Atom, error) {
	return answer[namesQuery, []banyan.Atom](s, self, q.at(s.node.Name()), nil)
}

func (q namesQuery) here(ctx context.Context, s *inspector) ([]banyan.Atom, error) {
	return s.others(ctx), nil
}

type nodesQuery struct {
	Node   banyan.Atom
	AtOnce bool
}

func (q nodesQuery) whom() banyan.Atom              { return q.Node }
func (q nodesQuery) at(node banyan.Atom) nodesQuery { return nodesQuery{node, q.AtOnce} }

// Call answers.
func (q nodesQuery) Call(s *inspector, self *banyan.Self) ([]Node, error) {
	return answer(s, self, q, func(parts []part[[]Node]) (list []Node) {
		ctx, cancel := context.WithTimeout(s.node.Context(context.Background()), Patience/2)
		defer cancel()
		members := map[banyan.Atom]cluster.Member{}
		known, answered := s.members(ctx)
		for _, m := range known {
			members[m.Name] = m
		}
		for _, p := range parts {
			n := unknown(p.node)
			if p.err == nil && len(p.value) == 1 {
				n = p.value[0]
			} else if p.err != nil {
				n.Silent = why(p.err)
			}
			n.Took = p.took
			if m, ok := members[p.node]; ok {
				n.addMember(m)
				delete(members, p.node)
			}
			list = append(list, n)
		}
		for _, m := range members { // those that were not asked
			n := unknown(m.Name)
			n.addMember(m)
			switch {
			case m.State.Over():
				n.Silent = "no longer a cluster member"
			case m.Reach == cluster.Reachable:
				continue // it has just joined
			default:
				n.Silent = why(banyan.ErrNoConnection)
			}
			list = append(list, n)
		}
		if !answered {
			list = append(list, hearsay(list)...)
		}
		coldsort.Sort(list, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
		alarms := make([]*[]sysmon.Alarm, len(list))
		for i := range list {
			alarms[i] = &list[i].Alarms
		}
		oneEach(alarms...)
		return list
	})
}

// hearsay are the members that are not in a list, though nodes in it know them.
func hearsay(list []Node) (more []Node) {
	listed := map[banyan.Atom]bool{}
	for _, n := range list {
		listed[n.Name] = true
	}
	for _, n := range list {
		for _, b := range n.Sees {
			if !listed[b.Node] {
				x := unknown(b.Node)
				x.State, x.Reach, x.Silent = b.State, b.Reach, why(banyan.ErrNoConnection)
				more, listed[b.Node] = append(more, x), true
			}
		}
	}
	return more
}

func unknown(name banyan.Atom) Node {
	return Node{Name: name, Processors: -1, Runnable: -1, Goroutines: -1, Memory: -1, Processes: -1, Queue: -1, QueueBytes: -1, In: -1, Out: -1, Turns: -1,
		Started: -1, Crashed: -1, Killed: -1, Late: -1, Expired: -1, Unhandled: -1, DeadLetters: -1, Overflows: -1, Stuck: -1,
		MaxProcesses: -1, MemoryLimit: -1}
}

// addMember adds what the membership tells.
func (n *Node) addMember(m cluster.Member) {
	n.State = m.State.String()
	n.Reach = m.Reach.String()
	n.Zone = m.Zone
	n.Version = m.Version
	if n.Silent == "" || m.Load.At.IsZero() || m.State.Over() {
		return
	}
	n.Processors = m.Load.Processors
	n.Runnable = m.Load.Runnable
	n.Memory = int64(m.Load.Memory)
	n.Processes = m.Load.Processes
	n.QueueBytes = m.Load.Queued
	n.Turns = m.Load.Turns
}

// fewFirst is how many processes a node lists as its first.
const fewFirst = 5

// programBegan is about when the program started.
var programBegan = time.Now()

func (q nodesQuery) here(ctx context.Context, s *inspector) ([]Node, error) {
	n := s.node
	v := unknown(n.Name())
	var sum totals
	queues, busiest, restarted := newFirst(fewFirst, ByQueue), newFirst(fewFirst, ByIn), newFirst(fewFirst, ByRestarts)
	s.traffic.note(n, time.Now()) // the survey takes a moment if there are no rates
	s.rates.survey(ctx, n, wait.when(!q.AtOnce)|complete, func(r *row) {
		sum.add(r)
		if r.Runtime {
			return
		}
		if r.Queue > 0 {
			queues.add(r)
		}
		if r.in > 0 {
			busiest.add(r)
		}
		if r.Restarts > 0 {
			restarted.add(r)
		}
	})
	v.Queues, v.Busiest, v.Restarted = queues.sorted(), busiest.sorted(), restarted.sorted()
	st, t := n.Stats(), n.Past()
	t.Started = t.Crashed + t.Killed + t.Ended + uint64(st.Processes)
	v.Began = programBegan
	v.OSPID = os.Getpid()
	v.Go = runtime.Version()
	v.Draining = n.Draining(n.Name())
	if b, ok := debug.ReadBuildInfo(); ok {
		v.Program = b.Path
	}
	v.Streams = streamsOf(n)
	waits := friend.Of[banyan.Node]().Waits(n)
	v.Waits = &Waits{Ready: waits.Ready, Longest: waits.Longest}
	v.Processors, v.Goroutines = runtime.GOMAXPROCS(0), runtime.NumGoroutine()
	m := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}, {Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(m)
	if x := m[0].Value; x.Kind() == metrics.KindUint64 {
		v.Runnable = int(x.Uint64())
	}
	if x := m[1].Value; x.Kind() == metrics.KindUint64 {
		v.Memory = int64(x.Uint64())
	}
	v.MemoryLimit = debug.SetMemoryLimit(-1)
	if v.MemoryLimit == math.MaxInt64 {
		v.MemoryLimit = 0
	}
	v.Processes, v.MaxProcesses, v.Stuck = st.Processes, n.MaxProcesses(), st.Stuck
	v.Queue = sum.queue
	v.QueueBytes = sum.bytes
	v.In = sum.in
	v.Out = sum.out
	v.Turns = sum.turns
	v.Started, v.Crashed, v.Killed = int64(t.Started), int64(t.Crashed), int64(t.Killed)
	v.Late = int64(st.Late)
	v.Expired = int64(st.Expired)
	v.Unhandled = int64(st.Unhandled)
	v.DeadLetters = int64(st.DeadLetters)
	v.Overflows = int64(st.Overflows)
	members, _ := s.members(ctx)
	for _, m := range members {
		v.Sees = append(v.Sees, Belief{m.Name, m.State.String(), m.Reach.String()})
	}
	v.Links = s.traffic.links(ctx, n)
	if m := sysmon.Of(n); m != nil {
		v.Watched, v.Alarms = true, alarmsOf(m)
	}
	return []Node{v}, nil
}
