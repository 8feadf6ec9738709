// SPDX-License-Identifier: Apache-2.0

// Package observerlink keeps the links to a node's observers, for "banyan observer" and for the node's terminal.
//
// A link has its secret in the fragment, which a browser does not send. The page posts it instead, so that it reaches
// no access log.
//
// # Concurrency
//
// Its functions may be called from any goroutine.
package observerlink
