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
}

func (c *collector) latencies(out sink) {
	for _, s := range latency.Of(c.node).All() {
		buckets, below := make(map[float64]uint64, len(latency.Bounds)), uint64(0)
		for i, bound := range latency.Bounds {
			below += s.Buckets[i]
			buckets[bound.Seconds()] = below
		}
		labels := []string{s.Labels.Name}
		if s.Labels.Operation == latency.Call {
			labels = append(labels, s.Labels.Detail)
		}
		out <- prometheus.MustNewConstHistogram(latencies[s.Labels.Operation], s.Count(), s.Sum.Seconds(), buckets, labels...)
	}
}
