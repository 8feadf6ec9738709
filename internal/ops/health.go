// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
)

// Health is the evidence for a verdict.
type Health struct {
	Nodes     []Node
	Readiness []Readiness // of the nodes that have run their checks
	// Unanswered lists the nodes that have sent their status, but have not answered a further request.
	Unanswered []Failure
}

// Health asks all nodes for their status, and then runs the readiness checks of those that have answered.
func (v View) Health(ctx context.Context) (h Health, err error) {
	h.Nodes, err = v.Nodes(ctx)
	if err != nil {
		return h, err
	}
	var q readinessQuery
	for _, n := range h.Nodes {
		if n.Silent == "" { // another would only delay the answer
			q.Among = append(q.Among, n.Name)
		}
	}
	checked, err := put[readinessAnswer](ctx, v, q)
	h.Readiness, h.Unanswered = checked.Nodes, checked.Silent
	if err != nil {
		for _, node := range q.Among {
			h.Unanswered = append(h.Unanswered, Failure{node, why(err)})
		}
	}
	return h, nil
}

type readinessQuery struct {
	Node  banyan.Atom
	Among []banyan.Atom
}

type readinessAnswer struct {
	Nodes  []Readiness
	Silent []Failure
}

func (q readinessQuery) lasts() time.Duration               { return ProbeTimeout }
func (q readinessQuery) selects(node banyan.Atom) bool      { return slices.Contains(q.Among, node) }
func (q readinessQuery) whom() banyan.Atom                  { return q.Node }
func (q readinessQuery) at(node banyan.Atom) readinessQuery { return readinessQuery{Node: node} }

func (q readinessQuery) Call(s *inspector, self *banyan.Self) (readinessAnswer, error) {
	return answer(s, self, q, func(parts []part[readinessAnswer]) readinessAnswer {
		all := readinessAnswer{Silent: failures(parts)}
		for _, p := range parts {
			all.Nodes = append(all.Nodes, p.value.Nodes...)
		}
		return all
	})
}

func (readinessQuery) here(ctx context.Context, s *inspector) (readinessAnswer, error) {
	return readinessAnswer{Nodes: []Readiness{checkNode(ctx, s.node)}}, nil
}
