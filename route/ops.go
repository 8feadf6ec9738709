// SPDX-License-Identifier: Apache-2.0

package route

import (
	"cmp"
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/ops"
)

// opsBackend implements ops.RouteBackend.
type opsBackend struct{ node *banyan.Node }

func registerOps(node *banyan.Node) {
	if nodelocal.Get[ops.RouteBackend](node) == nil {
		nodelocal.Set[ops.RouteBackend](node, opsBackend{node})
	}
}

func (b opsBackend) Routers() ([]ops.Router, int) { return routersOf(b.node) }

func (b opsBackend) Pool(ctx context.Context, pid banyan.PID) (ops.Pool, error) {
	ref, err := banyan.RefOf[*PoolServer](b.node, pid)
	if err != nil {
		return ops.Pool{}, err
	}
	placement, err := Explain(ctx, ref)
	p := ops.Pool{Name: placement.Pool, PID: pid, Size: placement.Size, Restarts: placement.Restarts}
	on := map[banyan.Atom]int{}
	for _, slot := range placement.Slots {
		if slot.PID.IsZero() {
			p.Why = cmp.Or(p.Why, slot.Why, "a worker is not running")
		} else {
			on[slot.PID.Node]++
		}
	}
	p.On = ops.Shares(on)
	return p, err
}

func describeRouter(s Stats, targets []TargetInfo) ops.Router {
	r := ops.Router{
		Sent: int64(s.Sent), Answered: int64(s.Answered), Failed: int64(s.Failed), Silent: int64(s.Silent),
		GivenUp: int64(s.GivenUp), Retried: int64(s.Retried), Hedged: int64(s.Hedged),
	}
	on := map[banyan.Atom]int{}
	for _, t := range targets {
		r.Out += t.Out
		switch {
		case !t.Open:
			r.Away++
		case t.Ejected:
			r.Ejected++
		default:
			on[t.PID.Node]++
		}
	}
	r.On = ops.Shares(on)
	return r
}
