// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/ops"
)

// Name implements turn.Stamper.
func (e *entityStamper[S]) Name() string { return e.kind.d.name }

// Name implements turn.Stamper.
func (s *singleStamper[S]) Name() string { return s.d.name }

func (s *remoteServer) Latencies(self *banyan.Self, ofAllNodes bool) (latency.Reports, error) {
	own := latency.Report{Node: string(s.p.node.Name())}
	s.p.latency.Enable()
	own.Series, own.Period = s.p.latency.Recent()
	reports := latency.Reports{Nodes: []latency.Report{own}}
	if ofAllNodes {
		later := banyan.Defer[latency.Reports](self)
		s.p.work.Go(func() { _ = later.Reply(s.p.addLatenciesOfOthers(reports)) }) // the caller may have given up
		return latency.Reports{}, nil
	}
	return reports, nil
}

func (p *Placer) addLatenciesOfOthers(all latency.Reports) latency.Reports {
	ctx, cancel := context.WithTimeout(p.node.Context(p.life), figuresTime)
	defer cancel()
	var mu sync.Mutex
	var work sync.WaitGroup
	for m := range p.cluster.Members() {
		if m.State.Over() || m.Name == p.node.Name() {
			continue
		}
		work.Go(func() {
			one, err := ops.PlaceAt(m.Name).Latencies(ctx, false)
			mu.Lock()
			defer mu.Unlock()
			all.Nodes = append(all.Nodes, one.Nodes...)
			if err != nil {
				all.Silent = append(all.Silent, string(m.Name))
			}
		})
	}
	work.Wait()
	slices.Sort(all.Silent)
	return all
}
