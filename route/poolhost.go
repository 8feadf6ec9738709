// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
)

// A pool has one coordinator, which decides where the workers run (poolserver.go), and a host on each node. The
// coordinator starts the hosts, so a node needs only the declaration. A host:
//
//   - follows the best coordinator that has attached to it, and starts a stand-in if that is lost (poollead.go);
//   - is the parent of the node's workers, so they outlive a coordinator;
//   - keeps the list of workers for the node's routers (pooldirectory.go);
//   - stops a worker behind a fence (poolfence.go), and passes its casts on (poolhandover.go);
//   - delays a drain or stop of its node until the workers have moved (poolstop.go).
//
// All messages between them are maps, and may gain fields.

var hooks = friend.Of[banyan.Node]()

const (
	hostConstructor = "banyan_pool_host"

	// forever is the timeout of a wait that ends with a process or a connection.
	forever = 100 * 365 * 24 * time.Hour
	// maxSilence is how long a fence or a stop waits for a node that answers no ping.
	maxSilence = 5 * time.Second

	// A host without a coordinator stops after this many ticks.
	maxOrphanTicks     = 30
	maxUnattachedTicks = 2 // it was started for a fence
)

func hostName(pool string) banyan.Atom { return banyan.Atom("banyan_pool_" + pool) }

func hostAt(pool string, node banyan.Atom) banyan.Dest[*host] {
	return banyan.At[*host](hostName(pool), node)
}

// callHost calls the host on a node, and starts it if there is none. The message must be safe to repeat. A node that
// cannot have a host gives ErrNotRegistered.
func callHost[R any, Q banyan.Query[*host, R]](ctx context.Context, pool string, node banyan.Atom, q Q) (R, error) {
	const maxStarts = 3 // a host may be exiting
	for starts := 0; ; starts++ {
		r, err := banyan.Call(ctx, hostAt(pool, node), q, banyan.Timeout(forever))
		if err == nil || starts == maxStarts || !gone(err) || errors.Is(err, banyan.ErrNoConnection) {
			return r, err
		}
		_, err = banyan.SpawnAtArgs[*host](ctx, node, hostConstructor, pool, banyan.Name(hostName(pool)))
		if err != nil && !errors.Is(err, banyan.ErrNameTaken) {
			return r, err
		}
	}
}

// host is the state of the process that serves a pool on one node.
type host struct {
	pool string
	self *banyan.Self
	node *banyan.Node
	dir  *directory

	coordinator claim            // zero if it has none
	monitor     banyan.Reference // of the coordinator
	isHeir      bool             // the coordinator has been named by its predecessor, and has yet to attach
	orphaned    bool             // it has lost a coordinator, and has no other yet
	lonelyTicks int              // since it had a coordinator
	standIn     banyan.PID       // zero unless one runs on this node
	deposed     []banyan.PID     // earlier coordinators that have yet to be told

	workers  map[banyan.PID]*worker // one that has exited stays until its casts have been fetched
	polling  bool                   // a pollDepartures is on its way
	stopping bool                   // it exits after its last worker
	stops    []banyan.Later[bool]   // calls that wait for that exit
	hurryAt  time.Time              // from then on no worker waits for its deferred replies; zero until Node.Stop
}

// worker is a process of the pool on this node.
type worker struct {
	workerInfo
	self      *banyan.Self
	awaits    int        // predecessors whose casts it is waiting for; it handles no message meanwhile
	departure *departure // nil while it stays
	reported  bool       // a coordinator has been sent a workerStarted
}

// workerInfo describes a worker to a coordinator.
type workerInfo struct {
	Slot        int
	PID         banyan.PID
	Predecessor banyan.PID // zero unless it was started by a move
	Started     int64      // in Unix nanoseconds
}

func startHost(_ context.Context, self *banyan.Self, pool string) (*host, error) {
	node := self.Node()
	self.TrapExits(true)
	h := &host{pool: pool, self: self, node: node, dir: directoryOf(node, pool), workers: map[banyan.PID]*worker{}}
	h.dir.open(self.PID())
	hooks.AtStopUntil(node, self.Context().Done(), func(ctx context.Context) { beforeNodeStops(node.Context(ctx), pool) })
	removeHook := clusterhook.OnDrain(node, func(ctx context.Context) error {
		_, err := awaitMoves(node.Context(ctx), pool)
		return err
	})
	self.Go(func(ctx context.Context) error { // also if the host is killed
		<-ctx.Done()
		removeHook()
		h.dir.close(self.PID())
		return nil
	})
	self.Go(doze.Of(node).Repeat(look, func(context.Context) { hooks.Do(self, h.tick) }))
	return h, nil
}

// Info handles exits and timers.
func (h *host) Info(_ *banyan.Self, m any) error {
	switch m := m.(type) {
	case banyan.Exit:
		if m.From == h.standIn {
			h.standIn = banyan.PID{}
		}
		if w := h.workers[m.From]; w != nil {
			h.exited(w)
		}
	case banyan.Down:
		if m.Monitor == h.monitor {
			h.coordinatorDown(m.Reason)
		}
		h.successorDown(m.Monitor)
	case pollDepartures:
		h.polling = false
		h.continueDepartures()
	}
	return nil
}

