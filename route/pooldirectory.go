// SPDX-License-Identifier: Apache-2.0

package route

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

const (
	// keepWithdrawn is how long an update that was delayed cannot bring a withdrawn worker back.
	keepWithdrawn = time.Minute
	// maxCastTime is how long a cast can delay a fence. It matters only if its sender has panicked, or is stuck.
	maxCastTime = 30 * time.Second
)

// directory is what a node knows about a pool. Its host writes the workers, and routers read them. A change copies
// nothing, so that restarting all workers takes linear time.
type directory struct {
	own     atomic.Pointer[poolConfig] // set once this node has supervised the pool
	stopped atomic.Bool                // this node has stopped the pool, and no supervisor has been seen since
	cached  atomic.Pointer[view]       // nil after a change; written with mu held

	mu        sync.Mutex
	host      banyan.PID
	bySlot    []banyan.PID // nil until a coordinator has sent them; zero where none runs
	closing   map[int]bool // empty slots whose worker has no successor, and is handling its backlog
	withdrawn map[banyan.PID]withdrawal
	inUse     []*view // outdated ones that may have casts in flight
}

type withdrawal struct {
	successor banyan.PID // may be zero
	at        time.Time
}

// view is the workers of a pool at one time.
type view struct {
	bySlot    []banyan.PID
	closing   map[int]bool
	withdrawn map[banyan.PID]withdrawal

	casts      atomic.Int32 // being sent to these workers
	outdated   atomic.Bool
	outdatedAt time.Time // guarded by the directory's mu
}

type directories struct{ byName sync.Map }

func directoryOf(n *banyan.Node, pool string) *directory {
	all := &nodelocal.Shared[directories](n).byName
	d, ok := all.Load(pool)
	if !ok {
		d, _ = all.LoadOrStore(pool, &directory{closing: map[int]bool{}, withdrawn: map[banyan.PID]withdrawal{}})
	}
	return d.(*directory)
}

// current returns nil if the node does not know the workers.
func (d *directory) current() *view {
	if v := d.cached.Load(); v != nil {
		return v
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bySlot == nil || d.cached.Load() != nil {
		return d.cached.Load()
	}
	v := &view{bySlot: slices.Clone(d.bySlot), closing: maps.Clone(d.closing), withdrawn: maps.Clone(d.withdrawn)}
	d.cached.Store(v)
	return v
}

// changed outdates the current view. It is called with mu held.
func (d *directory) changed() {
	if v := d.cached.Swap(nil); v != nil {
		v.outdatedAt = time.Now()
		v.outdated.Store(true)
		d.inUse = slices.DeleteFunc(append(d.inUse, v), (*view).isUnused)
	}
}

func (d *directory) open(host banyan.PID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.host = host
}

func (d *directory) close(host banyan.PID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.host == host {
		d.bySlot = nil
		d.changed()
	}
}

// set replaces the workers of the slots from first on.
func (d *directory) set(size, first int, pids []banyan.PID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bySlot == nil || len(d.bySlot) != size {
		d.bySlot = make([]banyan.PID, size)
		clear(d.closing)
	}
	for i, pid := range pids {
		d.assign(first+i, pid)
	}
	d.changed()
}

// withdraw replaces workers for good.
func (d *directory) withdraw(list []replacement) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.withdrawn, func(_ banyan.PID, w withdrawal) bool { return time.Since(w.at) > keepWithdrawn })
	for _, r := range list {
		d.withdrawn[r.From] = withdrawal{r.To, time.Now()}
	}
	for i, pid := range d.bySlot {
		if !pid.IsZero() {
			d.assign(i, pid)
		}
	}
	d.changed()
}

// assign gives a slot to a worker, which may be zero, or to its successor. It is called with mu held.
func (d *directory) assign(slot int, pid banyan.PID) {
	d.bySlot[slot] = d.latest(pid)
	delete(d.closing, slot)
	if !pid.IsZero() && d.bySlot[slot].IsZero() {
		d.closing[slot] = true
	}
}

// latest follows the successors of a worker. It is called with mu held.
func (d *directory) latest(pid banyan.PID) banyan.PID {
	for range len(d.withdrawn) + 1 {
		w, ok := d.withdrawn[pid]
		if !ok {
			return pid
		}
		pid = w.successor
	}
	return banyan.PID{} // two coordinators have replaced two workers with each other
}

// sendsTo reports whether a cast may still be on its way from a router to one of the withdrawn workers.
func (d *directory) sendsTo(list []replacement) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inUse = slices.DeleteFunc(d.inUse, (*view).isUnused)
	for _, v := range d.inUse {
		if slices.ContainsFunc(list, func(r replacement) bool { return slices.Contains(v.bySlot, r.From) }) {
			return true
		}
	}
	return false
}

func (v *view) isUnused() bool { return v.casts.Load() == 0 || time.Since(v.outdatedAt) >= maxCastTime }

// beginCast counts a cast until endCast. It reports false if the view is outdated.
func (v *view) beginCast() bool {
	v.casts.Add(1)
	if v.outdated.Load() {
		v.endCast()
		return false
	}
	return true
}

func (v *view) endCast() { v.casts.Add(-1) }

// beginCast counts a cast on the current view, and returns that, or nil.
func (d *directory) beginCast() *view {
	for {
		if v := d.current(); v == nil || v.beginCast() {
			return v
		}
	}
}
