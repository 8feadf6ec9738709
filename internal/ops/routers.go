// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// RouteBackend is set by package route, at the node's first router or pool.
type RouteBackend interface {
	// Routers returns the busiest first. uncounted is the number of further ones.
	Routers() (list []Router, uncounted int)
	// Pool asks the process that manages a pool.
	Pool(context.Context, banyan.PID) (Pool, error)
}

// Router describes a router of package route, which chooses a target for each message. Its counters start when the
// router is created.
type Router struct {
	Node     banyan.Atom
	Name     string // empty if it has none
	Kind     string // the type of the servers
	Policy   string
	On       []Share // targets that receive messages, by node
	Ejected  int     // targets that are temporarily excluded because they fail
	Away     int     // targets on nodes that are draining or lost
	Out      int     // messages in flight
	Sent     int64
	Answered int64
	Failed   int64 // the target did not exist, had a full mailbox, or exited
	Silent   int64 // no reply in time
	GivenUp  int64 // the caller canceled, or another target replied first
	Retried  int64
	Hedged   int64
}

// Targets returns the number of targets that receive messages.
func (r Router) Targets() int { return total(r.On) }

// Lost returns the number of messages that did not reach their target, or got no reply in time.
func (r Router) Lost() int64 { return r.Failed + r.Silent }

// Routers is the result of [View.Routers], sorted by messages sent, highest first.
type Routers struct {
	Rows    []Router
	LeftOut int
	Silent  []Failure
}

const maxRouters = 200

// Routers returns the routers of a node, or of all nodes if node is "".
func (v View) Routers(ctx context.Context, node banyan.Atom) (Routers, error) {
	return put[Routers](ctx, v, routersQuery{node})
}

type routersQuery struct{ Node banyan.Atom }

func (q routersQuery) whom() banyan.Atom                { return q.Node }
func (q routersQuery) at(node banyan.Atom) routersQuery { return routersQuery{node} }

// Call answers.
func (q routersQuery) Call(s *inspector, self *banyan.Self) (Routers, error) {
	return answer(s, self, q, func(parts []part[Routers]) (all Routers) {
		for _, p := range parts {
			all.Rows = append(all.Rows, p.value.Rows...)
			all.LeftOut += p.value.LeftOut
		}
		coldsort.Stable(all.Rows, func(a, b Router) int { return cmp.Compare(b.Sent, a.Sent) })
		if n := len(all.Rows) - maxRouters; n > 0 {
			all.Rows, all.LeftOut = all.Rows[:maxRouters], all.LeftOut+n
		}
		all.Silent = failures(parts)
		return all
	})
}

func (q routersQuery) here(_ context.Context, s *inspector) (all Routers, err error) {
	if backend := nodelocal.Get[RouteBackend](s.node); backend != nil {
		all.Rows, all.LeftOut = backend.Routers()
	}
	if n := len(all.Rows) - maxRouters; n > 0 {
		all.Rows, all.LeftOut = all.Rows[:maxRouters], all.LeftOut+n
	}
	for i, r := range all.Rows {
		all.Rows[i].Name = clip.Prefix(r.Name, 200)
	}
	return all, nil
}
