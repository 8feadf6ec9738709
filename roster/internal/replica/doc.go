// SPDX-License-Identifier: Apache-2.0

// Package replica is one node's copy of a map that any node may change.
//
// It is an observed-remove map with a version vector (Bieniusa and others, "An optimized conflict-free replicated
// set", 2012). Each change has a unique [Dot], and replaces the values that its writer has seen. A key that is absent,
// although the [Clock] covers its dot, has been removed. So the map needs no tombstones and no wall clock, and a
// replica that returns after any time cannot bring a key back.
//
// Two replicas with equal clocks have equal contents. The package does no I/O.
package replica
