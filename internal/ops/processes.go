// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
)

// Order is a sort order for [View.Processes].
type Order string

// The sort orders. Counts and rates sort highest first. Remaining ties are sorted by pid.
const (
	ByQueue    Order = "queue"    // mailbox length
	ByIn       Order = "in"       // messages received per second
	ByOut      Order = "out"      // messages sent per second
	ByTurns    Order = "turns"    // messages handled per second
	ByRestarts Order = "restarts" // restarts by the supervisor
	ByBytes    Order = "bytes"    // mailbox size in bytes
	ByAge      Order = "age"      // oldest first
	ByNewest   Order = "newest"
	ByName     Order = "name"
	ByGrowth   Order = "growth" // growth of the mailbox
)

// Orders lists all sort orders.
var Orders = []Order{ByQueue, ByIn, ByOut, ByTurns, ByRestarts, ByBytes, ByAge, ByNewest, ByName, ByGrowth}

// ProcessQuery selects and sorts processes for [View.Processes].
type ProcessQuery struct {
	Node banyan.Atom // "" selects all nodes
	Sort Order       // the default is ByQueue
	// Filter selects the processes whose name, label or type contains it, or whose status equals it, ignoring case.
	// A filter that begins with "<" also matches pids.
	Filter string
	// System includes Banyan's own processes.
	System bool
	// Most is the maximum number of rows. The default is 50, and it is capped at 1,000.
	Most int
	// Window makes the nodes measure for this long before they respond, up to [MaxWindow]. Rates, growth and
	// restarts then cover that period. The context's deadline must allow for it.
	Window time.Duration
}

// MaxWindow is the upper limit of [ProcessQuery.Window].
const MaxWindow = time.Minute

// Process summarizes one process. Unknown numbers are negative.
type Process struct {
	PID    banyan.PID
	Name   string // its registered name, or its place under its supervisor; may be empty
	Kind   string // the type of its state
	Status string // idle, running, waiting (blocked in a handler, as for a reply), suspended or stuck
	Parent banyan.PID
	Queue  int   // messages in its mailbox
	Bytes  int64 // size of those messages
	Grown  int   // growth of Queue during the period over which rates are measured
	// In, Out and Turns are the messages received, sent and handled per second. Received and Handled are totals
	// since the process started.
	In, Out, Turns    float64
	Received, Handled int64
	Restarts          int64
	Started           time.Time // zero if unknown
	System            bool
}

// Processes is the result of [View.Processes].
type Processes struct {
	Rows []Process
	// Matching is the number of processes that match the query, and All the total number.
	Matching, All int
	// Silent lists the nodes that did not respond.
	Silent []Failure
}

// Processes returns the first processes that match q, in the order q.Sort, from one node or from all.
func (v View) Processes(ctx context.Context, q ProcessQuery) (Processes, error) {
	q.Sort, q.Most = cmp.Or(q.Sort, ByQueue), min(cmp.Or(max(q.Most, 0), 50), 1000)
	return put[Processes](ctx, v, processesQuery{q.Node, q.Sort, q.Filter, q.System, q.Most, q.Window, atOnce(ctx)})
}

type processesQuery struct {
	Node   banyan.Atom
	Sort   Order
	Filter string
	System bool
	Most   int
	Window time.Duration
	AtOnce bool
}

func (q processesQuery) lasts() time.Duration { return min(max(q.Window, 0), MaxWindow) }
func (q processesQuery) whom() banyan.Atom    { return q.Node }
func (q processesQuery) at(node banyan.Atom) processesQuery {
	q.Node = node
	return q
}

// Call answers.
func (q processesQuery) Call(s *inspector, self *banyan.Self) (Processes, error) {
	return answer(s, self, q, func(parts []part[Processes]) (all Processes) {
		for _, p := range parts {
			all.Rows = append(all.Rows, p.value.Rows...)
			all.All += p.value.All
			all.Matching += p.value.Matching
		}
		coldsort.Sort(all.Rows, q.Sort.compare)
		all.Rows = all.Rows[:min(len(all.Rows), q.Most)]
		all.Silent = failures(parts)
		return all
	})
}

func (q processesQuery) here(ctx context.Context, s *inspector) (a Processes, err error) {
	fits := newFilter(q.Filter)
	first := newFirst(max(q.Most, 1), q.Sort)
	each := func(r *row) {
		a.All++
		if r.Runtime && !q.System || !fits(r) {
			return
		}
		a.Matching++
		first.add(r)
	}
	if q.Window > 0 {
		err = surveyOver(ctx, s.node, q.lasts(), each)
	} else {
		counted := slices.Contains([]Order{ByQueue, ByIn, ByOut, ByTurns, ByBytes, ByGrowth}, q.Sort)
		s.rates.survey(ctx, s.node, wait.when(!q.AtOnce)|complete.when(!counted || q.Filter != ""), each)
	}
	a.Rows = first.sorted()
	return a, err
}

