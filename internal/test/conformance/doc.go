// SPDX-License-Identifier: Apache-2.0

// Package conformance is the suite that every storage backend of a service must pass: the embedded database and package
// memengine, whose tests are here, and the servers of contrib/postgres. It runs real nodes in the test's process, in
// real time.
package conformance
