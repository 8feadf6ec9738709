// SPDX-License-Identifier: Apache-2.0

// Package job assigns pieces of work to workers. It is the demo's coordinator as a pure state machine: the methods of
// Core take events, and Next returns the actions. It does not depend on a clock, the network or the indexed text.
//
// # States of a piece
//
//	pending --Next--> given --Count--> counted
//	   ^                |
//	   +----------------+ its worker or node is lost
//
// A piece is counted when its row has been committed to the database, which happens outside this package. It stays
// counted after any failure, and has one row even if it is processed twice. A Core therefore needs no durable state: a
// new one is initialized with the pieces that are already counted.
//
// # Placement
//
// Shards run on members. Any member can rebuild any shard from the database. Place distributes the shards evenly, and
// moves as few as possible.
//
// # Concurrency
//
// A Core is not safe for concurrent use.
package job
