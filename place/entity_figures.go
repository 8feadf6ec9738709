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

// EntityFigures holds the statistics of one kind of entities on one node. Starts, Failed and Moves are totals since
// the node started.
type EntityFigures struct {
	// Kind is the name of the kind.
	Kind string
	// Node is the node that the statistics are from.
	Node banyan.Atom
	// Shards is the number of shards on the node.
	Shards int
	// Awake is the number of running entities.
	Awake int
	// Starts counts entity starts: at a first message, after an idle stop or a crash, or because work was due.
	Starts uint64
	// Failed counts the starts that failed.
	Failed uint64
	// Moves counts the shards that the node has taken over from other nodes.
	Moves uint64
	// Hot lists the busiest entities, busiest first, if they were requested.
	Hot []HotEntity
}

// HotEntity describes the load of a busy entity. See [Placer.Entities].
type HotEntity struct {
	// Key is the entity's key.
	Key string
	// Rate is the number of messages received per second, measured over about 250 ms.
	Rate float64
	// Queue is the number of messages waiting in its mailbox.
	Queue int
}

// EntityReport holds the entity statistics of all nodes. It is returned by [Remote.AllEntities].
type EntityReport struct {
	// List has an element for each kind on each node, sorted by kind and then by node.
	List []EntityFigures
	// Silent lists the nodes that did not answer in time, or that run an older build.
	Silent []banyan.Atom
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

// Entities returns the statistics of each kind of entities on this node, sorted by kind.
//
// If hottest is positive, the result lists up to that many of each kind's busiest entities, but at most 100. To
// measure them, Entities scans all entities twice, and blocks for 250 ms between the scans. Otherwise it only reads
// a few counters.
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

// allEntities returns the entity statistics of all nodes. See [Remote.AllEntities].
func (p *Placer) allEntities(ctx context.Context, hottest int) EntityReport {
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

// Entities returns the statistics of each kind of entities on the node of r. See [Placer.Entities] for the meaning
// of hottest.
func (r Remote) Entities(ctx context.Context, hottest int) ([]EntityFigures, error) {
	got, err := banyan.Call(ctx, r.at, figuresQuery{Hottest: hottest})
	return got.List, notStarted(err)
}

// AllEntities returns the statistics of each kind of entities on every node. A node that does not answer within a
// second is listed in the report's Silent field, and does not cause an error. See [Placer.Entities] for the meaning
// of hottest.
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
			_ = later.Reply(s.p.allEntities(ctx, m.Hottest)) // nobody may wait any more
			return
		}
		_ = later.Reply(EntityReport{List: s.p.Entities(ctx, m.Hottest)}) // likewise
	})
	return EntityReport{}, nil
}
