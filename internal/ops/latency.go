// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/latency"
)

// CallLatencies returns the recent latencies of calls to ordinary servers, for all nodes. It makes them time such
// calls for the next latency.Linger.
func (v View) CallLatencies(ctx context.Context) (latency.Reports, error) {
	return put[latency.Reports](ctx, v, latencyQuery{})
}

type latencyQuery struct{ Node banyan.Atom }

func (q latencyQuery) whom() banyan.Atom                { return q.Node }
func (q latencyQuery) at(node banyan.Atom) latencyQuery { return latencyQuery{node} }

// Call implements banyan.Query.
func (q latencyQuery) Call(s *inspector, self *banyan.Self) (latency.Reports, error) {
	return answer(s, self, q, func(parts []part[latency.Reports]) (all latency.Reports) {
		for _, p := range parts {
			all.Nodes = append(all.Nodes, p.value.Nodes...)
			if p.err != nil {
				all.Silent = append(all.Silent, string(p.node))
			}
		}
		return all
	})
}

func (q latencyQuery) here(_ context.Context, s *inspector) (latency.Reports, error) {
	own := latency.Report{Node: string(s.node.Name())}
	own.Series, own.Period = latency.Of(s.node).Plain.Recent()
	return latency.Reports{Nodes: []latency.Report{own}}, nil
}
