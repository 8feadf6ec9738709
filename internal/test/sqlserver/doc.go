// SPDX-License-Identifier: Apache-2.0

// Package sqlserver runs PostgreSQL, PgBouncer and CockroachDB on loopback, for tests and soaks. It needs Linux.
package sqlserver
