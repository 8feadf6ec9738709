// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/sched"
	"github.com/banyan-go/banyan/internal/transport"
	"github.com/banyan-go/banyan/internal/turn"
)

// Node is one runtime: processes, names, and through its Transport the links to other nodes. Make one with Start.
type Node struct {
	grant
	name     Atom
	creation uint32
	cfg      config
	logger   *slog.Logger
	trail    *audit.Trail

	sched     *sched.Scheduler
	procs     processTable
	names     nameTable
	labels    labelCache
	aliases   aliasTable
	zombies   zombieList
	calls     callPool
	crashes   crashList
	sweeper   sweeper
	timers    [timerQueues]timerQueue
	remotes   remoteTable
	newLinks  newLinks
	watchers  zombieList // processes that hear of links
	functions functionTable

	nodeMonitors nodeMonitorTable
	unknown      unknownMessages
	drain        drainState
	residents    residentTable

	refs        atomic.Uint64
	queuedBytes atomic.Int64
	expired     atomic.Uint64 // calls dropped unserved: their deadline was over
	late        atomic.Uint64 // replies that came too late
	callEnds    callEnds
	unhandled   atomic.Uint64 // messages to servers without Info
	deadLetters atomic.Uint64 // messages lost with a process, or refused from other nodes
	lateCast    atomic.Pointer[turn.LateFunc]
	onArrival   atomic.Pointer[arrivalHandler]
	waker       atomic.Pointer[turn.Waker]
	dropped     atomic.Uint64 // see Stats.DroppedCasts
	overflows   atomic.Uint64 // messages refused because a bound was reached
	latency     latency.Recorder

	observers atomic.Int32 // the interceptor and the traces
	traces    traceTable
	local

	goroutines   group
	atStop       []stopHook // guarded by procs.mu
	hooksTaken   bool       // Stop has begun to call atStop; guarded by procs.mu
	stopBegun    atomic.Bool
	stopDeadline atomic.Pointer[time.Time] // nil until the stop has begun
	stopped      chan struct{}
	stopErr      error // written before stopped closes
}

// config is what the options set.
type config struct {
	transport    Transport
	logger       *slog.Logger
	limits       Limits
	queueBudget  int64
	maxProcesses int
	callTimeout  time.Duration
	workers      int
	grace        time.Duration
	interceptor  Interceptor
}

// Option changes how a node starts.
type Option interface{ set(*config) }

type option func(*config)

func (o option) set(c *config) { o(c) }

// Transport connects a node to others. Use that of package dist.
type Transport = transport.Transport

// WithTransport connects the node to others; package dist has the one for Erlang's distribution.
func WithTransport(t Transport) Option { return option(func(c *config) { c.transport = t }) }

// WithLogger sets where the node logs; slog.Default() otherwise.
func WithLogger(l *slog.Logger) Option { return option(func(c *config) { c.logger = l }) }

// WithMailbox sets the default bounds of all mailboxes.
func WithMailbox(l Limits) Option { return option(func(c *config) { c.limits = l.withDefaults() }) }

// WithQueueBudget bounds the bytes queued in all mailboxes together; 1 GiB by default.
func WithQueueBudget(bytes int64) Option { return option(func(c *config) { c.queueBudget = bytes }) }

// WithMaxProcesses bounds the number of processes; 16 million by default.
func WithMaxProcesses(n int) Option { return option(func(c *config) { c.maxProcesses = n }) }

// WithCallTimeout sets the deadline of calls whose context has none; 5 s by default.
func WithCallTimeout(d time.Duration) Option { return option(func(c *config) { c.callTimeout = d }) }

// WithWorkers sets how many CPUs handlers may keep busy, up to 65,535. By default the node follows GOMAXPROCS, also when
// that changes. Handlers that are blocked do not count, so I/O needs no higher value.
func WithWorkers(n int) Option { return option(func(c *config) { c.workers = n }) }

