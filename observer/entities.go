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
	"github.com/banyan-go/banyan/internal/ops"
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
	ConsumersUnknown []banyan.Atom
	Silent           []ops.Failure
}

type entityKind struct {
	Name       string
	Nodes      []ops.EntityFigures
	Hot        []ops.HotKey
	Indexes    []ops.IndexStatus
	IndexError string
	Consumers  []ops.Consumer
}

const (
	maxHotKeys = 5 // of each kind
	// maxAutoHot is the number of running entities on a node above which hot keys are measured only on request. A
	// measurement scans all processes twice.
	maxAutoHot = 20_000
	// maxDeadCount is where ops.OutboxStats stops counting.
	maxDeadCount = 1000
	// jobsKind is the kind that package place adds to a service with job types.
	jobsKind = "banyan_jobs"
)

func loadEntities(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	var v entitiesPage
	report, err := o.place().AllEntities(ctx, 0)
	if err == nil && who.role >= Inspector {
		v.HotSkipped = !q.Has("hot") && mostRunning(report.List) > maxAutoHot
		if !v.HotSkipped {
			report, err = o.place().AllEntities(ctx, maxHotKeys)
		}
	}
	if errors.Is(err, ops.ErrNotStarted) {
		v.Silent = o.features().failures()
		return v, nil
	}
	if err != nil {
		return nil, err
	}
	v.Kinds, v.Silent = byKind(report), report.Failures()
	for _, f := range o.features().failures() { // also those that gossip has not met
		if !slices.Contains(report.Silent, f.Node) && !slices.Contains(nodesOfKinds(report.List), f.Node) {
			v.Silent = append(v.Silent, f)
		}
	}

	// The indexes are read from the database. A shorter timeout keeps the page useful without a quorum.
	ctx, cancel := context.WithTimeout(ctx, ops.NodeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range v.Kinds {
		wg.Go(func() {
			k := &v.Kinds[i]
			var err error
			k.Indexes, err = ops.PlaceAt(k.Nodes[0].Node).Indexes(ctx, k.Name)
			if err != nil {
				k.IndexError = reasonFor(who, err)
			}
		})
	}
	var consumers []ops.Consumer
	var noConsumers []ops.Unanswered
	wg.Go(func() { consumers, noConsumers = nodesOfKinds(report.List).Consumers(ctx) })
	v.DeadLetters, v.MoreDeadLetters, err = o.countDeadLetters(ctx, report.List)
	if err != nil {
		v.DeadLettersError = reasonFor(who, err)
	}
	wg.Wait()
	v.setConsumers(consumers, noConsumers, who)
	return v, nil
}

func nodesOfKinds(kinds []ops.EntityFigures) (nodes ops.Places) {
	for _, k := range kinds {
		nodes = append(nodes, k.Node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

func (v *entitiesPage) setConsumers(consumers []ops.Consumer, silent []ops.Unanswered, who visitor) {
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
	if errors.Is(err, errUncounted) {
		return "They are not known yet, because a node has just started."
	}
	if who.role < Inspector && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, banyan.ErrTimeout) {
		return "The reason needs the inspector role."
	}
	return reason(err)
}

var errUncounted = errors.New("the nodes have just started")

// countDeadLetters returns the highest count that the nodes of the kinds have in memory, or -1 if none has any yet. It
// does not read the letters: that is a transaction over all groups of the database, which takes seconds in a busy
// cluster.
func (o *Observer) countDeadLetters(ctx context.Context, kinds []ops.EntityFigures) (n int, more bool, _ error) {
	nodes := nodesOfKinds(append(slices.Clip(kinds), ops.EntityFigures{Node: cmp.Or(o.place().Node, o.node.Name())}))
	all, silent := nodes.Outboxes(ctx)
	var counts []int
	for i, stats := range all {
		if !stats.Uncounted && !slices.ContainsFunc(silent, func(s ops.Unanswered) bool { return s.Node == nodes[i] }) {
			counts = append(counts, stats.DeadLetters)
		}
	}
	isPartial := len(counts) < len(nodes)
	switch {
	case len(counts) > 0 && slices.Max(counts) > 0:
		n = slices.Max(counts)
		return n, n >= maxDeadCount || slices.Min(counts) < n || isPartial, nil
	case len(silent) > 0:
		return -1, false, silent[0].Err
	case isPartial:
		return -1, false, errUncounted
	}
	return 0, false, nil
}

// mostRunning returns the highest number of running entities on one node.
func mostRunning(list []ops.EntityFigures) (most int) {
	running := map[banyan.Atom]int{}
	for _, k := range list {
		running[k.Node] += k.Awake
		most = max(most, running[k.Node])
	}
	return most
}

// byKind puts the program's own kinds first.
func byKind(report ops.EntityReport) (kinds []entityKind) {
	for _, k := range report.Kinds(maxHotKeys) {
		kinds = append(kinds, entityKind{Name: k.Kind, Nodes: k.Nodes, Hot: k.Hottest})
	}
	if i := slices.IndexFunc(kinds, func(k entityKind) bool { return k.Name == jobsKind }); i >= 0 {
		kinds = slices.Concat(kinds[:i], kinds[i+1:], kinds[i:i+1])
	}
	return kinds
}

// kindError turns the error for an unknown kind into a page with status 404.
func kindError(kind string, err error) error {
	if !errors.Is(err, ops.ErrUnknownKind) {
		return err
	}
	return trouble{What: "Kind not found", Link: "entities", Text: "See all kinds",
		Why: fmt.Sprintf("No reachable node declares the kind %.100q.", kind)}
}
