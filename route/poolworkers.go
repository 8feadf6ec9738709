// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/rendezvous"
	"github.com/banyan-go/banyan/route/internal/balance"
)

// Workers returns the running workers of the named pool as a [banyan.Many], for use with [New], [banyan.CallAll]
// and [Broadcast]. node is a node that supervises the pool, or "" for the caller's own. If that node is gone, or does
// not supervise the pool, the connected nodes are asked.
//
// The pool keeps each node informed, so only a node that has just connected has to ask.
func Workers[S any](pool string, node banyan.Atom) banyan.Many[S] {
	return workers[S]{pool, node}
}

type workers[S any] struct {
	pool string
	node banyan.Atom
}

// String names them.
func (w workers[S]) String() string { return "workers of " + w.pool }

func (w workers[S]) ResolveAll(ctx context.Context) ([]banyan.Ref[S], error) {
	n := banyan.NodeOf(ctx)
	if n == nil {
		return nil, banyan.ErrNoNode
	}
	dir := directoryOf(n, w.pool)
	if v := dir.current(); v != nil {
		return refsOf[S](n, v.bySlot)
	}
	pids, err := askForWorkers(ctx, w.pool, w.node)
	if err != nil {
		return nil, err
	}
	// The coordinator has also sent the slots to this node's host, unless it is of an earlier release.
	_, _ = banyan.Call(ctx, hostAt(w.pool, ""), hostStatus{})
	if v := dir.current(); v != nil {
		pids = v.bySlot
	}
	return refsOf[S](n, pids)
}

// askForWorkers asks the pool on a node, or else the coordinator that any connected node knows.
func askForWorkers(ctx context.Context, pool string, node banyan.Atom) ([]banyan.PID, error) {
	pids, failure := banyan.Call(ctx, banyan.At[*PoolServer](banyan.Atom(pool), node), members{})
	if failure == nil {
		return pids, nil
	}
	for _, peer := range banyan.NodeOf(ctx).BanyanNodes() {
		status, err := banyan.Call(ctx, hostAt(pool, peer), hostStatus{})
		if err != nil || status.Coordinator.IsZero() {
			continue
		}
		if pids, err := callPool[[]banyan.PID](ctx, status.Coordinator, members{}); err == nil {
			return pids, nil
		}
	}
	return nil, failure
}

// refsOf omits the empty slots.
func refsOf[S any](n *banyan.Node, pids []banyan.PID) ([]banyan.Ref[S], error) {
	refs := make([]banyan.Ref[S], 0, len(pids))
	for _, pid := range pids {
		if pid.IsZero() {
			continue
		}
		ref, err := banyan.RefOf[S](n, pid)
		if err != nil {
			return nil, err
		}
		refs = append(refs, ref)
	}
	return refs, nil
}

// directoryBehind returns the directory of the pool whose workers many is, or nil.
func directoryBehind[S any](n *banyan.Node, many banyan.Many[S]) *directory {
	switch m := many.(type) {
	case *Router[S]:
		return m.pool
	case workers[S]:
		if n != nil {
			return directoryOf(n, m.pool)
		}
	}
	return nil
}

// followPool takes the targets from the pool's directory, and reports whether that has them. v is the version of the
// nodes. It is called with mu held.
func (r *Router[S]) followPool(v uint64) (bool, error) {
	if r.pool == nil {
		return false, nil
	}
	view := r.pool.current()
	if view == r.view && (view == nil || v == r.seen && r.now() < r.until) {
		return view != nil, nil
	}
	nodes := r.cfg.nodes.List()
	view = r.pool.current()
	var list []banyan.Ref[S]
	r.slotHashes = map[banyan.PID]uint64{}
	if view != nil {
		var err error
		list, err = refsOf[S](r.node, view.bySlot)
		if err != nil {
			return false, err
		}
		for slot, pid := range view.bySlot {
			r.slotHashes[pid] = slotHash(slot)
		}
	}
	maps.DeleteFunc(r.wasFull, func(pid banyan.PID, _ bool) bool {
		_, listed := r.slotHashes[pid]
		return !listed
	})
	r.view, r.list = view, list
	r.known, r.seen = true, v
	r.set(nodes)
	r.relink(nodes)
	r.until = r.now() + r.cfg.refresh
	return view != nil, nil
}

func slotHash(slot int) uint64 { return balance.Hash(strconv.Itoa(slot)) }

// checkOrder refuses a cast with a key if its worker still has earlier ones, and cannot take this one. Another worker
// would handle it ahead of those. It is called with mu held, on a router that has a view.
func (r *Router[S]) checkOrder(req balance.Request[banyan.PID]) error {
	if !req.Cast || !req.Keyed || r.cfg.balance.Near != balance.Anywhere {
		return nil
	}
	if req.Skip == nil && len(r.view.closing) == 0 { // a first try, and no worker is stopping
		return nil
	}
	slot, ok := r.view.slotOf(req.Key)
	if !ok {
		return nil
	}
	if r.view.closing[slot] {
		return fmt.Errorf("%w: the worker of the key is stopping", ErrNoTarget)
	}
	if pid := r.view.bySlot[slot]; r.wasFull[pid] && req.Skip != nil && req.Skip(pid) {
		return ErrNoTarget // the sender gets the error of that try
	}
	return nil
}

// slotOf chooses as balance.Group.Home does, but also among the slots that are closing.
func (v *view) slotOf(key uint64) (best int, ok bool) {
	var most float64
	for slot, pid := range v.bySlot {
		if pid.IsZero() && !v.closing[slot] {
			continue
		}
		if score := rendezvous.Score(key, slotHash(slot), 1); !ok || score > most {
			best, most, ok = slot, score, true
		}
	}
	return best, ok
}

// pickCounted is pick. For a cast to a pool, it also returns the view on which that has been counted.
func (r *Router[S]) pickCounted(
	ctx context.Context, v uint64, req balance.Request[banyan.PID],
) (*balance.Target[banyan.PID], *view, error) {
	for {
		t, err := r.pick(ctx, v, req)
		if err != nil || !req.Cast || r.view == nil {
			return t, nil, err
		}
		if r.view.beginCast() {
			return t, r.view, nil
		}
	}
}

// avoidSuccessor keeps a worker that is leaving from calling its successor, which waits for it.
func (v *view) avoidSuccessor(ctx context.Context, req balance.Request[banyan.PID]) balance.Request[banyan.PID] {
	self, ok := ctx.(*banyan.Self)
	if !ok || req.Cast || len(v.withdrawn) == 0 {
		return req
	}
	if w, ok := v.withdrawn[self.PID()]; ok {
		skip := req.Skip
		req.Skip = func(pid banyan.PID) bool { return pid == w.successor || skip != nil && skip(pid) }
	}
	return req
}

// members asks for the workers that run.
type members struct{}

func (m members) Call(p *PoolServer, self *banyan.Self) ([]banyan.PID, error) {
	p.attachAll(self) // the caller's node may be new
	if !p.leads {
		return callPool[[]banyan.PID](self, p.leader, m)
	}
	return slices.DeleteFunc(p.bySlot(), banyan.PID.IsZero), nil
}
