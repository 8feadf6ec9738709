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
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/pace"
)

func init() {
	banyan.RegisterType[EntityFigures]()
	banyan.RegisterType[HotEntity]()
	banyan.RegisterType[EntityReport]()
	banyan.RegisterCall[figuresQuery]("") // it may get fields
}

// EntityFigures is how the entities of one kind are on one node. Starts, Failed and Moves count from the node's start.
type EntityFigures struct {
	Kind   string
	Node   banyan.Atom
	Shards int         // that are here
	Awake  int         // entities that run
	Starts uint64      // how often one was started: at its first message, after a sleep or a crash, or since it was due
	Failed uint64      // how often one could not be started
	Moves  uint64      // shards that came from other nodes, which had them until then
	Hot    []HotEntity // the busiest first
}

// HotEntity is an entity that gets many messages.
type HotEntity struct {
	Key   string
	Rate  float64 // messages in a second, lately
	Queue int     // messages that wait
}

// EntityReport is how entities are on several nodes.
type EntityReport struct {
	List   []EntityFigures
	Silent []banyan.Atom // nodes that gave no answer in time, or run an older program
}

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

// Entities tells how the entities of each kind are on this node, with so many of the busiest keys. Without keys it
// reads a few counters; with them it looks at all entities twice, a quarter of a second apart.
func (p *Placer) Entities(ctx context.Context, hottest int) []EntityFigures {
	var hot map[*entityKind][]HotEntity
	if hottest > 0 && len(p.kinds) > 0 {
		hot = p.hottest(ctx, min(hottest, maxHot))
	}
	var list []EntityFigures
	for k, l := range p.kinds {
		f := &l.figures
		list = append(list, EntityFigures{Kind: k.d.name, Node: p.node.Name(), Shards: int(f.shards.Load()), Awake: int(f.awake.Load()),
			Starts: f.starts.Load(), Failed: f.failed.Load(), Moves: f.moves.Load(), Hot: hot[k]})
	}
	coldsort.Sort(list, func(a, b EntityFigures) int { return strings.Compare(a.Kind, b.Kind) })
	return list
}

// hottest finds the entities that got the most messages between two looks.
func (p *Placer) hottest(ctx context.Context, most int) map[*entityKind][]HotEntity {
	look := func(f func(t *activation, s *banyan.Sample)) {
		p.node.Samples(func(s *banyan.Sample) bool {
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
	look(func(_ *activation, s *banyan.Sample) { before[s.PID] = s.In })
	pace.Sleep(ctx, hotTime)
	hot := map[*entityKind][]HotEntity{}
	took := time.Since(began).Seconds()
	look(func(t *activation, s *banyan.Sample) {
		h := HotEntity{t.key, float64(s.In-before[s.PID]) / took, s.Queue}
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

func colder(a, b HotEntity) int {
	return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(b.Queue, a.Queue), strings.Compare(a.Key, b.Key))
}

// AllEntities is [Remote.AllEntities] on this node.
//
// Deprecated: Use At(node.Name()).AllEntities.
func (p *Placer) AllEntities(ctx context.Context, hottest int) EntityReport {
	ctx, cancel := context.WithTimeout(p.node.Context(ctx), figuresTime)
	defer cancel()
	r := EntityReport{List: p.Entities(ctx, hottest)}
	var mu sync.Mutex
	var work sync.WaitGroup
	for m := range p.cluster.Members() {
		if m.State.Over() || m.Name == p.node.Name() {
			continue
		}
		work.Go(func() {
			list, err := At(m.Name).Entities(ctx, hottest)
			mu.Lock()
			defer mu.Unlock()
			r.List = append(r.List, list...)
			if err != nil {
				r.Silent = append(r.Silent, m.Name)
			}
		})
	}
	work.Wait()
	coldsort.Sort(r.List, func(a, b EntityFigures) int {
		return cmp.Or(strings.Compare(a.Kind, b.Kind), cmp.Compare(a.Node, b.Node))
	})
	slices.Sort(r.Silent)
	return r
}

// Entities is Placer.Entities of that node.
func (r Remote) Entities(ctx context.Context, hottest int) ([]EntityFigures, error) {
	got, err := banyan.Call(ctx, r.at, figuresQuery{Hottest: hottest})
	return got.List, notStarted(err)
}

// AllEntities is Entities of all nodes.
func (r Remote) AllEntities(ctx context.Context, hottest int) (EntityReport, error) {
	got, err := banyan.Call(ctx, r.at, figuresQuery{Hottest: hottest, All: true})
	return got, notStarted(err)
}

type figuresQuery struct {
	Hottest int
	All     bool // of all nodes
}

// Idempotent: it only looks.
func (figuresQuery) Idempotent() bool { return true }

// Call answers when it has looked, and holds nobody up until then.
func (m figuresQuery) Call(s *remoteServer, self *banyan.Self) (EntityReport, error) {
	if m.Hottest <= 0 && !m.All {
		return EntityReport{List: s.p.Entities(self, 0)}, nil
	}
	later := banyan.Defer[EntityReport](self)
	s.p.work.Go(func() {
		ctx := s.p.node.Context(s.p.life)
		if m.All {
			_ = later.Reply(s.p.AllEntities(ctx, m.Hottest)) // nobody may wait any more
			return
		}
		_ = later.Reply(EntityReport{List: s.p.Entities(ctx, m.Hottest)}) // likewise
	})
	return EntityReport{}, nil
}
