// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/procinfo"
)

// kindFigures are what a node counts of one kind. They may be read at any time.
type kindFigures struct {
	shards, awake         atomic.Int64
	starts, failed, moves atomic.Uint64
}

const (
	maxHot      = 100                    // keys of a kind in one answer
	hotTime     = 250 * time.Millisecond // between two looks at all entities, for rates
	figuresTime = time.Second            // that one node has to answer, when all are asked
)

// Entities returns the statistics of each kind of entities on this node, sorted by kind.
//
// If hottest is positive, the result lists up to that many of each kind's busiest entities, but at most 100. To
// measure them, Entities scans all entities twice, and blocks for 250 ms between the scans. Otherwise it only reads
// a few counters.
func (internals) Entities(p *Placer, ctx context.Context, hottest int) []ops.EntityFigures {
	var hot map[*entityKind][]ops.HotEntity
	if hottest > 0 && len(p.kinds) > 0 {
		hot = p.hottest(ctx, min(hottest, maxHot))
	}
	var list []ops.EntityFigures
	for k, l := range p.kinds {
		f := &l.figures
		list = append(list, ops.EntityFigures{Kind: k.d.name, Node: p.node.Name(), Shards: int(f.shards.Load()), Awake: int(f.awake.Load()),
			Starts: f.starts.Load(), Failed: f.failed.Load(), Moves: f.moves.Load(), Hot: hot[k]})
	}
	coldsort.Sort(list, func(a, b ops.EntityFigures) int { return strings.Compare(a.Kind, b.Kind) })
	return list
}

// hottest finds the entities that got the most messages between two looks.
func (p *Placer) hottest(ctx context.Context, most int) map[*entityKind][]ops.HotEntity {
	look := func(f func(t *activation, s *procinfo.Sample)) {
		hooks.Samples(p.node, func(s *procinfo.Sample) bool {
			if strings.HasPrefix(string(s.Name), "place/") {
				if a := p.placed.get(s.PID); a != nil && a.kind != nil {
					f(a, s)
				}
			}
			return true
		})
	}
	before := map[banyan.PID]uint64{}
	began := time.Now()
	look(func(_ *activation, s *procinfo.Sample) { before[s.PID] = s.In })
	backoff.Sleep(ctx, hotTime)
	hot := map[*entityKind][]ops.HotEntity{}
	took := time.Since(began).Seconds()
	look(func(t *activation, s *procinfo.Sample) {
		h := ops.HotEntity{Key: t.key, Rate: float64(s.In-before[s.PID]) / took, Queue: s.Queue}
		if list := hot[t.kind.kind]; h.Rate > 0 || h.Queue > 0 {
			at, _ := slices.BinarySearchFunc(list, h, colder)
			if at < most {
				list = slices.Insert(list, at, h)
				hot[t.kind.kind] = list[:min(len(list), most)]
			}
		}
	})
	return hot
}

func colder(a, b ops.HotEntity) int {
	return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(b.Queue, a.Queue), strings.Compare(a.Key, b.Key))
}

// allEntities returns the entity statistics of all nodes.
func (p *Placer) allEntities(ctx context.Context, hottest int) ops.EntityReport {
	ctx, cancel := context.WithTimeout(p.node.Context(ctx), figuresTime)
	defer cancel()
	r := ops.EntityReport{List: internals{}.Entities(p, ctx, hottest)}
	var mu sync.Mutex
	var work sync.WaitGroup
	for m := range p.cluster.Members() {
		if m.State.Over() || m.Name == p.node.Name() {
			continue
		}
		work.Go(func() {
			list, err := ops.PlaceAt(m.Name).Entities(ctx, hottest)
			mu.Lock()
			defer mu.Unlock()
			r.List = append(r.List, list...)
			if err != nil {
				r.Silent = append(r.Silent, m.Name)
			}
		})
	}
	work.Wait()
	coldsort.Sort(r.List, func(a, b ops.EntityFigures) int {
		return cmp.Or(strings.Compare(a.Kind, b.Kind), cmp.Compare(a.Node, b.Node))
	})
	slices.Sort(r.Silent)
	return r
}

func (s *remoteServer) Figures(self *banyan.Self, hottest int, ofAllNodes bool) (ops.EntityReport, error) {
	if hottest <= 0 && !ofAllNodes {
		return ops.EntityReport{List: internals{}.Entities(s.p, self, 0)}, nil
	}
	later := banyan.Defer[ops.EntityReport](self)
	s.p.work.Go(func() {
		ctx := s.p.node.Context(s.p.life)
		if ofAllNodes {
			_ = later.Reply(s.p.allEntities(ctx, hottest)) // nobody may wait any more
			return
		}
		_ = later.Reply(ops.EntityReport{List: internals{}.Entities(s.p, ctx, hottest)}) // likewise
	})
	return ops.EntityReport{}, nil
}
