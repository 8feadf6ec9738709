// SPDX-License-Identifier: Apache-2.0

// Package gather decides whether a node agrees that one node leads all groups and holds the shards of saved entities.
// Writes then share their rounds, frames and syncs. The cluster is gathered only while all of its nodes agree.
//
// The decision is pure. Package place takes the samples, and package db publishes the result. See
// docs/adr/086-gathering.md.
package gather
