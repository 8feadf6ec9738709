// SPDX-License-Identifier: Apache-2.0

// Package otel traces a Banyan service with OpenTelemetry. docs/service.md is the guide.
//
//	service.Main("shop", carts, service.HTTP(routes), otel.Tracing())
//
// One trace covers the HTTP request, each call with its time in the mailbox, the handler and its commit, and the posts,
// reminders and jobs that follow, on whichever nodes they run.
//
// # Concurrency
//
// An option or interceptor may be shared by several nodes.
package otel