// Start starts a node. Its name is like shop@host, also without a transport.
func Start(name string, opts ...Option) (*Node, error) {
	if i := strings.IndexByte(name, '@'); i <= 0 || i == len(name)-1 || strings.Count(name, "@") != 1 || len(name) > 255 {
		return nil, fmt.Errorf("banyan: node name %q: want name@host, at most 255 bytes", name)
	}
	c := config{
		limits: Limits{}.withDefaults(), queueBudget: 1 << 30, maxProcesses: 16 << 20,
		callTimeout: 5 * time.Second, grace: 5 * time.Second,
	}
	for _, o := range opts {
		o.set(&c)
	}
	n := &Node{name: Atom(name), creation: newCreation(), cfg: c, logger: c.logger, stopped: make(chan struct{})}
	if n.logger == nil {
		n.logger = slog.Default()
	}
	n.logger = guardedLogger(n.logger)
	nodelocal.Set(n, logqueue.New(n.logger.Handler(), logqueue.NodeWait))
	nodelocal.Set(n, &n.latency)
	n.trail = audit.NewTrail(n.logger)
	if c.interceptor != nil {
		n.observers.Add(1)
		carry.Users.Add(1)
	}
	n.procs.n = n
	n.goroutines.init()
	n.sweeper.init()
	n.refs.Store(uint64(time.Now().UnixNano()) &^ 0xffff)
	n.sched = sched.New(c.workers, runTurn)
	go n.sweeper.run(n)
	if c.transport != nil {
		var err error
		if p := guard.Call(func() { err = n.openTransport() }); p != nil {
			err = soundReason((*PanicError)(p))
		}
		if err != nil {
			_ = n.Stop(context.Background()) // nothing runs yet
			return nil, fmt.Errorf("banyan: start %s: %w", name, err)
		}
	}
	return n, nil
}

// newCreation draws the node's incarnation: 32 random bits, at least 4, so that pids of an earlier start never match.
func newCreation() uint32 {
	var b [4]byte
	for {
		_, _ = rand.Read(b[:]) // never fails
		if c := binary.BigEndian.Uint32(b[:]); c >= 4 {
			return c
		}
	}
}

// Name is the node's full name.
func (n *Node) Name() Atom { return n.name }

// Creation is the node's incarnation, part of all its pids.
func (n *Node) Creation() uint32 { return n.creation }

// Logger is where the node logs.
func (n *Node) Logger() *slog.Logger { return n.logger }

// Transport is what WithTransport gave, nil without one.
func (n *Node) Transport() Transport { return n.cfg.transport }

// Context is ctx for calls made outside of processes: it says which node calls.
func (n *Node) Context(ctx context.Context) context.Context { return &nodeCtx{ctx, n} }

type nodeCtx struct {
	context.Context
	n *Node
}

// Value finds the node in contexts that derive from it.
func (c *nodeCtx) Value(key any) any {
	if key == (callerKey{}) {
		return c.n
	}
	return c.Context.Value(key)
}

// MaxProcesses is how many processes the node may have, see WithMaxProcesses.
func (n *Node) MaxProcesses() int { return n.cfg.maxProcesses }

// NodeOf is the node that a context belongs to, by Node.Context or by a process; nil if it belongs to none.
func NodeOf(ctx context.Context) *Node { return nodeOf(ctx) }

// Done closes when Stop has finished.
func (n *Node) Done() <-chan struct{} { return n.stopped }

// newRef makes a reference that was never used: with V4_NC on the wire, three words.
func (n *Node) newRef() Reference {
	v := n.refs.Add(1)
	return Reference{Node: n.name, Creation: n.creation, Len: 3,
		Words: [5]uint32{uint32(v) & (1<<18 - 1), uint32(v >> 18), uint32(v >> 50)}}
}

// overflow notes a message that did not fit.
func (n *Node) overflow(p *Self) {
	if n.countOverflow() {
		n.logOverflow("pid", p.pid.String(), "kind", p.kind.name)
	}
}