func (h *host) tick() {
	h.offerCasts()
	if !h.coordinator.PID.IsZero() {
		h.tellDeposed()
		for _, w := range h.workers {
			h.reportWorker(w)
		}
		return
	}
	h.lonelyTicks++
	h.startStandIn()
	if h.lonelyTicks == maxOrphanTicks || !h.orphaned && h.lonelyTicks == maxUnattachedTicks {
		h.stop()
	}
}

// isLeaving reports whether a node is draining or stopping.
func isLeaving(n *banyan.Node) bool { return n.Draining(n.Name()) || hooks.Stopping(n) }

// claim is the rank of a coordinator.
type claim struct {
	PID     banyan.PID
	StandIn bool
}

// outranks prefers a supervised coordinator, and then the lowest node name.
func (c claim) outranks(other claim) bool {
	if c.StandIn != other.StandIn {
		return other.StandIn
	}
	return c.PID.Node <= other.PID.Node // on the same node, the other has exited
}

// attach asks a host to follow a coordinator. It may be repeated.
type attach struct{ Claim claim }

// attachment is the reply to an attach.
type attachment struct {
	Coordinator banyan.PID // the one that the host follows now
	Host        banyan.PID
	Workers     []workerInfo  // those that stay
	Others      []banyan.Atom // connected nodes on which it knows workers
	Declared    bool          // its node can run a stand-in
	Stopped     bool          // its node has stopped the pool
}

// Call accepts the coordinator, unless the host has a better one.
func (m attach) Call(h *host, self *banyan.Self) (attachment, error) {
	if old := h.coordinator; !old.PID.IsZero() && old.PID != m.Claim.PID && !h.isHeir {
		if !m.Claim.outranks(old) {
			return attachment{Coordinator: old.PID}, nil
		}
		h.deposed = append(h.deposed, old.PID)
	}
	h.follow(m.Claim)
	h.tellDeposed()
	h.resume()
	if !m.Claim.StandIn {
		h.dir.stopped.Store(false)
	}
	a := attachment{Coordinator: m.Claim.PID, Host: self.PID(), Declared: h.config() != nil, Stopped: h.dir.stopped.Load()}
	for _, w := range h.workers {
		if w.departure == nil {
			a.Workers = append(a.Workers, w.workerInfo)
		}
	}
	a.Others = h.otherNodes()
	return a, nil
}

// tellDeposed keeps those that are full. One that is not connected has lost its monitor of this host.
func (h *host) tellDeposed() {
	h.deposed = slices.DeleteFunc(h.deposed, func(pid banyan.PID) bool {
		return pid == h.coordinator.PID || !pace.Full(castPool(h.self, pid, deposed{h.coordinator.PID}))
	})
}

func (h *host) otherNodes() []banyan.Atom {
	v := h.dir.current()
	if v == nil {
		return nil
	}
	return slices.DeleteFunc(h.node.BanyanNodes(), func(node banyan.Atom) bool {
		return !slices.ContainsFunc(v.bySlot, func(pid banyan.PID) bool { return pid.Node == node })
	})
}

// follow replaces the coordinator. c may be zero.
func (h *host) follow(c claim) {
	if !h.coordinator.PID.IsZero() {
		h.self.Demonitor(h.monitor)
	}
	h.coordinator, h.monitor = c, banyan.Reference{}
	h.isHeir = false
	h.orphaned = c.PID.IsZero()
	h.lonelyTicks = 0
	if !c.PID.IsZero() {
		h.monitor = h.self.Monitor(c.PID)
	}
}

// coordinatorDown follows the exit of a coordinator that has neither resigned nor stopped the pool.
func (h *host) coordinatorDown(reason error) {
	old := h.coordinator
	h.follow(claim{})
	if reason == banyan.ErrNoConnection || old.StandIn {
		h.startStandIn()
		return
	}
	// It was killed. Its workers share its fate, unless that is because its node is stopping.
	h.orphaned = false
	h.self.Go(func(ctx context.Context) error {
		status, err := callWhileFull(ctx, func() (hostReport, error) {
			return callHost[hostReport](ctx, h.pool, old.PID.Node, hostStatus{})
		})
		hooks.Do(h.self, func() {
			switch {
			case !h.coordinator.PID.IsZero(): // its supervisor has restarted it
			case err != nil || status.NodeLeaves:
				h.orphaned = true
				h.startStandIn()
			default:
				h.stop()
			}
		})
		return nil
	})
}

// resign says that a coordinator gives up a host, and leaves the workers running.
type resign struct {
	By     banyan.PID
	Heir   banyan.PID // if not zero, the workers stop unless this one takes them over
	Vacant bool       // no other coordinator is about to attach
}

// Cast forgets the coordinator.
func (m resign) Cast(h *host, _ *banyan.Self) error {
	if m.By != h.coordinator.PID {
		return nil
	}
	h.follow(claim{PID: m.Heir})
	h.isHeir = !m.Heir.IsZero()
	if m.Vacant {
		h.startStandIn()
	}
	return nil
}

