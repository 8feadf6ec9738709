// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/alarmhook"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/roster/internal/replica"
)

var (
	errNotStarted = errors.New("the roster is not running on this node: add its Spec to a supervisor")
	errStopped    = errors.New("the roster has stopped on this node, or is being restarted")
)

// location is what callers need to know about a key.
type location struct {
	args []byte     // nil if the key is not in the roster
	pid  banyan.PID // zero while it does not run
	gone bool       // a caller has found that pid has exited, or cannot be reached

	// For operators.
	owner    banyan.Atom // where it belongs; "" if no node is eligible
	unstable bool        // it runs, but has failed repeatedly on its node, and not run for long since

	casts *atomic.Int32 // those that are being sent to pid; nil if that is zero

	// While it does not run: its last failure, and whether it has failed repeatedly on every node.
	failure  string
	hopeless bool
	failing  bool // it is hopeless, or has failed repeatedly on two nodes
}

func locationOf(args []byte, s survey) location {
	if args == nil || !s.running.IsZero() {
		return location{args: args, pid: s.running, owner: s.owner, unstable: s.ownerRun.Strikes > 0}
	}
	hopeless := s.ownerRun.Strikes > 0 && s.ownerRun.Failure != ""
	return location{args: args, owner: s.owner, failure: s.failure, hopeless: hopeless, failing: hopeless || s.strikes > 1}
}

// directory is what the agent of a roster publishes for the callers on its node, so that a call does not pass through
// the agent. It outlives restarts of the agent.
type directory struct {
	mu            sync.RWMutex
	agent         banyan.PID // zero while none runs
	joined        bool
	obstacle      error
	obstacleSince time.Time // valid if obstacle is not nil
	writer        banyan.Atom
	failing       map[string]bool        // the keys whose location is failing
	keys          map[string]location    // nil until the first agent starts
	waiting       map[string]*pace.Latch // by key, opened when that changes; "" for those who wait for joined
	stopping      map[string]banyan.PID  // by key, the local processes that are withdrawn
	withdrawn     []withdrawal
	kept          *replica.Map // from the last agent, if it has stopped in order

	stopHook sync.Once // registers handOverAtStop, which keeps its place among the node's hooks across restarts

	demand func(ctx context.Context, key string) error // of the last agent; nil unless a message adds its key
}

type directories struct{ byName sync.Map }

func directoryOf(node *banyan.Node, name string) *directory {
	all := nodelocal.Shared[directories](node)
	d, ok := all.byName.Load(name)
	if !ok {
		d, _ = all.byName.LoadOrStore(name, &directory{})
		nodelocal.Set[alarmhook.Rosters](node, all.readings)
		nodelocal.Set[ops.RosterBackend](node, backend{all})
	}
	return d.(*directory)
}

// open returns the replica for a new agent.
func (d *directory) open(agent banyan.PID, demand func(context.Context, string) error) *replica.Map {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wakeAll()
	d.agent, d.joined, d.obstacle = agent, false, nil
	d.demand = demand
	d.keys = map[string]location{}
	d.failing = map[string]bool{}
	d.stopping = map[string]banyan.PID{}
	keys := d.kept
	d.kept = nil
	if keys == nil {
		keys = replica.New(newOrigin())
	}
	return keys
}

// newOrigin returns the origin of a replica. Of concurrent values, that of the lowest origin counts. So what a node
// adds after it has restarted alone does not replace what the others had.
func newOrigin() uint64 { return uint64(time.Now().Unix())<<32 | uint64(rand.Uint32()) }

func (d *directory) close(agent banyan.PID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.agent == agent {
		d.agent, d.joined = banyan.PID{}, false
		d.wakeAll()
	}
}

// keep saves the keys for the next agent. A supervisor may restart those of all nodes at once.
func (d *directory) keep(keys *replica.Map) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.kept = keys
}

func (d *directory) setState(joined bool, writer banyan.Atom, obstacle error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.obstacle == nil {
		d.obstacleSince = time.Now()
	}
	if obstacle == errStopped && d.obstacle != errStopped {
		d.wakeAll()
	}
	d.joined, d.writer, d.obstacle = joined, writer, obstacle
	if joined {
		d.wake("")
	}
}

