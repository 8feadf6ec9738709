// SPDX-License-Identifier: Apache-2.0

// Package live counts the open streams and subscriptions of a node, for its metrics and the observer.
package live

import (
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Counts is what is open on a node.
type Counts struct {
	Sockets, EventStreams atomic.Int64 // of package service
	Watchers, Followers   atomic.Int64 // of package place
	// Of package pubsub: topics with subscribers on the node, these subscribers, and members that have joined on it.
	Topics, Subscribers, Members atomic.Int64
}

// Of returns the counts of a node.
func Of(node nodelocal.Node) *Counts { return nodelocal.Shared[Counts](node) }
