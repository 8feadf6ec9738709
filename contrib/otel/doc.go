// SPDX-License-Identifier: Apache-2.0

// Package otel traces a Banyan service with OpenTelemetry. docs/service.md is the guide.
//
//	service.Main("shop", carts, service.HTTP(routes), otel.Tracing())
//
// One trace covers the HTTP request, each call with its time in the mailbox, the handler and its commit, and the posts,
// reminders and jobs that follow, on whichever nodes they run.
//
// # Spans
//
//	POST /pay/{from}/{to}              continues the W3C header traceparent
//	  main.Pay                         the call
//	    queue                          its time in the mailbox
//	    main.Pay                       the handler, on the entity's node
//	      commit
//	      send main.Credit             a post
//	        process main.Credit        its handler, on the receiver's node
//
// Calls follow the semantic conventions for RPC, and the rest those for messaging. The attribute banyan.receiver has
// the key of the entity, and Self.Logger adds trace_id. Baggage is not propagated.
//
// A reminder starts a new trace, with a link to the one that set it. A workflow run is one trace, with a span
// "step WORKFLOW/NAME" for each attempt at a step or call.
//
// If a middleware around the mux passes it a copy of the request, the span cannot be named after the route. Apply such
// a middleware to the individual handlers instead.
//
// # Concurrency
//
// An option or interceptor may be shared by several nodes.
package otel
