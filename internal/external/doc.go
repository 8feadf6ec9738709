// SPDX-License-Identifier: Apache-2.0

// Package external is the seam between package db and a database server that stores its rows, in place of the embedded
// Raft groups. contrib/postgres implements it. ADR 037 has the design.
//
// An [Engine] has ordered rows with versions, an atomic compare-and-write, snapshots, and leases on the server's clock.
// Package db builds tables, transactions, names and backups on it, so package place runs unchanged.
package external
