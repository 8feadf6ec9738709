// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"context"

	"github.com/banyan-go/banyan/internal/entityview"
)

var consumerLag = desc("consumer_lag_seconds",
	"Age of the oldest log entry in this node's shards that a consumer has not processed. Aggregate with max, not sum.",
	"kind", "log", "consumer")

// consumers collects the lag of each consumer of a log.
func (c *collector) consumers(ctx context.Context, out sink) {
	s := entityview.Of(c.opts.Storage)
	if s == nil {
		return
	}
	list, _ := s.Consumers(ctx, []string{string(c.node.Name())}) // none if the node is stopping
	for _, x := range list {
		if label(x.Kind) != x.Kind || label(x.Log) != x.Log || label(x.Name) != x.Name {
			continue // two invalid names could get the same labels, which fails the scrape
		}
		out.gauge(consumerLag, x.Lag.Seconds(), x.Kind, x.Log, x.Name)
	}
}
