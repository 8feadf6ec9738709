// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan"
)

// Workers returns the running workers of the named pool as a [banyan.Many], for use with [New], [banyan.CallAll]
// and [Broadcast]. node is the node that runs the pool, or "" for the caller's own.
//
// The workers are looked up on each use. On the pool's own node that needs no call to a pool that has started, so
// it works even while the pool waits for an unresponsive node.
func Workers[S any](pool string, node banyan.Atom) banyan.Many[S] {
	return workers[S]{banyan.Atom(pool), node}
}

type workers[S any] struct{ pool, node banyan.Atom }

// String names them.
func (w workers[S]) String() string { return "workers of " + string(w.pool) }

func (w workers[S]) ResolveAll(ctx context.Context) ([]banyan.Ref[S], error) {
	n := banyan.NodeOf(ctx)
	var pids []banyan.PID
	known := false
	if n != nil && (w.node == "" || w.node == n.Name()) {
		pids, known = published(n, w.pool)
	}
	if !known {
		var err error
		pids, err = banyan.Call(ctx, banyan.At[*PoolServer](w.pool, w.node), members{})
		if err != nil {
			return nil, err
		}
	}
	refs := make([]banyan.Ref[S], 0, len(pids))
	for _, pid := range pids {
		ref, err := banyan.RefOf[S](n, pid)
		if err != nil {
			return nil, err
		}
		refs = append(refs, ref)
	}
	return refs, nil
}

// pools has the workers of each pool of this program, by the pool's process.
var pools sync.Map // banyan.PID to *workerList

// workerList has the workers of a pool for the routers of its node. A change copies nothing, so that restarting all
// workers takes linear time.
type workerList struct {
	mu     sync.Mutex
	bySlot []banyan.PID                 // zero where none runs
	cached atomic.Pointer[[]banyan.PID] // nil after a change; the slice is not modified
}

func (w *workerList) set(slot int, pid banyan.PID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.bySlot[slot] = pid
	w.cached.Store(nil)
}

func (w *workerList) running() []banyan.PID {
	if list := w.cached.Load(); list != nil {
		return *list
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cached.Load() == nil {
		w.cached.Store(new(slices.DeleteFunc(slices.Clone(w.bySlot), banyan.PID.IsZero)))
	}
	return *w.cached.Load()
}

// published is the workers of a pool of this node; false: there is none, or it is only starting.
func published(n *banyan.Node, pool banyan.Atom) ([]banyan.PID, bool) {
	pid, ok := n.Whereis(pool)
	if !ok {
		return nil, false
	}
	v, ok := pools.Load(pid)
	if !ok {
		return nil, false
	}
	return v.(*workerList).running(), true
}

// begun is when all workers have been started once. What is published goes with the process.
func (p *PoolServer) begun(self *banyan.Self) {
	pid := self.PID()
	pools.Store(pid, p.list)
	self.Go(func(ctx context.Context) error {
		<-ctx.Done()
		pools.Delete(pid)
		return nil
	})
}

// workers are those that run.
func (p *PoolServer) workers() []banyan.PID { return slices.Clone(p.list.running()) }

// members asks for the workers that run.
type members struct{}

func (members) Call(p *PoolServer, _ *banyan.Self) ([]banyan.PID, error) { return p.workers(), nil }