// countOverflow reports whether to log this one: the first, then rarely, because an alarm must not become the load.
func (n *Node) countOverflow() bool { return n.overflows.Add(1)&(1<<12-1) == 1 }

func (n *Node) logOverflow(receiver ...any) { //lint:any attributes of a log record
	logqueue.Of(n).Warn("mailbox full: messages are refused", append(receiver, "refused", n.overflows.Load())...)
}

// Stats are counters of a node since its start.
type Stats struct {
	Processes   int
	Stuck       int    // killed, but still in a handler
	QueuedBytes int64  // of the budget, in chunks
	Expired     uint64 // calls dropped unserved: their deadline was over
	Late        uint64 // replies that came too late and were dropped
	Unhandled   uint64 // messages to servers without Info
	DeadLetters uint64 // messages dropped, not stored: lost with a process, or refused
	Overflows   uint64 // messages refused because a mailbox or the budget was full, here or on the receiver's node
	// DroppedCasts counts those of Overflows whose senders got no error: those on Erlang nodes, or on an older Banyan.
	DroppedCasts uint64
}

// Stats reads the node's counters.
func (n *Node) Stats() Stats {
	n.zombies.mu.Lock()
	stuck := len(n.zombies.m)
	n.zombies.mu.Unlock()
	return Stats{n.procs.count(), stuck, n.queuedBytes.Load(), n.expired.Load(), n.late.Load(), n.unhandled.Load(),
		n.deadLetters.Load(), n.overflows.Load(), n.dropped.Load()}
}

// ProcessInfo is what is known of one process.
type ProcessInfo struct {
	PID      PID
	Names    []Atom
	Kind     string
	Parent   PID
	In, Out  uint64 // messages received and sent
	Turns    uint64 // messages handled
	Queue    int    // messages waiting
	Bytes    int64  // of them, roughly
	Owed     int    // calls that it has taken over by Defer and not answered
	Active   time.Time
	Links    []PID
	Watches  int // processes it monitors
	Watched  int // processes that monitor it
	Trapping bool
	Status   string    // idle, running, suspended, stuck, or exiting: it takes no more messages
	Waiting  bool      // in a handler that waits, as for the answer to a call
	Label    string    // the child that it is under its supervisor, see Supervised
	Restarts uint64    // of that child
	Started  time.Time // zero if it is not known: of processes without name, parent or supervisor
}

// Info reads one process's counters.
func (n *Node) Info(pid PID) (ProcessInfo, bool) {
	p := n.procs.get(pid)
	if p == nil {
		return ProcessInfo{}, false
	}
	return p.info(), true
}

// Processes calls f for each process until it returns false. Processes that start or end meanwhile may be missed.
func (n *Node) Processes(f func(ProcessInfo) bool) {
	n.procs.each(func(p *Self) bool { return f(p.info()) })
}

func (p *Self) info() ProcessInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := ProcessInfo{PID: p.pid, Kind: p.kind.name, In: p.stats.in, Out: p.stats.out, Turns: p.stats.turns,
		Queue: p.unhandledLocked(), Bytes: p.bytes, Trapping: p.trap, Status: "idle", Waiting: p.waiting != nil, Started: p.startedLocked()}
	if p.stats.active > 0 {
		i.Active = p.node.sched.Time(p.stats.active)
	}
	if p.scheduled {
		i.Status = "running"
	}
	if r := p.ext; r != nil {
		i.Names = append(i.Names, r.names...)
		i.Parent = r.parent()
		i.Label, i.Restarts = r.child.Labels()
		for pid, l := range r.links {
			if l.active {
				i.Links = append(i.Links, pid)
			}
		}
		i.Owed = len(r.tickets)
		i.Watches, i.Watched = len(r.monitors), r.countWatchers()
		if r.suspended != nil {
			i.Status = "suspended"
		}
	}
	if p.killed || p.dead.Load() {
		i.Status = "exiting"
	}
	return i
}

func (p *Self) address() uintptr { return uintptr(unsafe.Pointer(p)) }
