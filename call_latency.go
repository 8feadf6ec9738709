// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"time"

	"github.com/banyan-go/banyan/internal/latency"
)

// Reading the clock twice costs about as much as a local call. So calls to ordinary servers are timed only while the
// observer shows their latencies. Calls to entities and singletons are timed in callStamped.

// wantsTiming reports whether a call from n is to be timed.
func (o *outgoing) wantsTiming(n *Node) bool {
	return n.latency.Plain.Active() && !o.rec.own && !o.timed
}

// callTimed calls a resolved destination, and records the latency.
func (o *outgoing) callTimed(ctx context.Context, to *handle, opts []CallOption) (parcel, error) {
	defer o.recordLatency(to.node, time.Now())
	resolved := *o // a retry reuses o
	resolved.timed, resolved.intercepted = true, true
	resolved.isRef, resolved.ref = true, to
	return resolved.call(ctx, opts)
}

func (o *outgoing) recordLatency(n *Node, began time.Time) {
	labels := latency.Labels{Operation: latency.Call, Name: o.rec.server.String(), Detail: o.rec.name}
	n.latency.Plain.Observe(labels, began)
}

// callTiming is the start of a call on a node. The zero value is a call that is not timed.
type callTiming struct {
	node  *Node
	began time.Time
}

func (o *outgoing) startTiming(n *Node) callTiming {
	if !o.wantsTiming(n) {
		return callTiming{}
	}
	return callTiming{n, time.Now()}
}

func (o *outgoing) endTiming(t callTiming) {
	if t.node != nil {
		o.recordLatency(t.node, t.began)
	}
}
