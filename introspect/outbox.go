// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
)

// OutboxStorage is an optional interface of a [Storage]. It reports on the posts and jobs of package place.
type OutboxStorage interface {
	// Outbox returns the statistics of a node; "" is the local node. If the node has not started package place, the
	// error is [banyan.ErrNoProcess].
	Outbox(ctx context.Context, node banyan.Atom) (Outbox, error)
}

// Outbox describes the posts and jobs of one node.
type Outbox struct {
	// Posts and Jobs are due on the node, and have not finished.
	Posts, Jobs int
	// Oldest is how long the node has been trying to deliver the oldest of these posts.
	Oldest time.Duration
	// Since the node started: posts that it delivered, jobs that succeeded, and attempts at either that failed.
	Delivered, Ran, Failures uint64
	// DeadLetters is the number in the whole cluster as of a few seconds ago. Counting stops at 1,000.
	DeadLetters int
}
