// SPDX-License-Identifier: Apache-2.0

// Package metrics shows a node to Prometheus:
//
//	http.Handle("/metrics", metrics.Handler(node, metrics.Options{}))
//
// or, in a registry that there is already, by [Collector]. deploy/ has a dashboard for Grafana and rules for alerts.
//
// Nothing is counted for it: a scrape reads the counters that processes have anyway, some milliseconds
// for 100,000 processes. Labels are bounded: types of processes (the 50 most frequent, all others are one),
// nodes, kinds of alarms; never a pid, a name or a key. Everything may be called from any goroutine.
package metrics
