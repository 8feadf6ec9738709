// SPDX-License-Identifier: Apache-2.0

package route

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/restart"
	"github.com/banyan-go/banyan/internal/retire"
	"github.com/banyan-go/banyan/supervisor"
)

// ErrNoNode: there is no node on which a worker of the pool could be started.
var ErrNoNode = errors.New("no node can have a worker of the pool")

// ErrFollowers: a thousand processes follow the pool already.
var ErrFollowers = errors.New("too many processes follow the pool")

// ErrMoved matches the exit reason of a worker that has a successor. So does [banyan.ErrShutdown].
var ErrMoved = errors.New("the worker has moved to another node")

// ErrRemoved matches the exit reason of a worker that has no successor, because its pool is stopping or has become
// smaller. So does [banyan.ErrShutdown].
var ErrRemoved = errors.New("the worker has been removed from the pool")

const defaultPatience = 5 * time.Second

// Domain is what a pool spreads its workers over: see Spread.
type Domain uint8

const (
	// Node spreads workers evenly over the nodes, by their weights.
	Node Domain = iota
	// Zone spreads them over the zones first, and within each over its nodes. See Zone in cluster.Config.
	Zone
)

// PoolOption changes a pool: Spread, Where, Intensity, Backoff, Pace, Patience, StartTimeout, OnMove.
type PoolOption interface{ pool(*poolConfig) }

type poolConfig struct {
	name    string
	plan    planner
	nodes   nodeSource
	options restart.Options
	backoff *restart.Backoff // nil: workers restart at once
	pace    time.Duration
	// patience is how long workers may take to end with the pool.
	patience     time.Duration
	startTimeout time.Duration // 0 unless the option is given
	onMove       func(Moved)
	spawn        spawnFunc
	// For a node without a host: spawnLinked starts a worker, and retire stops one after its queued messages.
	spawnLinked func(ctx context.Context, node banyan.Atom) (banyan.PID, error)
	retire      func(self *banyan.Self, pid banyan.PID) error
}

type poolOption func(*poolConfig)

func (o poolOption) pool(c *poolConfig) { o(c) }

// Spread says what to spread the workers over; Node by default.
func Spread(over Domain) PoolOption {
	return poolOption(func(c *poolConfig) { c.plan.zones = over == Zone })
}

// Where restricts a pool to some nodes.
func Where(fit func(NodeInfo) bool) PoolOption {
	return poolOption(func(c *poolConfig) { c.plan.where = fit })
}

// Intensity allows n restarts of workers within the period, on all nodes together; 3 in 5 s by default. The loss of a
// node does not count.
//
// With one more, the pool sets aside the node with the most restarts, and no longer counts those. That node gets no new
// workers for 5 s, and twice as long each time, up to five minutes. The pool exits instead if no other node may have
// workers, or if no node has had two restarts.
func Intensity(n int, period time.Duration) PoolOption {
	return poolOption(func(c *poolConfig) { c.options.Intensity, c.options.Period = n, period })
}

// Pace is the time between two moves of workers that run; 200 ms by default, or less in a pool so large that its moves
// would take more than 4 s. Lost workers, and those of a node that drains, are replaced at once.
func Pace(d time.Duration) PoolOption { return poolOption(func(c *poolConfig) { c.pace = d }) }

// Patience is how long a worker may take, when the pool stops, for each queued message, for its deferred replies, and
// for Terminate; 5 s by default. Then it is killed. In a drain, it is the time for deferred replies. The pool's exit
// waits for the workers. banyan.Node.Stop may kill them sooner.
//
// A moving worker that owes deferred replies handles its own queue, and gives them while its successor serves. In
// banyan.Node.Stop, it has a quarter of the remaining time for that.
func Patience(d time.Duration) PoolOption { return poolOption(func(c *poolConfig) { c.patience = d }) }

// Moved tells that a worker's slot has another process now. It is an event of a pool: see OnMove and Follow.
type Moved struct {
	Pool     string
	Slot     int
	From, To banyan.PID // From is zero at the first start
	Why      string
}

