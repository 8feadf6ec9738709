// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/route/internal/balance"
)

// ErrNoTarget is why a message through a router went nowhere: there are no targets, all were tried, or all are leaving. It
// comes with banyan.ErrNotDelivered.
var ErrNoTarget = errors.New("the router has no target that may be used")

// Router chooses, for each message, one of several servers of one type. It is a banyan.Dest, so that Call and Cast take it,
// and a banyan.Many of all that may be used. It has no goroutine and needs no end.
type Router[S any] struct {
	node  *banyan.Node
	of    banyan.Many[S]
	cfg   config
	begin time.Time

	relinks bool       // its nodes are those with a link, so nobody else makes a lost one again
	pool    *directory // nil unless its targets are the Workers of a pool

	mu    sync.Mutex
	group *balance.Group[banyan.PID]
	refs  map[banyan.PID]banyan.Ref[S] // of the members of group
	list  []banyan.Ref[S]              // as it was looked up last
	known bool                         // list was looked up once
	until time.Duration                // as long list is believed
	seen  uint64                       // the version of the nodes in group
	busy  bool                         // somebody looks it up
	slow  bool                         // that takes longer than a message may wait
	free  []*trial[S]                  // for reuse
	hedge hedging
	stats Stats
	news  changes

	view       *view                 // that list is made of; nil unless the pool has sent this node its workers
	slotHashes map[banyan.PID]uint64 // of view
	wasFull    map[banyan.PID]bool   // whether the last cast that a worker of view has refused was for lack of capacity

	nextDial map[banyan.Atom]time.Duration // when relink may try a node again
}

var (
	_ banyan.Via[int]  = (*Router[int])(nil)
	_ banyan.Via[int]  = keyed[int]{}
	_ banyan.Many[int] = (*Router[int])(nil)
)

// New makes a router on a node over the servers of a Many, such as a group of package pg, banyan.Refs(a, b), or Workers of a pool. Who
// they are is looked up when messages come, so of.ResolveAll must be fast.
func New[S any](n *banyan.Node, of banyan.Many[S], opts ...Option) *Router[S] {
	c := newConfig(opts)
	relinks := c.nodes == nil
	if relinks {
		c.nodes = nodesOf(n, true)
	}
	c.balance.Here = string(n.Name())
	r := &Router[S]{
		node: n, of: of, cfg: c, begin: time.Now(), relinks: relinks, pool: directoryBehind(n, of),
		group: balance.New[banyan.PID](c.balance, rand.New(rand.NewPCG(c.seed, 0))),
		refs:  map[banyan.PID]banyan.Ref[S]{}, wasFull: map[banyan.PID]bool{},
	}
	listRouter(r)
	return r
}

func (r *Router[S]) now() time.Duration { return time.Since(r.begin) }

// Resolve chooses a target for somebody who sends by himself; what becomes of it is not learned.
func (r *Router[S]) Resolve(ctx context.Context) (banyan.Ref[S], error) {
	return r.resolve(ctx, balance.Request[banyan.PID]{})
}

func (r *Router[S]) resolve(ctx context.Context, req balance.Request[banyan.PID]) (banyan.Ref[S], error) {
	defer r.tellChanges()
	v := r.cfg.nodes.Version()
	r.mu.Lock()
	defer r.mu.Unlock()
	t, err := r.pick(ctx, v, req)
	if err != nil {
		return banyan.Ref[S]{}, err
	}
	return r.refs[t.ID], nil
}

// ResolveAll is all targets but those on nodes that are leaving or lost.
func (r *Router[S]) ResolveAll(ctx context.Context) ([]banyan.Ref[S], error) {
	defer r.tellChanges()
	v := r.cfg.nodes.Version()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.refresh(ctx, v); err != nil {
		return nil, err
	}
	var refs []banyan.Ref[S]
	for _, t := range r.group.Targets() {
		if !t.Closed {
			refs = append(refs, r.refs[t.ID])
		}
	}
	return refs, nil
}

