// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/procinfo"
)

// Pool describes a worker pool of package route.
type Pool struct {
	Name     string
	PID      banyan.PID // the process that manages the pool
	Size     int        // desired number of workers
	On       []Share    // running workers, by node
	Restarts int        // restarts in the current period
	Why      string     // why a worker is not running; empty if all are
}

// Running returns the number of running workers.
func (p Pool) Running() int { return total(p.On) }

func total(list []Share) (n int) {
	for _, s := range list {
		n += s.N
	}
	return n
}

// Pools is the result of [View.Pools], sorted by name.
type Pools struct {
	Rows    []Pool
	LeftOut int
	Silent  []Failure
}

const maxPools = 200

// Pools returns the pools that are managed on a node, or on all nodes if node is "".
func (v View) Pools(ctx context.Context, node banyan.Atom) (Pools, error) {
	return put[Pools](ctx, v, poolsQuery{node})
}

type poolsQuery struct{ Node banyan.Atom }

func (q poolsQuery) whom() banyan.Atom              { return q.Node }
func (q poolsQuery) at(node banyan.Atom) poolsQuery { return poolsQuery{node} }

// Call answers.
func (q poolsQuery) Call(s *inspector, self *banyan.Self) (Pools, error) {
	return answer(s, self, q, func(parts []part[Pools]) (all Pools) {
		for _, p := range parts {
			all.Rows = append(all.Rows, p.value.Rows...)
			all.LeftOut += p.value.LeftOut
		}
		coldsort.Sort(all.Rows, func(a, b Pool) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.PID.Node, b.PID.Node)) })
		if n := len(all.Rows) - maxPools; n > 0 {
			all.Rows, all.LeftOut = all.Rows[:maxPools], all.LeftOut+n
		}
		all.Silent = failures(parts)
		return all
	})
}

func (q poolsQuery) here(ctx context.Context, s *inspector) (all Pools, err error) {
	backend := nodelocal.Get[RouteBackend](s.node)
	if backend == nil {
		return all, nil
	}
	var keepers []banyan.PID
	friend.Of[banyan.Node]().BriefSamples(s.node, func(x *procinfo.Sample) bool {
		if x.Kind == "*route.PoolServer" {
			keepers = append(keepers, x.PID)
		}
		return true
	})
	if n := len(keepers) - maxPools; n > 0 {
		keepers, all.LeftOut = keepers[:maxPools], n
	}
	all.Rows = make([]Pool, len(keepers))
	var wg sync.WaitGroup
	for i, pid := range keepers {
		wg.Go(func() { all.Rows[i] = s.pool(ctx, backend, pid) })
	}
	wg.Wait()
	all.Rows = slices.DeleteFunc(all.Rows, func(p Pool) bool { return p.PID.IsZero() })
	return all, nil
}

// pool asks the keeper of a pool. It gives the zero Pool if that has ended.
func (s *inspector) pool(ctx context.Context, backend RouteBackend, pid banyan.PID) Pool {
	p, err := askOnce(ctx, s, pid, func(ctx context.Context) (Pool, error) { return backend.Pool(ctx, pid) })
	if err == nil {
		return p
	}
	i, isAlive := s.node.Info(pid)
	if !isAlive {
		return Pool{}
	}
	p = Pool{PID: pid, Size: -1, Why: "unknown: the pool is busy"}
	if len(i.Names) > 0 {
		p.Name = string(i.Names[0])
	}
	return p
}

// Shares sorts counts by node.
func Shares(on map[banyan.Atom]int) (list []Share) {
	for node, n := range on {
		list = append(list, Share{node, n})
	}
	coldsort.Sort(list, func(a, b Share) int { return cmp.Compare(a.Node, b.Node) })
	return list
}
