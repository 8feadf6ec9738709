// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

const (
	featuresFresh   = 5 * time.Second         // the age at which a request has them refreshed
	featuresWait    = 250 * time.Millisecond  // how long a request waits for a refresh, except for the first
	featuresTimeout = 3 * ops.NodeTimeout / 2 // of a refresh
)

// featureCache holds the features of the cluster's nodes.
type featureCache struct {
	mu      sync.Mutex
	last    features
	asked   time.Time
	refresh chan struct{} // closed when the latest refresh has ended
}

// features is the result of one refresh. It is never changed, and is nil until a refresh has succeeded.
type features []nodeFeatures

type nodeFeatures struct {
	node    banyan.Atom
	uses    []ops.Feature // of a silent node, those of its last answer
	silent  bool
	unknown bool // it runs another version, or has no inspector
}

// features returns the last known features.
func (o *Observer) features() features {
	o.featureCache.mu.Lock()
	defer o.featureCache.mu.Unlock()
	return o.featureCache.last
}

// refreshFeatures asks the nodes again if that is due. A silent node delays the caller only briefly.
func (o *Observer) refreshFeatures() {
	c := &o.featureCache
	c.mu.Lock()
	if c.refresh == nil || time.Since(c.asked) >= featuresFresh {
		c.asked, c.refresh = time.Now(), make(chan struct{})
		go o.askFeatures(c.refresh) // ends within featuresTimeout
	}
	done, wait := c.refresh, featuresWait-time.Since(c.asked)
	if c.last == nil {
		wait = featuresTimeout
	}
	c.mu.Unlock()
	select {
	case <-done:
	case <-time.After(wait):
	}
}

func (o *Observer) askFeatures(done chan struct{}) {
	defer close(done)
	ctx, cancel := context.WithTimeout(o.node.Context(context.Background()), featuresTimeout)
	defer cancel()
	view := ops.Through(o.view.Via()) // this short timeout must not make o.view fail over
	nodes, err := view.Features(ctx)
	if err != nil {
		return // the pages report it
	}
	c := &o.featureCache
	c.mu.Lock()
	defer c.mu.Unlock()
	var all features
	for _, n := range nodes {
		f := nodeFeatures{node: n.Node, uses: n.Names, silent: n.Silent, unknown: n.Unsupported}
		if before := c.last.of(n.Node); n.Silent && !n.Unsupported {
			f.uses, f.unknown = before.uses, before.unknown
		}
		all = append(all, f)
	}
	c.last = all
}

func (all features) of(node banyan.Atom) nodeFeatures {
	if i := slices.IndexFunc(all, func(n nodeFeatures) bool { return n.node == node }); i >= 0 {
		return all[i]
	}
	return nodeFeatures{node: node, silent: true}
}

// has reports whether a node is known to use f.
func (all features) has(f ops.Feature) bool {
	return slices.ContainsFunc(all, func(n nodeFeatures) bool { return slices.Contains(n.uses, f) })
}

// mayHave is has, but also true if that cannot be determined.
func (all features) mayHave(f ops.Feature) bool {
	return all == nil || all.has(f) || slices.ContainsFunc(all, func(n nodeFeatures) bool { return n.unknown })
}

// lacks reports whether all nodes have answered, and none uses f.
func (all features) lacks(f ops.Feature) bool {
	return !all.mayHave(f) && !slices.ContainsFunc(all, func(n nodeFeatures) bool { return n.silent })
}

// failures returns the nodes that have not answered.
func (all features) failures() (list []ops.Failure) {
	for _, n := range all {
		if n.silent {
			list = append(list, ops.Failure{Node: n.node, Why: "no response, or the node runs another version"})
		}
	}
	return list
}

// nodeWith returns the node to ask about f: the usual one, unless that lacks f and another node has it.
func (o *Observer) nodeWith(f ops.Feature) banyan.Atom {
	all, via := o.features(), o.view.Via()
	if usual := all.of(cmp.Or(via, o.node.Name())); usual.silent || slices.Contains(usual.uses, f) {
		return via
	}
	for _, n := range all {
		if !n.silent && slices.Contains(n.uses, f) {
			return n.node
		}
	}
	return via
}

// place returns the node to ask about placed processes and entities.
func (o *Observer) place() ops.Place { return ops.PlaceAt(o.nodeWith(ops.PlaceFeature)) }

// database returns the node to ask about the database.
func (o *Observer) database() ops.DB { return ops.DBAt(o.nodeWith(ops.DatabaseFeature)) }

// shows reports whether the pages of a feature may have data.
func (o *Observer) shows(f ops.Feature) bool { return o.features().mayHave(f) }
