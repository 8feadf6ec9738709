// SPDX-License-Identifier: Apache-2.0

// Package logs numbers, reads and trims the log entries of entities. It does not know their types.
//
// A [Book] serves one shard for one [Tenure]: a turn calls Stage before its commit, and Committed after it. A [Feeder]
// runs one consumer over all books of a [Kind] on a node. Both are safe for concurrent use. A [Follower] reads one key,
// through the [Tail] that it shares with others.
//
// Invariants:
//
//   - The numbers of a shard's entries rise, also across tenures.
//   - Consumers and retention never pass an entry whose commit has not ended.
//   - A consumer passes an entry only after its function has succeeded, or a hold for its key is durable.
//   - Only a turn deletes an entry before all consumers have had it. One that this build does not declare counts for
//     7 days.
package logs
