// SPDX-License-Identifier: Apache-2.0

// Package queue orders the posts and jobs of a shard, and bounds those in memory.
//
// An [Outbox] serves one shard for one tenure, and is safe for concurrent use. It hands items that are due to its
// [Host], which makes the attempts. Its methods by caller:
//
//	tenure    Load, Serve, Notify; Finish before a move; Stop
//	turn      Admits; Stage before the commit, and Committed after it
//	attempt   Begin, Work, ReadBody, IsCurrent, Update, Note, Track, Untrack; in the end Remove or Replace
//	operator  Posts, Jobs, Retrying, Runs, Ranges
//
// Each item that is ready has a row and a parcel in memory:
//
//	staged ──commit──▶ ready ──delivered or run──▶ finished ──row deleted──▶ gone
//	   └──commit failed──▶ in doubt ──▶ ready, or gone
//
// Invariants:
//
//   - Nothing is sent before the rows of earlier holders have been loaded.
//   - The posts of one sender to one receiver form a route, and only the first of a route is under way.
//   - A post stays in memory until its row is known to be gone, so no number below the first is ever sent again.
package queue
