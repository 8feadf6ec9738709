// SPDX-License-Identifier: Apache-2.0

package ops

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
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/live"
	"github.com/banyan-go/banyan/sysmon"
)

// Node describes the status of a node. Unknown numbers are negative.
type Node struct {
	Name banyan.Atom
	// State and Reach are the node's membership state and reachability, as the queried node sees them. They are
	// empty if it is in no cluster.
	State, Reach  string
	Zone, Version string
	// LastSeen is the time of its last load report. It is zero if the queried node has not met it.
	LastSeen time.Time
	// Expected says that a database, or a list of members from before a restart, counts on the node. Expects lists
	// the nodes that this one counts on in that way.
	Expected bool
	Expects  []banyan.Atom
	// Remembers are those of Expects that come from the list of members.
	Remembers []banyan.Atom
	// Silent is the reason why the node did not respond, or empty. If it is set, the remaining fields come from the
	// node's last load report while gossip still reaches it, or are unknown.
	Silent string
	// Took is the node's response time.
	Took time.Duration

	Began       time.Time // when its program started
	OSPID       int
	Program, Go string
	Draining    bool

	Processors  int
	Runnable    int // goroutines waiting for a CPU
	Goroutines  int
	Memory      int64 // bytes of Go's heap
	MemoryLimit int64 // Go's memory limit, or 0 if there is none

	Processes, MaxProcesses, Stuck int
	Queue                          int   // messages waiting in all mailboxes
	QueueBytes                     int64 // size of those messages
	// In, Out and Turns are the messages received, sent and handled per second.
	In, Out, Turns float64

	// These count processes and messages since the node started. [banyan.Stats] describes the message counters.
	Started, Crashed, Killed                         int64
	Late, Expired, Unhandled, DeadLetters, Overflows int64

	Streams Streams
	// Waits is nil if this node is silent.
	Waits *Waits

	Links    []Link
	OnDemand bool // it connects to a member only when it has something to send
	Sees     []Belief
	Alarms   []sysmon.Alarm
	Watched  bool // whether it runs a monitor of package sysmon

	// Queues, Busiest and Restarted are the node's top five processes by mailbox length, by messages received per
	// second, and by restarts. They omit processes for which that value is zero, and Banyan's own.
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
	// Topics and Subscribers count the node's pubsub topics that have subscribers, and those subscribers. Members
	// counts the presence members that joined on the node.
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

// Stopped reports whether the node is known to have left the cluster, or has been declared down.
func (n Node) Stopped() bool { return n.State == "left" || n.State == "down" }

// Unobservable reports whether the node is running, but does not support the query or was not asked.
func (n Node) Unobservable() bool { return n.Silent == cannotBeAsked || n.Silent == notAsked }

const notAsked = "it has just joined, or the cluster has more nodes than one query reaches"

// Missing reports whether the node should have responded, and has not.
func (n Node) Missing() bool {
	if n.Stopped() {
		return n.Expected
	}
	return n.Silent != "" && !n.Unobservable()
}

// Absent returns a reason for each node, other than the one named but, that is missing or draining. If there are any,
// that node should not be restarted.
func Absent(nodes []Node, but banyan.Atom) (reasons []string) {
	for _, n := range nodes {
		switch {
		case n.Name == but:
		case n.Missing():
			reasons = append(reasons, fmt.Sprintf("%s is already missing: %s", n.Name, n.Silent))
		case n.Draining || n.State == "draining":
			reasons = append(reasons, fmt.Sprintf("%s is draining", n.Name))
		}
	}
	return reasons
}

// Belief is one node's view of the membership state and reachability of a member.
type Belief struct {
	Node         banyan.Atom
	State, Reach string
}

// Nodes returns the status of every node that the queried node knows, sorted by name. A node that does not respond is
// included, with [Node.Silent] set.
func (v View) Nodes(ctx context.Context) ([]Node, error) {
	return put[[]Node](ctx, v, nodesQuery{"", atOnce(ctx)})
}

// Node returns the status of one node.
func (v View) Node(ctx context.Context, name banyan.Atom) (Node, error) {
	list, err := put[[]Node](ctx, v, nodesQuery{name, atOnce(ctx)})
	if err != nil || len(list) == 0 {
		return UnknownNode(name), err
	}
	return list[0], nil
}

// Names returns the sorted names of the nodes that a query of all nodes would reach. It contacts only the queried node.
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
	return answer(s, self, q, func(parts []part[[]Node]) []Node {
		members, answered := s.members(s.node.Context(context.Background()))
		list := joinNodes(parts, members)
		// After a restart, a node has not met those that crashed before it.
		for _, n := range hearsay(list) {
			if !answered || !n.Stopped() {
				list = append(list, n)
			}
		}
		list = withExpected(list)
		coldsort.Sort(list, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
		alarms := make([]*[]sysmon.Alarm, len(list))
		for i := range list {
			alarms[i] = &list[i].Alarms
		}
		oneEach(alarms...)
		return list
	})
}

// joinNodes combines the answers of the nodes with what gossip knows of them.
func joinNodes(parts []part[[]Node], members []Node) (list []Node) {
	unasked := map[banyan.Atom]Node{}
	for _, m := range members {
		unasked[m.Name] = m
	}
	for _, p := range parts {
		member, isMember := unasked[p.node]
		if !isMember {
			member = UnknownNode(p.node)
		}
		delete(unasked, p.node)
		n := member
		if p.err == nil && len(p.value) == 1 {
			n = p.value[0]
			n.State, n.Reach, n.LastSeen = member.State, member.Reach, member.LastSeen
			n.Zone, n.Version = member.Zone, member.Version
		} else if p.err != nil {
			n.Silent = why(p.err)
		}
		n.Took = p.took
		list = append(list, n)
	}
	for _, n := range unasked {
		switch {
		case n.Stopped():
			n.Silent = "no longer a cluster member"
		case n.Reach == "reachable":
			n.Silent = notAsked
		default:
			n.Silent = why(banyan.ErrNoConnection)
		}
		list = append(list, n)
	}
	return list
}

// withExpected marks the nodes that any node expects, and adds those that the list lacks.
func withExpected(list []Node) []Node {
	expected := map[banyan.Atom]bool{}
	for _, n := range list {
		for _, name := range n.Expects {
			expected[name] = true
		}
	}
	for i, n := range list {
		list[i].Expected = expected[n.Name]
		delete(expected, n.Name)
	}
	for name := range expected {
		n := UnknownNode(name)
		n.Expected, n.Silent = true, "the queried node has not met it"
		list = append(list, n)
	}
	return list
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
				x := UnknownNode(b.Node)
				x.State, x.Reach, x.Silent = b.State, b.Reach, why(banyan.ErrNoConnection)
				more, listed[b.Node] = append(more, x), true
			}
		}
	}
	return more
}

