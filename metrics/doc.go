// SPDX-License-Identifier: Apache-2.0

// Package metrics shows a node to Prometheus:
//
//	http.Handle("/metrics", metrics.Handler(node, metrics.Options{}))
//
// or, in a registry that there is already, by [Collector]. deploy/ has a dashboard for Grafana and rules for alerts.
//
// Latency histograms are recorded from the first call of [Handler] or [Collector] on. For the rest, a scrape reads
// counters that processes have anyway, which takes some milliseconds for 100,000 processes. Labels are bounded: types
// of processes (the 50 most frequent), kinds, messages, routes, nodes and alarms; never a pid or a key. All functions
// are safe for concurrent use.
package metrics
