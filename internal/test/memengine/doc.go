// SPDX-License-Identifier: Apache-2.0

// Package memengine is an external.Engine in memory, with injected faults. The simulator runs package db on it in
// virtual time. A [Server] has the data, and each node has a [Client].
//
// Where the contract allows a choice, it does what contrib/postgres does:
//
//   - A snapshot begins with its first read, and holds one of a few connections.
//   - Versions and ids of leases come from one sequence, which has gaps, and goes back with the data in a failover.
//   - Leases expire by the server's clock, and can be renewed until they are revoked.
//   - A request that has been sent may be applied after its caller has given up.
//   - A client learns that an idle connection is broken only when it uses it.
//   - The server sends no notifications.
//
// It runs no SQL, a commit never waits for a lock or a standby, and a former primary is always fenced.
package memengine
