// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"iter"
	"sync"

	"github.com/banyan-go/banyan/internal/sched"
)

// Reply is one answer to CallAll.
type Reply[R any] struct {
	From  PID
	Value R
	Err   error
}

// gathering is one caller that waits for several calls.
type gathering struct {
	mu    sync.Mutex
	ready []int
	w     *waiter
}

func (g *gathering) arrived(i int, co *sched.Coro) {
	g.mu.Lock()
	g.ready = append(g.ready, i)
	w := g.w
	g.w = nil
	g.mu.Unlock()
	if w != nil {
		w.wake(co)
	}
}

// next waits for a call to end and gives its index.
func (g *gathering) next(from caller) (int, error) {
	for {
		g.mu.Lock()
		if len(g.ready) > 0 {
			i := g.ready[0]
			g.ready = g.ready[1:]
			g.mu.Unlock()
			return i, nil
		}
		w := newWaiter(from)
		g.w = w
		g.mu.Unlock()
		if err := w.waitInterruptibly(from); err != nil {
			return 0, err
		}
	}
}

// CallAll sends a query to all and yields their replies as they arrive, each one once, under one deadline. Who does not
// answer in time is an error in its place; nobody waits for the connection to another. When the loop is left early the calls still in
// flight are given up.
func CallAll[S, R any, Q Query[S, R]](ctx context.Context, to Many[S], q Q, opts ...CallOption) iter.Seq[Reply[R]] {
	rec := callRecord[S, R, Q]()
	o := &outgoing{rec: rec, message: pack(&rec.msg, q), owner: borrowed, dest: to}
	resolve := func(ctx context.Context) ([]*handle, error) {
		refs, err := to.ResolveAll(ctx)
		targets := make([]*handle, len(refs))
		for i, ref := range refs {
			targets[i] = ref.h
		}
		return targets, err
	}
	return func(yield func(Reply[R]) bool) {
		o.callAll(ctx, resolve, opts, func(r untypedReply) bool {
			return yield(Reply[R]{From: r.From, Value: unpack[R](r.Value), Err: r.Err})
		})
	}
}

type (
	untypedReply = Reply[parcel]
	manyResolver func(context.Context) ([]*handle, error)
)

// callAll implements CallAll. For an interceptor all calls are one step, of whose errors only a refusal is yielded.
func (o *outgoing) callAll(ctx context.Context, resolve manyResolver, opts []CallOption, yield func(untypedReply) bool) {
	if record := o.recordOf(ctx); record != nil && !isBookkeeping(o.value()) {
		record.Add(idempotent(o.value()))
	}
	i := o.interceptor(ctx)
	if i == nil {
		o.gatherReplies(ctx, resolve, opts, yield)
		return
	}
	ran := false
	err := around(ctx, i, Step{Kind: "call", Message: o.value()}, func(ctx context.Context) error {
		ran = true
		o.gatherReplies(ctx, resolve, opts, yield)
		return nil
	})
	if !ran {
		yield(untypedReply{Err: err})
	}
}

func (o *outgoing) gatherReplies(ctx context.Context, resolve manyResolver, opts []CallOption, yield func(untypedReply) bool) {
	var refs []*handle
	err := flushBeforeLookup(ctx)
	if err == nil {
		refs, err = resolve(ctx)
	}
	if err != nil {
		yield(untypedReply{Err: o.undelivered("", err)})
		return
	}
	from := callerOf(ctx)
	g := &gathering{}
	calls := make([]*call, len(refs))
	gens := make([]uint32, len(refs))
	defer abandonAll(calls, gens, from) // also if the loop's body panics
	w := ways{ctx: ctx, g: g}
	defer w.close()
	inFlight := 0
	start := func(i int) (goOn bool) {
		h := refs[i]
		var err error
		calls[i], gens[i], err = o.startCall(w.context(h), h, from, g, i, w.options(h, from, opts), false)
		if err == nil {
			inFlight++
		}
		if err == nil || w.wait(h, i, err) {
			return true
		}
		return yield(untypedReply{From: refs[i].pidOrZero(), Err: w.cause(i, err)})
	}
	for i := range refs {
		if !start(i) {
			return
		}
	}
	if !from.is(ctx) && ctx.Done() != nil {
		defer context.AfterFunc(ctx, func() { g.arrived(allOver, nil) })()
	}
	for inFlight+len(w.open) > 0 {
		i, err := g.next(from)
		switch {
		case err != nil: // this process is to end: say so for each one left, or the result would pass for a whole
			for j, ref := range refs {
				if (calls[j] != nil || w.open[j]) && !yield(untypedReply{From: ref.pidOrZero(), Err: err}) {
					return
				}
			}
			return
		case i == allOver:
			if ctx.Err() != nil && !from.is(ctx) {
				for j, c := range calls {
					if c != nil {
						c.end(gens[j], callGone|callBroken, nil) // and then it arrives
					}
				}
			}
			for j, ref := range refs {
				if !w.open[j] {
					continue
				}
				delete(w.open, j)
				if !yield(untypedReply{From: ref.pidOrZero(), Err: o.undelivered(ref.String(), w.over(from))}) {
					return
				}
			}
		case i < 0:
			if j := ^i; w.open[j] {
				delete(w.open, j)
				h := refs[j]
				h.node.remotes.settled(h.pid.Node) // the link is made known behind what it was wanted for
				if !start(j) {
					return
				}
			}
		default:
			r := untypedReply{From: refs[i].pidOrZero()}
			c := calls[i]
			r.Value, r.Err = o.result(c, c.outcome(ctx, from))
			calls[i] = nil
			inFlight--
			c.release(from)
			if !yield(r) {
				return
			}
		}
	}
}

// startCall sends one call of several; nil if it could not be sent. With asks the callee is to tell its load.
func (o *outgoing) startCall(ctx context.Context, h *handle, from caller, g *gathering, i int, opts []CallOption, asks bool) (*call, uint32, error) {
	c, gen, err := o.sendQuery(ctx, h, from, opts, sending{asks: asks, gather: g, index: i})
	if err == nil && !c.CommitPark() {
		g.arrived(i, nil)
	}
	return c, gen, err
}

// abandonAll gives up the calls that are left.
func abandonAll(calls []*call, gens []uint32, from caller) {
	for i, c := range calls {
		if c == nil {
			continue
		}
		if c.end(gens[i], callGone|callBroken, nil) {
			c.release(from)
			continue
		}
		if c.pending != nil && c.state.Load()&callGone != 0 {
			c.forsake()
		}
		c.orphan.Store(true) // who ended it may not have told us yet
	}
}

func count(calls []*call) (n int) {
	for _, c := range calls {
		if c != nil {
			n++
		}
	}
	return n
}