// OnMove has f called for each worker that is started, restarted or moved, in the pool's process: it must not block.
func OnMove(f func(Moved)) PoolOption { return poolOption(func(c *poolConfig) { c.onMove = f }) }

// Pool is a child of a supervisor that keeps so many workers running, spread over the nodes. start is their constructor, and
// name what it is registered under (see Register): each node that is to have workers needs it, others are passed over.
// The pool's process has the name too: Workers(name, node) are its workers, for a router or banyan.CallAll.
//
// A worker that crashes is restarted, where there is most room. When a node is lost its workers are started elsewhere; when one
// joins it gets its share. A worker that moves is started at its new place first, and takes over the queued messages of
// the old one, whose Terminate gets [ErrMoved]. On the way there may be more workers than size. See [StartTimeout] for
// a slow constructor.
//
// Any number of nodes may supervise the pool, and it is one pool of size workers. It stops when the last of those
// supervisors stops it. If that node is lost, drains or stops instead, any node that has called Pool takes over.
// While no supervisor is left, workers restart with a backoff. The name identifies the pool in the whole cluster: for
// a separate pool on each node, include the node's name.
func Pool[S any](name string, start func(context.Context, *banyan.Self) (S, error), size int, opts ...PoolOption) supervisor.Spec {
	Register(name, start)
	c := poolConfig{
		name: name, plan: planner{size: size}, patience: defaultPatience,
		options: restart.Options{Strategy: restart.OneForOne, Intensity: 3, Period: 5 * time.Second},
		pace:    min(200*time.Millisecond, 4*time.Second/time.Duration(max(size, 1))),
		spawn:   spawnerOf(start),
		spawnLinked: func(ctx context.Context, node banyan.Atom) (banyan.PID, error) {
			ref, err := banyan.SpawnAt[S](ctx, node, name, banyan.Linked())
			return ref.PID(), err
		},
		retire: func(self *banyan.Self, pid banyan.PID) error {
			ref, err := banyan.RefOf[S](self.Node(), pid)
			if err != nil {
				return err
			}
			return banyan.Cast(banyan.NoWait(self), ref, retire.Request[S]{})
		},
	}
	for _, o := range opts {
		o.pool(&c)
	}
	constructorOf(name).config.Store(&c)
	return supervisor.Spec{
		ID: name, Kind: supervisor.KindSupervisor,
		Start: func(parent *banyan.Self, base ...banyan.SpawnOption) (banyan.PID, error) {
			base = append([]banyan.SpawnOption{banyan.Name(banyan.Atom(name)), banyan.TrapExits()}, base...)
			takeNameFromStandIn(parent.Node(), name)
			ref, err := banyan.Spawn(parent, func(_ context.Context, self *banyan.Self) (*PoolServer, error) {
				return startPool(self, c)
			}, base...)
			return ref.PID(), err
		},
	}
}

// StartTimeout is how long the constructor of a worker may take. The pool starts one worker at a time, and waits for it.
// By default the limit is 30 s on other nodes, and there is none on the pool's own.
// If the pool waits 5 s longer than that, a node that leaves stops waiting, and its workers handle their own queues.
func StartTimeout(d time.Duration) PoolOption {
	return poolOption(func(c *poolConfig) { c.startTimeout = max(d, 0) })
}

func (c *poolConfig) remoteStartTimeout() time.Duration {
	return cmp.Or(c.startTimeout, 30*time.Second)
}

// Explain asks a pool where its workers are, and why.
func Explain(ctx context.Context, pool banyan.Dest[*PoolServer], opts ...banyan.CallOption) (Placement, error) {
	return banyan.Call(ctx, pool, explain{}, opts...)
}

// Placement is what Explain tells.
type Placement struct {
	Pool     string
	Size     int
	Slots    []SlotInfo
	Nodes    []Candidate // the one for the next worker first
	Leaving  []banyan.PID
	Restarts int // of crashed workers, in the present period
}

// SlotInfo is one of the workers that there are to be.
type SlotInfo struct {
	Slot int
	PID  banyan.PID // zero while it does not run
	Why  string     // it is there, or is not running
}
