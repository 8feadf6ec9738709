// SPDX-License-Identifier: Apache-2.0

// Package engine implements external.Engine on PostgreSQL and CockroachDB. dialect.go has their differences.
//
// Every request is one message of the simple query protocol. The server reads it whole before it runs any of it, and
// commits without waiting for the client again. So a client that stalls cannot hold a lock, and nothing depends on the
// state of a connection, which PgBouncer's transaction mode requires. Text and bytes are sent in hexadecimal, so no
// value is ever parsed as SQL.
package engine
