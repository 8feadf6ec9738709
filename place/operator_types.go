// SPDX-License-Identifier: Apache-2.0

package place

import "github.com/banyan-go/banyan/internal/ops"

// These types are shared with the banyan command and the observer. The comments of their fields are at their targets.

// Placement describes where a placed process runs, as last known to one node: its Name, such as "ingest/reader/7", the
// Node that holds it or "", the fencing Token, and the nodes that could start it Next. See [Placer.List].
type Placement = ops.Placement

// Explanation describes where a process runs and why: its Name, Node and fencing Token, its State for display, and the
// candidate Nodes, the best first. It is returned by [Remote.Explain].
type Explanation = ops.Explanation

// Candidate describes how suitable a Node is for a process: whether the process is Here, whether it Fits, and Why.
type Candidate = ops.Candidate

// DeadLetter is a post, job or reminder that has failed permanently and is no longer retried; see [MaxAttempts]. It
// is kept until its ID is passed to [Remote.RetryDeadLetter] or [Remote.DiscardDeadLetter]. A post or reminder that
// became a dead letter has not taken effect.
//
// From and To are the sender and the receiver, such as "wallet:ann". A job has no To, and for a reminder both are its
// entity. Name is the message or job type, and JSON the first 4 KiB of its contents. Attempts, Error and the time
// Failed describe the failure.
//
// A log entry that blocks its key in a consumer is also reported as a dead letter, with its cursor in JSON; see
// [KeyLog.Consume].
type DeadLetter = ops.DeadLetter

// StoredEntity is the committed data of an entity, as returned by [Remote.State]: the state as JSON, its Version for
// [Remote.Set], when it last Changed, and its Reminders. Problem is set if JSON is not the whole state.
type StoredEntity = ops.StoredEntity

// Scheduled describes a pending reminder: its Name, its Message with the contents as JSON, and when it is Due.
type Scheduled = ops.Scheduled