// Try chooses a target for one message of Call or Cast: see banyan.Via.
func (r *Router[S]) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[S], error) {
	return r.try(ctx, a, balance.Request[banyan.PID]{})
}

func (r *Router[S]) try(ctx context.Context, a banyan.Attempt, req balance.Request[banyan.PID]) (banyan.Trial[S], error) {
	if r.cfg.onChange != nil {
		defer r.tellChanges()
	}
	v := r.cfg.nodes.Version()
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(a.Tried) > 0 {
		req.Skip = func(pid banyan.PID) bool {
			for _, p := range a.Tried {
				if p == pid {
					return true
				}
			}
			return false
		}
		if !a.Hedge {
			r.until = 0 // what was believed was wrong
			r.stats.Retried++
		}
	}
	if a.Hedge && !r.hedge.spend() {
		return nil, errNoBudget
	}
	req.Cast = a.Cast
	t, view, err := r.pickCounted(ctx, v, req)
	if err != nil {
		if a.Hedge {
			r.hedge.refund()
		}
		return nil, err
	}
	if r.cfg.balance.Policy == balance.LeastLoaded && !a.Cast && !a.Hedge && !req.Keyed {
		if t, err = r.survey(ctx, a, t, req); err != nil {
			return nil, err
		}
	}
	if a.Hedge {
		r.stats.Hedged++
	}
	r.stats.Sent++
	k := r.trial()
	k.ref, k.cast, k.view = r.refs[t.ID], a.Cast, view
	k.ticket.Keyed, k.ticket.Key = req.Keyed, req.Key
	r.group.Begin(r.now(), t, &k.ticket)
	return k, nil
}

var errNoBudget = errors.New("the budget for hedged calls is used up")

// pick chooses, and looks up the targets anew if that did not work. v is the version of the nodes. With mu held.
func (r *Router[S]) pick(ctx context.Context, v uint64, req balance.Request[banyan.PID]) (*balance.Target[banyan.PID], error) {
	if err := r.refresh(ctx, v); err != nil {
		return nil, err
	}
	if r.view != nil {
		if err := r.checkOrder(req); err != nil {
			return nil, err
		}
		req = r.view.avoidSuccessor(ctx, req)
		if t := r.group.Home(r.now(), req); t != nil {
			return t, nil
		}
	}
	if t, ok := r.group.Pick(r.now(), req); ok {
		return t, nil
	}
	all := len(r.group.Targets())
	closed := 0
	for _, t := range r.group.Targets() {
		if t.Closed {
			closed++
		}
	}
	if all == 0 {
		return nil, fmt.Errorf("%w: its group or list is empty", ErrNoTarget)
	}
	return nil, fmt.Errorf("%w: of %d, %d are on nodes that leave or are lost; the others were tried", ErrNoTarget, all, closed)
}

const (
	// lookWithin is how long a message may be held up by the look for new targets, when there are some.
	lookWithin = time.Second
	// lookBesides is how long a look may take that holds up nobody.
	lookBesides = 30 * time.Second
)

// refresh looks up who the targets are, if that was long ago. One caller does; the others go on with what is known. With
// mu held, which it gives away meanwhile.
func (r *Router[S]) refresh(ctx context.Context, v uint64) error {
	if known, err := r.followPool(v); known || err != nil {
		return err
	}
	if v != r.seen { // a node that drains gets nothing from now on
		r.seen = v
		r.set(r.cfg.nodes.List())
	}
	began, have := r.now(), len(r.group.Targets()) > 0
	if have && (began < r.until || r.busy) { // that there is nobody is not believed: the message would be lost for it
		return nil
	}
	if banyan.NodeOf(ctx) == nil {
		ctx = r.node.Context(ctx)
	}
	if have && r.slow {
		r.lookAside()
		return nil
	}
	refs, v, nodes, err := r.look(ctx, have)
	if known, err := r.followPool(v); known || err != nil { // the lookup has made the pool send its workers
		return err
	}
	now := r.now()
	if err != nil && have && ctx.Err() == nil && r.slow {
		r.lookAside()
		return nil
	}
	again := now + max(r.cfg.refresh, 4*(now-began)) // where it takes long few messages are held up
	if r.slow = now-began >= lookWithin; r.slow {    // and where it takes longer none: the next look is aside
		again = now + max(r.cfg.refresh, now-began)
	}
	if err != nil {
		if len(r.group.Targets()) > 0 && ctx.Err() == nil { // better than nothing
			r.until = again
			return nil
		}
		return err
	}
	r.list, r.known, r.seen = refs, true, v // of these nodes: others may have seen newer ones meanwhile
	r.set(nodes)
	r.relink(nodes)
	r.until = again
	return nil
}

