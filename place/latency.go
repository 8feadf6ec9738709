// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/placehook"
)

func init() { banyan.RegisterCall[latencyQuery]("%banyan_place_latency") }

// Latencies asks the node via for the recent latencies of all members.
func (internals) Latencies(ctx context.Context, via string) (placehook.LatencyReports, error) {
	reports, err := banyan.Call(ctx, At(banyan.Atom(via)).at, latencyQuery{All: true})
	return reports, notStarted(err)
}

// Name implements turn.Stamper.
func (e *entityStamper[S]) Name() string { return e.kind.d.name }

// Name implements turn.Stamper.
func (s *singleStamper[S]) Name() string { return s.d.name }

// latencyQuery asks for the recent latencies of a node, or of all members.
type latencyQuery struct{ All bool }

func (latencyQuery) Idempotent() bool { return true }

func (m latencyQuery) Call(s *remoteServer, self *banyan.Self) (placehook.LatencyReports, error) {
	own := latency.Report{Node: string(s.p.node.Name())}
	s.p.latency.Enable()
	own.Series, own.Period = s.p.latency.Recent()
	reports := placehook.LatencyReports{Nodes: []latency.Report{own}}
	if m.All {
		later := banyan.Defer[placehook.LatencyReports](self)
		s.p.work.Go(func() { _ = later.Reply(s.p.addLatenciesOfOthers(reports)) }) // the caller may have given up
		return placehook.LatencyReports{}, nil
	}
	return reports, nil
}

func (p *Placer) addLatenciesOfOthers(all placehook.LatencyReports) placehook.LatencyReports {
	ctx, cancel := context.WithTimeout(p.node.Context(p.life), figuresTime)
	defer cancel()
	var mu sync.Mutex
	var work sync.WaitGroup
	for m := range p.cluster.Members() {
		if m.State.Over() || m.Name == p.node.Name() {
			continue
		}
		work.Go(func() {
			one, err := banyan.Call(ctx, At(m.Name).at, latencyQuery{})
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
