// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
)

func init() {
	banyan.RegisterType[EntityFigures]("%place.EntityFigures")
	banyan.RegisterType[HotEntity]("%place.HotEntity")
	banyan.RegisterType[EntityReport]("%place.EntityReport")
	banyan.RegisterCall[figuresQuery]("%place.figuresQuery")
}

// EntityFigures holds the statistics of one kind of entities on one node. Starts, Failed and Moves are totals since
// the node started.
type EntityFigures struct {
	// Kind is the name of the kind.
	Kind string
	// Node is the node that the statistics are from.
	Node banyan.Atom `shown:",omitzero"`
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
	Hot []HotEntity `shown:"-"`
}

// HotEntity describes the load of a busy entity.
type HotEntity struct {
	// Key is the entity's key.
	Key string
	// Rate is the number of messages received per second, measured over about 250 ms.
	Rate float64 `shown:"messages_per_second"`
	// Queue is the number of messages waiting in its mailbox.
	Queue int
}

// EntityReport holds the entity statistics of all nodes. It is returned by Place.AllEntities.
type EntityReport struct {
	// List has an element for each kind on each node, sorted by kind and then by node.
	List []EntityFigures
	// Silent lists the nodes that did not answer in time, or that run an older build.
	Silent []banyan.Atom
}

// Add adds the counts of other.
func (f *EntityFigures) Add(other EntityFigures) {
	f.Shards += other.Shards
	f.Awake += other.Awake
	f.Starts += other.Starts
	f.Failed += other.Failed
	f.Moves += other.Moves
}

// Failures returns the silent nodes.
func (r EntityReport) Failures() (list []Failure) {
	for _, node := range r.Silent {
		list = append(list, Failure{node, "no response, or the node runs another version"})
	}
	return list
}

// KindFigures are the statistics of one kind on all nodes.
type KindFigures struct {
	EntityFigures // the sums
	Nodes         []EntityFigures
	Hottest       []HotKey // the busiest first
}

// HotKey is a busy entity with its node.
type HotKey struct {
	HotEntity
	Node banyan.Atom
}

// Kinds groups the report by kind, and keeps the hottest keys of each.
func (r EntityReport) Kinds(hottest int) (kinds []KindFigures) {
	for _, f := range r.List {
		if len(kinds) == 0 || kinds[len(kinds)-1].Kind != f.Kind {
			kinds = append(kinds, KindFigures{EntityFigures: EntityFigures{Kind: f.Kind}})
		}
		k := &kinds[len(kinds)-1]
		k.Add(f)
		k.Nodes = append(k.Nodes, f)
		for _, h := range f.Hot {
			k.Hottest = append(k.Hottest, HotKey{h, f.Node})
		}
		coldsort.Stable(k.Hottest, func(a, b HotKey) int {
			return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(b.Queue, a.Queue))
		})
		k.Hottest = k.Hottest[:min(len(k.Hottest), hottest)]
	}
	return kinds
}

// Entities returns the statistics of each kind on the node.
func (p Place) Entities(ctx context.Context, hottest int) ([]EntityFigures, error) {
	report, err := askPlace[EntityReport](ctx, p, figuresQuery{Hottest: hottest})
	return report.List, err
}

// AllEntities is like Entities, but the node collects the statistics of all members.
func (p Place) AllEntities(ctx context.Context, hottest int) (EntityReport, error) {
	return askPlace[EntityReport](ctx, p, figuresQuery{Hottest: hottest, All: true})
}

type figuresQuery struct {
	Hottest int
	All     bool
}

func (figuresQuery) Idempotent() bool { return true }

func (q figuresQuery) Call(b PlaceBackend, self *banyan.Self) (EntityReport, error) {
	return b.Figures(self, q.Hottest, q.All)
}