// state returns the node that applies the edits of Sync, and why this node starts no keys.
func (d *directory) state() (writer banyan.Atom, obstacle error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.writer, d.obstacle
}

func (d *directory) publish(key string, l location) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.keys[key]; old.pid == l.pid {
		l.gone, l.casts = old.gone, old.casts
	} else {
		d.withdraw(old)
	}
	if l.casts == nil && !l.pid.IsZero() {
		l.casts = new(atomic.Int32)
	}
	if l.args == nil {
		delete(d.keys, key)
	} else {
		d.keys[key] = l
	}
	if l.failing {
		d.failing[key] = true
	} else {
		delete(d.failing, key)
	}
	d.wake(key)
}

func (d *directory) markGone(key string, pid banyan.PID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l, ok := d.keys[key]; ok && l.pid == pid {
		l.gone = true
		d.keys[key] = l
	}
}

func (d *directory) wake(key string) {
	if latch := d.waiting[key]; latch != nil {
		latch.Open()
		delete(d.waiting, key)
	}
}

func (d *directory) wakeAll() {
	for key := range d.waiting {
		d.wake(key)
	}
}

// wait waits for a change of a key. It is called with mu held, and releases it meanwhile.
func (d *directory) wait(ctx context.Context, key string) error {
	if d.waiting == nil {
		d.waiting = map[string]*pace.Latch{}
	}
	latch := d.waiting[key]
	if latch == nil {
		latch = &pace.Latch{}
		d.waiting[key] = latch
	}
	d.mu.Unlock()
	err := latch.Wait(ctx)
	d.mu.Lock()
	if err != nil && d.obstacle != nil {
		return fmt.Errorf("%w: %v", err, d.obstacle)
	}
	return err
}

// awaitJoined waits until the node knows the keys. It is called with mu held.
func (d *directory) awaitJoined(ctx context.Context) error {
	for !d.joined {
		if d.keys == nil {
			return errNotStarted
		}
		if d.agent.IsZero() {
			return errStopped
		}
		if err := d.wait(ctx, ""); err != nil {
			return err
		}
	}
	return nil
}

// get returns the arguments of a key, or nil.
func (d *directory) get(ctx context.Context, key string) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.awaitJoined(ctx)
	return d.keys[key].args, err
}

func (d *directory) snapshot(ctx context.Context) (map[string]location, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.awaitJoined(ctx); err != nil {
		return nil, err
	}
	return maps.Clone(d.keys), nil
}

// running returns the process of a key, or zero.
func (d *directory) running(key string) banyan.PID {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if !d.joined {
		return banyan.PID{}
	}
	return d.keys[key].pid
}

// errRefused means that a process is there, but has not taken the message. The caller gets the error of that attempt.
var errRefused = errors.New("the process has refused the message")

// find returns the process of a key, and waits for it while it starts or moves.
func (d *directory) find(ctx context.Context, key string, tried []banyan.PID) (banyan.PID, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for waited := false; ; waited = true {
		if err := d.awaitJoined(ctx); err != nil {
			return banyan.PID{}, err
		}
		l := d.keys[key]
		switch {
		case l.args == nil:
			return banyan.PID{}, ErrNotFound
		case l.hopeless:
			return banyan.PID{}, fmt.Errorf("it keeps failing on all nodes, last %s", l.failure)
		case l.pid.IsZero() && d.obstacle == errStopped: // no node will start it, and the caller may delay the stop
			return banyan.PID{}, errStopped
		case l.pid.IsZero():
		case !slices.Contains(tried, l.pid), waited && !l.gone: // its connection may have returned
			return l.pid, nil
		case !l.gone:
			return banyan.PID{}, errRefused
		}
		err := d.wait(ctx, key)
		if err != nil && l.failure != "" {
			return banyan.PID{}, fmt.Errorf("it is not running: %w: it has failed %s", err, l.failure)
		}
		if err != nil {
			return banyan.PID{}, fmt.Errorf("it is not running: %w", err)
		}
	}
}
