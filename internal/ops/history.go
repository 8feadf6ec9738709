// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/measure"
	"github.com/banyan-go/banyan/sysmon"
)

// History holds the recent metrics of one node.
type History struct {
	Node banyan.Atom
	// Silent is the reason why the history is unavailable, or empty.
	Silent string
	measure.History
}

// Histories is the result of [View.Histories], sorted by node.
type Histories struct {
	Nodes   []History
	LeftOut int // number of nodes omitted; the 12 busiest are kept
}

const (
	maxHistories    = 12
	maxHistorySteps = 200
)

// Histories returns the metrics of a node, or of all nodes if node is "", for the last window, divided into the given
// number of steps (1 to 200).
func (v View) Histories(ctx context.Context, node banyan.Atom, window time.Duration, steps int) (Histories, error) {
	return put[Histories](ctx, v, historyQuery{node, window, min(max(steps, 1), maxHistorySteps)})
}

type historyQuery struct {
	Node   banyan.Atom
	Window time.Duration
	Steps  int
}

func (q historyQuery) whom() banyan.Atom { return q.Node }
func (q historyQuery) at(node banyan.Atom) historyQuery {
	q.Node = node
	return q
}

// Call answers.
func (q historyQuery) Call(s *inspector, self *banyan.Self) (Histories, error) {
	return answer(s, self, q, func(parts []part[Histories]) (all Histories) {
		for _, p := range parts {
			if p.err != nil {
				p.value.Nodes = []History{{Node: p.node, Silent: why(p.err)}}
			}
			all.Nodes = append(all.Nodes, p.value.Nodes...)
		}
		if n := len(all.Nodes) - maxHistories; n > 0 {
			coldsort.Stable(all.Nodes, func(a, b History) int { return cmp.Compare(b.sum(measure.Busy), a.sum(measure.Busy)) })
			all.Nodes, all.LeftOut = all.Nodes[:maxHistories], n
		}
		coldsort.Sort(all.Nodes, func(a, b History) int { return cmp.Compare(a.Node, b.Node) })
		return all
	})
}

func (h History) sum(m measure.Measure) (sum float64) {
	for _, v := range h.Of(m) {
		sum += max(v, 0)
	}
	return sum
}

// Of returns the values of a measure, or nil if the node does not record it.
func (h History) Of(m measure.Measure) []float64 {
	for _, s := range h.Series {
		if s.Measure == m {
			return s.Values
		}
	}
	return nil
}

func (q historyQuery) here(_ context.Context, s *inspector) (h Histories, err error) {
	x := History{Node: s.node.Name(), Silent: "no history: the node does not run package sysmon"}
	if m := sysmon.Of(s.node); m != nil {
		x.Silent, x.History = "", friend.Of[sysmon.Monitor]().History(m, q.Window, min(max(q.Steps, 1), maxHistorySteps))
	}
	return Histories{Nodes: []History{x}}, nil
}