// config returns the declaration of the pool, or nil if this program has none.
func (h *host) config() *poolConfig { return configOf(h.node, h.pool) }

func configOf(n *banyan.Node, pool string) *poolConfig {
	if own := directoryOf(n, pool).own.Load(); own != nil {
		return own
	}
	if c := constructorOf(pool); c != nil {
		return c.config.Load()
	}
	return nil
}

// startStandIn starts a coordinator for a pool that has lost its own. If several hosts do, all but one of them exit.
func (h *host) startStandIn() {
	c := h.config()
	if c == nil || !h.orphaned || h.stopping || !h.standIn.IsZero() || isLeaving(h.node) {
		return
	}
	ref, err := banyan.Spawn(h.self, func(_ context.Context, self *banyan.Self) (*PoolServer, error) {
		return newStandIn(self, *c)
	}, banyan.Linked(), banyan.TrapExits())
	if err != nil {
		logqueue.Of(h.node).Error("pool has no coordinator", "pool", h.pool, "error", err.Error())
		return
	}
	h.standIn = ref.PID()
}

// placed gives the workers of the slots from First on.
type placed struct {
	By          banyan.PID
	Size, First int
	PIDs        []banyan.PID
}

// Cast publishes them to the node's routers.
func (m placed) Cast(h *host, _ *banyan.Self) error {
	if m.By == h.coordinator.PID && m.First >= 0 && m.First+len(m.PIDs) <= m.Size {
		h.dir.set(m.Size, m.First, m.PIDs)
	}
	return nil
}

// startWorker asks for the worker of a slot.
type startWorker struct {
	By          banyan.PID
	Slot        int
	Predecessor banyan.PID // if not zero, the worker first takes over from it
	Timeout     time.Duration
}

// Call replies when the constructor has returned.
func (m startWorker) Call(h *host, self *banyan.Self) (banyan.PID, error) {
	var spawn spawnFunc
	if own := h.dir.own.Load(); own != nil {
		spawn = own.spawn
	} else if c := constructorOf(h.pool); c != nil {
		spawn = *c.spawn.Load()
	}
	switch {
	case spawn == nil:
		return banyan.PID{}, fmt.Errorf("%w: %s does not declare the pool", banyan.ErrNotRegistered, h.node.Name())
	case h.stopping:
		return banyan.PID{}, fmt.Errorf("%w: %s has left the pool", banyan.ErrNodeStopped, h.node.Name())
	case m.By != h.coordinator.PID:
		return banyan.PID{}, errDetached
	}
	w := &worker{workerInfo: workerInfo{Slot: m.Slot, Predecessor: m.Predecessor}}
	if !m.Predecessor.IsZero() {
		w.awaits++
	}
	prepare := func(process *banyan.Self) {
		w.self = process
		if !m.Predecessor.IsZero() {
			h.queueTakeOver(w, m.Predecessor)
		}
	}
	reply := banyan.Defer[banyan.PID](self)
	self.Go(func(context.Context) error {
		pid, err := spawn(self, prepare, banyan.Linked(), banyan.StartTimeout(m.Timeout))
		if err != nil {
			_ = reply.Fail(err) // the coordinator may have given up
			return nil
		}
		hooks.Do(self, func() {
			h.started(w, pid)
			_ = reply.Reply(pid)
		})
		return nil
	})
	return banyan.PID{}, nil
}

func (h *host) started(w *worker, pid banyan.PID) {
	w.PID, w.Started = pid, time.Now().UnixNano()
	h.workers[pid] = w
	_ = h.self.Link(pid) // repeats the Exit of a worker that has exited already
	if h.stopping {
		h.stop()
		return
	}
	h.reportWorker(w)
}

// reportWorker tells the coordinator of a new worker, because the one that asked may have given up, or been replaced.
// The first try precedes the reply, and so the worker's Down.
func (h *host) reportWorker(w *worker) {
	if w.reported || w.departure != nil || h.coordinator.PID.IsZero() {
		return
	}
	if _, runs := h.node.Info(w.PID); runs {
		w.reported = castPool(h.self, h.coordinator.PID, workerStarted{w.workerInfo}) == nil
	}
}

// hostStatus asks a host what it is doing.
type hostStatus struct{}

// hostReport is the reply to a hostStatus.
type hostReport struct {
	Coordinator      banyan.PID // zero unless one has attached
	Staying, Leaving int        // workers
	NodeLeaves       bool
}

// Call counts the workers.
func (hostStatus) Call(h *host, _ *banyan.Self) (hostReport, error) {
	r := hostReport{NodeLeaves: isLeaving(h.node)}
	if !h.isHeir { // an heir may be in Terminate itself, and waiting for the caller
		r.Coordinator = h.coordinator.PID
	}
	for _, w := range h.workers {
		if w.departure == nil {
			r.Staying++
		} else {
			r.Leaving++
		}
	}
	return r, nil
}
