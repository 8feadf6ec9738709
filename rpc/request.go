// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

// Request is what a registered function can know of its call, see From.
type Request struct {
	// Self is the process that runs the function, and nothing else. It is the function's context too.
	Self *banyan.Self
	// Caller is the process that called, perhaps on another node. For a goroutine that is no process it is a pid of its node.
	Caller banyan.PID
	// GroupLeader takes the output of the function, by Erlang's I/O protocol; zero if there is none.
	GroupLeader banyan.PID
	// Module and Function are the name under which the function was called.
	Module, Function banyan.Atom
	// Args are the values that a Go caller has passed, or the terms of an Erlang caller.
	Args []any
}

// From gives the call that a registered function serves; ok is false if ctx is not that of such a function.
func From(ctx context.Context) (r Request, ok bool) {
	c, ok := ctx.(*call)
	if !ok {
		if c, ok = ctx.Value(callKey{}).(*call); !ok {
			return Request{}, false
		}
	}
	return c.req, true
}

type callKey struct{}

// call is one running function, and its context.
type call struct {
	*banyan.Self
	req  Request
	sent []any // req.Args before they were unpacked
	bad  error // the first argument that does not fit

	deadline time.Time // at which the process is killed; zero for none

	packs     bool // the caller takes a packed result
	monitored bool // the caller monitors the process for as long as it waits
	watch     sync.Once
	waiting   context.Context // see WhileCallerWaits
}

// WhileCallerWaits returns a context that is also canceled when the caller of the function has given up: it has timed
// out, canceled the call, exited or lost its connection. Use it for work that is useless then, which would otherwise
// keep its place among the [MaxCalls]. ctx is that of a registered function, or derives from it.
//
// Only calls by [Call], [Async], [MultiCall], erpc and rpc:call report that. Casts, block calls and C nodes do not.
func WhileCallerWaits(ctx context.Context) (context.Context, context.CancelFunc) {
	c, _ := ctx.Value(callKey{}).(*call)
	ctx, cancel := context.WithCancel(ctx)
	if c == nil || !c.monitored {
		return ctx, cancel
	}
	c.watch.Do(func() {
		waiting, gaveUp := context.WithCancel(context.Background())
		c.waiting = waiting
		friend.Of[banyan.Node]().OnUnwatched(c.Self, gaveUp)
	})
	stop := context.AfterFunc(c.waiting, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

func newCall(req Request) *call { return &call{Self: req.Self, req: req, sent: req.Args} }

// Deadline implements context.Context.
func (c *call) Deadline() (time.Time, bool) {
	if c.deadline.IsZero() {
		return c.Self.Deadline()
	}
	return c.deadline, true
}

// Value finds the call in contexts that derive from it.
func (c *call) Value(key any) any {
	if key == (callKey{}) {
		return c
	}
	return c.Self.Value(key)
}