// newFilter says which processes have a text somewhere. The types of processes are few, so that each is looked at once.
func newFilter(text string) func(*row) bool {
	text = fold(text)
	has := func(s string) bool { return strings.Contains(fold(s), text) }
	kinds := map[string]bool{}
	return func(r *row) bool {
		if text == "" {
			return true
		}
		kind, known := kinds[r.Kind]
		if !known {
			kind = has(r.Kind)
			kinds[r.Kind] = kind
		}
		return kind || has(string(r.Name)) || has(r.Label) || statusOf(r) == text ||
			text[0] == '<' && (has(r.PID.String()) || has(fmt.Sprintf("<%d.%d>", r.PID.ID, r.PID.Serial))) // as lists print it
	}
}

func statusOf(s *row) string {
	switch {
	case s.Suspended:
		return "suspended"
	case s.stuck:
		return "stuck"
	case s.Waiting:
		return "waiting"
	case s.Running:
		return "running"
	}
	return "idle"
}

func processOf(r *row) Process {
	if r.brief {
		friend.Of[banyan.Node]().CompleteSample(r.node, r.Sample)
	}
	name := clip.Prefix(cmp.Or(string(r.Name), r.Label), maxName)
	return Process{PID: r.PID, Name: name, Kind: r.Kind, Status: statusOf(r), Parent: r.Parent, Queue: r.Queue, Bytes: r.Bytes, Grown: r.grown,
		In: r.in, Out: r.out, Turns: r.turns, Received: int64(r.Sample.In), Handled: int64(r.Sample.Turns), Restarts: int64(r.Restarts), Started: r.Started, System: r.Runtime}
}

// compare puts those first that are wanted first.
func (o Order) compare(a, b Process) int {
	c := 0
	switch o {
	case ByIn:
		c = cmp.Compare(b.In, a.In)
	case ByOut:
		c = cmp.Compare(b.Out, a.Out)
	case ByTurns:
		c = cmp.Compare(b.Turns, a.Turns)
	case ByRestarts:
		c = cmp.Compare(b.Restarts, a.Restarts)
	case ByGrowth:
		c = cmp.Compare(b.Grown, a.Grown)
	case ByBytes:
		c = cmp.Compare(b.Bytes, a.Bytes)
	case ByAge, ByNewest:
		switch {
		case a.Started.IsZero() || b.Started.IsZero(): // unknown ones last
			c = cmp.Compare(zeroOne(a.Started.IsZero()), zeroOne(b.Started.IsZero()))
		case o == ByAge:
			c = a.Started.Compare(b.Started)
		default:
			c = b.Started.Compare(a.Started)
		}
	case ByName:
		c = cmp.Or(cmp.Compare(zeroOne(a.Name == ""), zeroOne(b.Name == "")), cmp.Compare(a.Name, b.Name))
	default:
		c = cmp.Or(cmp.Compare(b.Queue, a.Queue), cmp.Compare(b.In, a.In))
	}
	if c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(a.PID.Node, b.PID.Node), cmp.Compare(a.PID.ID, b.PID.ID), cmp.Compare(a.PID.Serial, b.PID.Serial))
}

func zeroOne(b bool) int {
	if b {
		return 1
	}
	return 0
}

// before is compare(processOf(r), *p) < 0 for a process whose pid comes after p's, as in a survey. It makes no Process:
// nearly all of them would be dropped.
func (o Order) before(r *row, p *Process) bool {
	switch o {
	case ByIn:
		return r.in > p.In
	case ByOut:
		return r.out > p.Out
	case ByTurns:
		return r.turns > p.Turns
	case ByRestarts:
		return int64(r.Restarts) > p.Restarts
	case ByBytes:
		return r.Bytes > p.Bytes
	case ByGrowth:
		return r.grown > p.Grown
	case ByQueue:
		return r.Queue > p.Queue || r.Queue == p.Queue && r.in > p.In
	}
	return o.compare(processOf(r), *p) < 0
}

// first keeps the first n of a survey, without sorting all: it sorts when twice as many have come in.
type first struct {
	n     int
	order Order
	list  []Process
	cut   bool // list[n-1] is the last that counts
}

func newFirst(n int, o Order) *first { return &first{n: n, order: o, list: make([]Process, 0, 2*n)} }

func (f *first) add(r *row) {
	if f.cut && !f.order.before(r, &f.list[f.n-1]) {
		return
	}
	f.list = append(f.list, processOf(r))
	if len(f.list) == 2*f.n {
		f.sorted()
	}
}

func (f *first) sorted() []Process {
	coldsort.Sort(f.list, f.order.compare)
	if len(f.list) >= f.n {
		f.list, f.cut = f.list[:f.n], true
	}
	return f.list
}