// UnknownNode returns a node of which only the name is known.
func UnknownNode(name banyan.Atom) Node {
	return Node{Name: name, Processors: -1, Runnable: -1, Goroutines: -1, Memory: -1, Processes: -1, Queue: -1, QueueBytes: -1, In: -1, Out: -1, Turns: -1,
		Started: -1, Crashed: -1, Killed: -1, Late: -1, Expired: -1, Unhandled: -1, DeadLetters: -1, Overflows: -1, Stuck: -1,
		MaxProcesses: -1, MemoryLimit: -1}
}

// fewFirst is how many processes a node lists as its first.
const fewFirst = 5

// programBegan is about when the program started.
var programBegan = time.Now()

func (q nodesQuery) here(ctx context.Context, s *inspector) ([]Node, error) {
	n := s.node
	v := UnknownNode(n.Name())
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
	st, t := n.Stats(), friend.Of[banyan.Node]().Past(n)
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
		v.Sees = append(v.Sees, Belief{m.Name, m.State, m.Reach})
	}
	v.Expects = s.expected()
	if c := clusterOf(n); c != nil {
		v.Remembers, v.OnDemand = c.Remembered(), !c.ConnectsAll()
	}
	v.Links = s.traffic.links(ctx, n)
	if m := sysmon.Of(n); m != nil {
		v.Watched, v.Alarms = true, alarmsOf(m)
	}
	return []Node{v}, nil
}
