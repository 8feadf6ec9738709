// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"cmp"
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/route"
)

// Router is a router of package route: it chooses who gets a message. The counts are since it was made.
type Router struct {
	Node     banyan.Atom
	Name     string // "": it has none
	Kind     string // the type of the servers
	Policy   string
	On       []Share // the targets that get messages
	Ejected  int     // targets that fail, and get nothing for now
	Away     int     // targets on nodes that drain or are lost
	Out      int     // messages on their way
	Sent     int64
	Answered int64
	Failed   int64 // the target was not there, full, or died
	Silent   int64 // no answer in time
	GivenUp  int64 // the caller lost interest, or another target was faster
	Retried  int64
	Hedged   int64
}

// Targets is how many get messages.
func (r Router) Targets() int { return total(r.On) }

// Lost is how many messages did not reach their target, or had no answer in time.
func (r Router) Lost() int64 { return r.Failed + r.Silent }

// Routers is an answer, the most used ones first.
type Routers struct {
	Rows    []Router
	LeftOut int
	Silent  []Failure
}

const maxRouters = 200

// Routers lists the routers of a node, or of all if it is "".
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
