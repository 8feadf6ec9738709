// SPDX-License-Identifier: Apache-2.0

// Package httpserve has what the HTTP servers of packages boot and service share. It must not link the database.
//
//   - [Server] applies the timeouts of a connection, and stops gracefully.
//   - [Connections] limits the connections of a node's clients.
//   - [Exchange] limits the size of a request, and the time for which its client may stall.
//   - [Handlers] counts the handlers that a drain or stop waits for.
//   - [Streams] cancels the responses that would never finish.
package httpserve
