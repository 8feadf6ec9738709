// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"cmp"
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/route"
)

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
	list, uncounted := route.Routers(s.node)
	if n := len(list) - maxRouters; n > 0 {
		list, uncounted = list[:maxRouters], uncounted+n
	}
	all.LeftOut = uncounted
	for _, r := range list {
		x := Router{Node: s.node.Name(), Name: clip(r.Name, 200), Kind: r.Kind, Policy: r.Policy, Sent: int64(r.Stats.Sent), Answered: int64(r.Stats.Answered),
			Failed: int64(r.Stats.Failed), Silent: int64(r.Stats.Silent), GivenUp: int64(r.Stats.GivenUp), Retried: int64(r.Stats.Retried), Hedged: int64(r.Stats.Hedged)}
		on := map[banyan.Atom]int{}
		for _, t := range r.Targets {
			x.Out += t.Out
			switch {
			case !t.Open:
				x.Away++
			case t.Ejected:
				x.Ejected++
			default:
				on[t.PID.Node]++
			}
		}
		x.On = shares(on)
		all.Rows = append(all.Rows, x)
	}
	return all, nil
}
