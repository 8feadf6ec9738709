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
//
// # Labels
//
// Beyond 100 peers, 50 kinds of entities, or 100 label sets of a histogram, values count as "other". The metrics of
// jobs cover up to 100 types.
//
//	calls_total               result: answered, error, timeout, not delivered, server died, given up
//	entity_starts_total       how: ok, failed
//	db_commit_failures_total  reason: conflict, refused, unavailable
//	outbox_pending            type: post, job; likewise outbox_completed_total
//	http_streams              type: socket, events
//	subscriptions             type: watch, follow, topic
//	http_responses_total      code: the status; 500 for a panic, 499 if the client gave up
//
// The label route of http_request_duration_seconds is Request.Pattern, which http.ServeMux sets, or "unmatched". With
// another router, or middleware that copies the request, set that field on the request that your handler received.
package metrics
