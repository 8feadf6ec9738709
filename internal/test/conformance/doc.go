// SPDX-License-Identifier: Apache-2.0

// Package conformance is the suite that every storage backend of a service must pass: the embedded database, whose test
// is here, and the servers of contrib/postgres. It runs real nodes in the test's process, in real time.
package conformance
