// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"context"

	"github.com/banyan-go/banyan/internal/ops"
)

var consumerLag = desc("consumer_lag_seconds",
	"Age of the oldest log entry in this node's shards that a consumer has not processed. Aggregate with max, not sum.",
	"kind", "log", "consumer")

// consumers collects the lag of each consumer of a log.
func (c *collector) consumers(ctx context.Context, out sink) {
	list, _ := ops.PlaceAt("").Consumers(ctx) // none if the node has no placer, or is stopping
	for _, x := range list {
		if label(x.Kind) != x.Kind || label(x.Log) != x.Log || label(x.Name) != x.Name {
			continue // two invalid names could get the same labels, which fails the scrape
		}
		out.gauge(consumerLag, x.Lag.Seconds(), x.Kind, x.Log, x.Name)
	}
}
