// SPDX-License-Identifier: Apache-2.0

// Package engine implements external.Engine on PostgreSQL and CockroachDB. dialect.go has their differences.
//
// Every request is one round trip, including its COMMIT. Keys and values are bind parameters, and names have their
// schema. Only a direct connection prepares statements, so PgBouncer's transaction mode works. ADR 037 has the design.
package engine
