// SPDX-License-Identifier: Apache-2.0

// Package store keeps the states and reminders of placed processes.
//
// It has two layers. [Rows] is the storage interface: one fenced shard of ordered rows, with Get, Scan and an atomic
// Commit. [Shard] and [Entry] keep a [Record] per key on top of it.
//
// # Layout
//
// All rows of a shard lie in one slot of the table banyan_place_shards, so one single-group transaction commits any
// of them together. A [Key] begins with its family:
//
//	fence                    the token of the shard's holder; every commit checks it
//	state   Name=key         the record: state, reminders, time of the last change, time of the due row
//	due     At, Name=key     when the entity must be woken, for a reminder or to expire
//	expiry                   the ExpireAfter for which all records have a due row
//	map/ID  Name=key, Sub    an element of a place.Map: see elements.go
//	garbage Name=key, Sub    the family of a place.Map whose rows are to be deleted
//	index/ID Name, Sub=key   a key that an index lists under a value: see index.go
//	indexes                  the indexes that are complete in the shard
//	receipt At, Name, Sub    the outcome of a call: see receipts.go
//	ttl     At, Name, Sub    when a receipt expires: see receipts_expiry.go and trails.go
//	outbox                   posts and jobs, with the families posted and dead: see Queued
//	inbox                    the posts that took effect: see inbox.go
//	journal, split           what has changed while the shard is split, and where it went: see Split
//
// A singleton or a child of a tree is a shard with one key. The table banyan_place_schemas has the history of each
// stored type.
//
// # Stores with two methods
//
// A [Simple] store has one row per name and a token in each row. Its wake-up times are hints in a separate table.
//
// # Migration
//
// A database below version 2 has its states in the table banyan_place. [Space.Migrate] copies those of a kind before
// a node serves it, and a single process copies its own when it is first loaded: see migrate.go.
package store
