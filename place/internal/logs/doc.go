// SPDX-License-Identifier: Apache-2.0

// Package logs numbers, reads and trims the log entries of entities. It does not know their types.
//
// A [Book] serves one shard for one [Tenure]: a turn calls Stage before its commit, and Committed after it. A [Feeder]
// runs one consumer over all books of a [Kind] on a node. Both are safe for concurrent use. A [Follower] reads one key.
//
// Invariants:
//
//   - The numbers of a shard's entries rise, also across tenures.
//   - Consumers and retention never pass an entry whose commit has not ended.
//   - The position of a consumer advances only after its function has succeeded.
//   - No entry is deleted before all consumers have had it. One that this build does not declare counts for 7 days.
package logs
