// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"context"

	"github.com/banyan-go/banyan/introspect"
)

// outbox collects the statistics of posts and jobs.
func (c *collector) outbox(ctx context.Context, out sink) {
	s, ok := c.opts.Storage.(introspect.OutboxStorage)
	if !ok {
		return
	}
	o, err := s.Outbox(ctx, c.node.Name())
	if err != nil {
		return // the node has no placer, or is stopping
	}
	out.gauge(outboxPending, float64(o.Posts), "post")
	out.gauge(outboxPending, float64(o.Jobs), "job")
	out.gauge(outboxOldest, o.Oldest.Seconds())
	out.count(outboxCompleted, o.Delivered, "post")
	out.count(outboxCompleted, o.Ran, "job")
	out.count(outboxFailures, o.Failures)
	out.gauge(deadLetters, float64(o.DeadLetters))
}
