// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/rpc"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// callFunction runs a function of Service.RPC for the gateway. Unlike erpc, that gives it a deadline, and its errors
// their classes.
func (g *Gateway) callFunction(ctx context.Context, r *gatewayRequest) any {
	args, isList := r.Value.(etf.List)
	if !isList || g.host.RPC() == nil {
		return r.fail(classInvalid, "want a list of arguments, and a node that runs with -erlang")
	}
	request := rpc.Request{Caller: r.caller, Module: etf.Atom(r.Name), Function: etf.Atom(r.part), Args: args}
	result, err := inProcess(ctx, func(self *banyan.Self) (any, error) {
		request.Self = self
		value, invalid, err := friend.Of[rpc.Server]().Invoke(ctx, g.host.RPC(), request)
		if invalid {
			return r.fail(classInvalid, err.Error()), nil
		}
		if errors.Is(err, banyan.ErrNotDelivered) { // that was a call of the function, which itself has run
			err = nodeHooks.Nested(err)
		}
		return r.result(value, err), nil
	})
	if err != nil {
		return r.fail(classUnknown, fmt.Sprint("the function has not returned: ", err))
	}
	return result
}

// inProcess runs f in a process of its own. If ctx is done first, it kills the process.
func inProcess[T any](ctx context.Context, f func(*banyan.Self) (T, error)) (value T, _ error) {
	type result struct {
		value T
		err   error
	}
	returned := make(chan result, 1)
	node := banyan.NodeOf(ctx)
	pid, err := banyan.Go(node, func(self *banyan.Self) error {
		r := result{err: banyan.ErrDied} // unless f returns
		defer func() { returned <- r }()
		r.value, r.err = f(self)
		return nil
	})
	if err != nil {
		return value, err
	}
	select {
	case r := <-returned:
		return r.value, r.err
	case <-ctx.Done():
		_ = banyan.SendExit(node.Context(context.Background()), pid, banyan.ErrKill) // it may have exited
		return value, context.Cause(ctx)
	}
}

// AdmitFunction decides about a call of one of the program's functions by erpc. It returns the reason of a refusal, or
// else a function to call afterwards.
func (g *Gateway) AdmitFunction(registered bool) (leave func(), reason any) {
	if !registered && !g.host.Ready() { // a Start option may still register it
		return nil, failureTuple(classUnavailable, outcome.ErrStarting.Error())
	}
	if !registered {
		return func() {}, nil
	}
	if refusal := g.calls.enter(math.MaxInt); refusal != "" { // package rpc has its own limit
		return nil, failureTuple(classUnavailable, refusal)
	}
	return g.calls.leave, nil
}
