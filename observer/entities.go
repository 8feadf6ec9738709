// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/introspect"
)

// The entity pages are the list of kinds (this file), the keys of a kind, one entity, and the dead letters. Their load
// functions remove what the visitor's role may not see, so that HTML and JSON cannot differ. The cache is per role.

// entitiesPage lists the kinds of entities.
type entitiesPage struct {
	Kinds []entityKind
	// HotSkipped is set if hot keys were not measured because too many entities are running.
	HotSkipped bool
	// DeadLetters is the highest count of a node, as of a few seconds ago. It is negative if unknown.
	DeadLetters int
	// MoreDeadLetters is set if the count has reached its limit, or if not all nodes have reported the same.
	MoreDeadLetters bool
	// DeadLettersError says why the count is unknown.
	DeadLettersError string
	// ConsumersUnknown names the nodes that have reported their kinds, but not their consumers.
	ConsumersUnknown []string
	Silent           []introspect.Failure
}

type entityKind struct {
	Name       string
	Nodes      []kindOnNode
	Hot        []hotKey
	Indexes    []entityview.Index
	IndexError string
	Consumers  []entityview.Consumer
}

type kindOnNode struct {
	Node                  banyan.Atom
	Shards, Awake         int
	Starts, Failed, Moves uint64
}

type hotKey struct {
	introspect.HotEntity
	Node banyan.Atom
}

const (
	maxHotKeys = 5 // of each kind
	// maxAutoHot is the number of running entities on a node above which hot keys are measured only on request. A
	// measurement scans all processes twice.
	maxAutoHot = 20_000
	// maxDeadCount is where introspect.Outbox stops counting.
	maxDeadCount = 1000
	// jobsKind is the kind that package place adds to a service with job types.
	jobsKind = "banyan_jobs"
)

var errNoEntities = trouble{What: "Entities are not available",
	Why: "This page is for programs that use package place. If yours does: " + setStorage}

const setStorage = "set Options.Storage to storage.New(node), from package introspect/storage."

// via is the node that the entity pages ask.
func (o *Observer) via() string { return string(o.nodeWith(placeFeature)) }

func loadEntities(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	s, ok := o.opts.Storage.(introspect.EntityStorage)
	if !ok || o.entities == nil {
		return nil, errNoEntities
	}
	var v entitiesPage
	list, silent, err := s.AllEntities(ctx, o.nodeWith(placeFeature), 0)
	if err == nil && who.role >= Inspector {
		v.HotSkipped = !q.Has("hot") && mostRunning(list) > maxAutoHot
		if !v.HotSkipped {
			list, silent, err = s.AllEntities(ctx, o.nodeWith(placeFeature), maxHotKeys)
		}
	}
	if err != nil {
		return nil, err
	}
	v.Kinds, v.Silent = byKind(list), silent

	// The indexes are read from the database. A shorter timeout keeps the page useful without a quorum.
	ctx, cancel := context.WithTimeout(ctx, introspect.Patience)
	defer cancel()
	var wg sync.WaitGroup
	for i := range v.Kinds {
		wg.Go(func() {
			k := &v.Kinds[i]
			var err error
			k.Indexes, err = o.entities.Indexes(ctx, o.via(), k.Name)
			if err != nil {
				k.IndexError = reasonFor(who, err)
			}
		})
	}
	var consumers []entityview.Consumer
	var noConsumers []entityview.Silent
	wg.Go(func() { consumers, noConsumers = o.entities.Consumers(ctx, nodesOfKinds(list)) })
	v.DeadLetters, v.MoreDeadLetters, err = o.countDeadLetters(ctx, list)
	if err != nil {
		v.DeadLettersError = reasonFor(who, err)
	}
	wg.Wait()
	v.setConsumers(consumers, noConsumers, who)
	return v, nil
}

func nodesOfKinds(kinds []introspect.EntityKind) (nodes []string) {
	for _, k := range kinds {
		nodes = append(nodes, string(k.Node))
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

func (v *entitiesPage) setConsumers(consumers []entityview.Consumer, silent []entityview.Silent, who visitor) {
	for _, c := range consumers {
		if c.Error != "" && who.role < Inspector {
			c.Error = "The reason needs the inspector role."
		}
		if i := slices.IndexFunc(v.Kinds, func(k entityKind) bool { return k.Name == c.Kind }); i >= 0 {
			v.Kinds[i].Consumers = append(v.Kinds[i].Consumers, c)
		}
	}
	for _, s := range silent {
		v.ConsumersUnknown = append(v.ConsumersUnknown, s.Node)
	}
}

// reasonFor is like reason, but keeps from viewers the errors that may contain a key.
func reasonFor(who visitor, err error) string {
	if who.role < Inspector && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, banyan.ErrTimeout) {
		return "The reason needs the inspector role."
	}
	return reason(err)
}

// countDeadLetters returns the highest count that the nodes of the kinds have in memory, or -1 if none answers. It does
// not read the letters: that is a transaction over all groups of the database, which takes seconds in a busy cluster.
func (o *Observer) countDeadLetters(ctx context.Context, kinds []introspect.EntityKind) (n int, more bool, _ error) {
	s, ok := o.opts.Storage.(introspect.OutboxStorage)
	if !ok {
		return -1, false, errNoEntities
	}
	nodes := []banyan.Atom{cmp.Or(o.nodeWith(placeFeature), o.node.Name())}
	for _, k := range kinds {
		nodes = append(nodes, k.Node)
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	counts, errs := make([]int, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() {
			stats, err := s.Outbox(ctx, node)
			counts[i] = stats.DeadLetters
			if err != nil && !errors.Is(err, banyan.ErrNoProcess) {
				counts[i], errs[i] = -1, err
			}
		})
	}
	wg.Wait()
	n = slices.Max(counts)
	if n < 0 {
		return n, false, errs[0]
	}
	return n, n >= maxDeadCount || n > 0 && slices.Min(counts) < n, nil
}

// mostRunning returns the highest number of running entities on one node.
func mostRunning(list []introspect.EntityKind) (most int) {
	running := map[banyan.Atom]int{}
	for _, k := range list {
		running[k.Node] += k.Awake
		most = max(most, running[k.Node])
	}
	return most
}

// byKind merges the statistics of all nodes, which are sorted by kind. The program's own kinds come first.
func byKind(list []introspect.EntityKind) (kinds []entityKind) {
	for _, f := range list {
		if len(kinds) == 0 || kinds[len(kinds)-1].Name != f.Name {
			kinds = append(kinds, entityKind{Name: f.Name})
		}
		k := &kinds[len(kinds)-1]
		k.Nodes = append(k.Nodes, kindOnNode{f.Node, f.Shards, f.Awake, f.Starts, f.Failed, f.Moves})
		for _, h := range f.Hottest {
			k.Hot = append(k.Hot, hotKey{h, f.Node})
		}
		coldsort.Stable(k.Hot, func(a, b hotKey) int {
			return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(b.Queue, a.Queue))
		})
		k.Hot = k.Hot[:min(len(k.Hot), maxHotKeys)]
	}
	if i := slices.IndexFunc(kinds, func(k entityKind) bool { return k.Name == jobsKind }); i >= 0 {
		kinds = slices.Concat(kinds[:i], kinds[i+1:], kinds[i:i+1])
	}
	return kinds
}

// kindError turns the error for an unknown kind into a page with status 404.
func kindError(kind string, err error) error {
	if !errors.Is(err, entityview.ErrUnknownKind) {
		return err
	}
	return trouble{What: "Kind not found", Link: "entities", Text: "See all kinds",
		Why: fmt.Sprintf("No reachable node declares the kind %.100q.", kind)}
}
