// SPDX-License-Identifier: Apache-2.0

// Package metrics exports a node's metrics to Prometheus:
//
//	http.Handle("/metrics", metrics.Handler(node, metrics.Options{}))
//
// To use an existing registry, register a [Collector]. deploy/ has a Grafana dashboard and alerting rules.
//
// Latency histograms are recorded from the first call of [Handler] or [Collector] on. For the rest, a scrape reads
// counters that processes already keep, which takes a few milliseconds for 100,000 processes. Labels are bounded: types
// of processes (the 50 most frequent), kinds, messages, routes, nodes and alarms; never a pid or a key. All functions
// are safe for concurrent use.
package metrics
