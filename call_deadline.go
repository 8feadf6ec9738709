// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"math"
	"time"
)

// deadlineOf is when a call ends, on the node's clock.
func (n *Node) deadlineOf(ctx context.Context, from caller, opts []CallOption) int64 {
	for _, o := range opts {
		switch o := o.(type) {
		case callTimeout:
			return max(n.in(time.Duration(o)), 1) // 0 means none
		case callUntil:
			return int64(o)
		}
	}
	if w, ok := ctx.(*withinCtx); ok {
		return max(min(n.in(w.d), n.parentDeadline(w.Context, from)), 1)
	}
	if d := n.parentDeadline(ctx, from); d != math.MaxInt64 {
		return d
	}
	return n.in(n.cfg.callTimeout)
}

// in returns the time d from now, on the node's clock. It does not use the coarse clock, which after a pause can be
// behind by more than d.
func (n *Node) in(d time.Duration) int64 {
	return n.sched.Exact() + int64(min(d, century))
}

// century stands for longer times, with which the node's clock would overflow.
const century = 100 * 365 * 24 * time.Hour

func (n *Node) parentDeadline(ctx context.Context, from caller) int64 {
	if p, ok := ctx.(*Self); ok { // the deadline of the call that is being served, without turning it into a time.Time
		if p != from.self {
			return math.MaxInt64 // a stray goroutine is not part of that call
		}
		d := p.deadline()
		if d == 0 {
			return math.MaxInt64
		}
		if p.node != n { // each node has its own clock
			return max(n.sched.At(p.node.sched.Time(d)), 1)
		}
		return d
	}
	if t, ok := ctx.Deadline(); ok {
		return min(max(n.sched.At(t), 1), int64(century))
	}
	return math.MaxInt64
}

// A CallOption configures a single call. See [Timeout].
type CallOption interface{ callOption() }

type callTimeout time.Duration

func (callTimeout) callOption() {}

// Timeout sets the timeout of a call. It overrides the context's deadline and the node's default timeout.
func Timeout(d time.Duration) CallOption { return callTimeout(d) }

// withinCtx carries a duration, which becomes a deadline at the call.
type withinCtx struct {
	context.Context
	d time.Duration
}

// Deadline is d from now, or the parent's if that is sooner.
func (w *withinCtx) Deadline() (time.Time, bool) {
	t := time.Now().Add(w.d)
	if p, ok := w.Context.Deadline(); ok && p.Before(t) {
		t = p
	}
	return t, true
}

// Within returns a context that limits each call made with it to d, or to the deadline of ctx if that is sooner.
// Unlike [context.WithTimeout], it starts no timer and needs no cancel function: its Done channel is that of ctx.
// Use it only with [Call] and [Cast].
func Within(ctx context.Context, d time.Duration) context.Context { return &withinCtx{ctx, d} }
