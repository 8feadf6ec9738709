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
	// Posts and Jobs are due on the node, and have not finished. That includes those on disk.
	Posts, Jobs int
	// Oldest is how long the node has been trying to deliver the oldest of these posts.
	Oldest time.Duration
	// Delivered, Ran and Failures count, since the node started, the posts that it delivered, the jobs that
	// succeeded, and the failed attempts at either.
	Delivered, Ran, Failures uint64
	// DeadLetters is the number, as of a few seconds ago, in the shards that the node holds or has a replica of.
	// Counting stops at 1,000.
	DeadLetters int
	// Failing is the number of posts, jobs and reminders that have failed at least eight times and are still being
	// retried. Counting stops at 1,000.
	Failing int
	// OldestJob is the longest wait of a job whose type is not paused.
	OldestJob time.Duration
}
