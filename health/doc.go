// SPDX-License-Identifier: Apache-2.0

// Package health serves liveness and readiness checks for Kubernetes, systemd or a load balancer.
//
//	http.Handle("/health/", health.Handler(node, health.Options{}))
//
//	/health/live     200: the program is running. 503: it is stuck and should be restarted.
//	/health/ready    200: the node accepts work. 503: it does not.
//
// A node is ready when it has joined its cluster (if it has one), is not draining, and can read and write its part of
// the database (if it has one). The body of a 503 response has one reason per line. The endpoints are not
// authenticated, and a reason can contain an error message with a file path.
//
// In a service, a node whose commits are all refused is not ready. That check needs a saved kind or singleton, and does
// not cover a custom place.Store.
//
// All functions are safe for concurrent use. [Handler] responds within two seconds. [Live] and [Ready] are limited by
// their context.
package health
