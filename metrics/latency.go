// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/banyan-go/banyan/internal/latency"
)

var latencies = map[latency.Operation]*prometheus.Desc{
	latency.Call: desc("call_duration_seconds",
		"Duration of calls to entities and singletons, measured at the caller.", "kind", "message"),
	latency.Commit: desc("commit_duration_seconds", "Duration of saving the state of an entity or singleton.", "kind"),
	latency.WakeUp: desc("entity_wakeup_duration_seconds", "Duration of loading and starting an entity.", "kind"),
	latency.HTTP:   desc("http_request_duration_seconds", "Duration of HTTP requests, except streams.", "route"),
	latency.Sync:   desc("db_sync_duration_seconds", "Duration of writing and syncing a batch of the Raft log."),
}

func (c *collector) latencies(out sink) {
	for _, s := range latency.Of(c.node).All() {
		buckets, below := make(map[float64]uint64, len(latency.Bounds)), uint64(0)
		for i, bound := range latency.Bounds {
			below += s.Buckets[i]
			buckets[bound.Seconds()] = below
		}
		labels := []string{s.Labels.Name}
		switch s.Labels.Operation {
		case latency.Call:
			labels = append(labels, s.Labels.Detail)
		case latency.Sync:
			labels = nil
		}
		out <- prometheus.MustNewConstHistogram(latencies[s.Labels.Operation], s.Count(), s.Sum.Seconds(), buckets, labels...)
	}
}