// lookAside looks up the targets while messages go to those that are known. With mu held.
func (r *Router[S]) lookAside() {
	began := r.now()
	_, err := banyan.Go(r.node, func(self *banyan.Self) error { // a process, so that it ends with the node
		defer r.tellChanges()
		var refs []banyan.Ref[S]
		var v uint64
		var nodes []NodeInfo
		err := ErrNoTarget // unless ResolveAll returns
		defer func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			now := r.now()
			r.busy, r.slow, r.until = false, now-began >= lookWithin, now+max(r.cfg.refresh, now-began)
			if err == nil && r.view == nil {
				r.list, r.known, r.seen = refs, true, v
				r.set(nodes)
				r.relink(nodes)
			}
		}()
		refs, v, nodes, err = r.ask(banyan.Within(self, lookBesides))
		return nil
	})
	r.busy = err == nil // else the node is full, or stops
}

// look asks the user's Many for the targets, and for the nodes, of version v. It gives mu away meanwhile, and has it
// again however that ends. Whoever has targets already waits for a short time only.
func (r *Router[S]) look(ctx context.Context, have bool) (refs []banyan.Ref[S], v uint64, nodes []NodeInfo, err error) {
	r.busy = true
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		r.busy = false
	}()
	if have {
		ctx = banyan.Within(ctx, lookWithin)
	}
	return r.ask(ctx)
}

// ask asks the user's code, without mu.
func (r *Router[S]) ask(ctx context.Context) (refs []banyan.Ref[S], v uint64, nodes []NodeInfo, err error) {
	if p := guard.Call(func() { refs, err = r.of.ResolveAll(ctx) }); p != nil {
		logqueue.Of(r.node).Error("the router's targets cannot be looked up: ResolveAll panics", "panic", p.Value, "stack", p.Stack)
		return nil, 0, nil, (*banyan.PanicError)(p)
	}
	if err == nil {
		v = r.cfg.nodes.Version() // first: the list may be newer, but never older
		nodes = r.cfg.nodes.List()
	}
	return refs, v, nodes, err
}

// set gives the group its members. A node that is not listed is lost. If all workers of a pool are on nodes that
// drain, they serve until they have successors.
func (r *Router[S]) set(nodes []NodeInfo) {
	if here, ok := stateOf(nodes, r.node.Name()); ok { // the node may have joined its cluster after New
		r.group.SetZone(here.Zone)
	}
	members := make([]balance.Member[banyan.PID], 0, len(r.list))
	clear(r.refs)
	open := false
	for _, ref := range r.list {
		pid := ref.PID()
		info, known := stateOf(nodes, pid.Node)
		known = known || pid.Node == r.node.Name()
		r.refs[pid] = ref
		m := balance.Member[banyan.PID]{
			ID: pid, Hash: balance.Hash(pid.String()), Node: string(pid.Node), Zone: info.Zone, Weight: info.Weight,
			Closed: !known || info.State != Up,
		}
		if r.view != nil {
			m.Hash, m.Slot, m.Reachable = r.slotHashes[pid], true, known
		}
		open = open || !m.Closed
		members = append(members, m)
	}
	for i := range members {
		if open {
			break
		}
		if _, known := stateOf(nodes, banyan.Atom(members[i].Node)); known && r.view != nil {
			members[i].Closed = false
		}
	}
	r.group.Set(r.now(), members)
	if r.cfg.onChange != nil && r.known {
		r.news.note(members)
	}
}
