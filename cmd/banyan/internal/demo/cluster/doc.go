// SPDX-License-Identifier: Apache-2.0

// Package cluster runs the demo's job as processes on Banyan nodes, using package service. Every node runs the same
// supervision tree:
//
//	demo            starts its children in order; if one exits, those after it are restarted too
//	  host          runs this node's shards, and notifies them of counted pieces
//	  shards        one shard for each part of the index that is placed here
//	  readers       read files
//	  workers       count the words of a piece, using the readers of their node
//	  reporter      periodically reports the node's status for display
//
// One node also runs the coordinator, a singleton of package place.
//
// Nodes discover each other through addresses that they write to a shared directory. A node that starts while the job
// runs gets work like any other. The nodes that start together create the database, and later ones join it.
//
// # Tables
//
//	job       one row: the latest coordinator's term, the plan, and whether the index has been written
//	plan      the files and their split into pieces, in parts
//	pieces    one row per counted piece: its worker, and the outcome for each file
//	segments  the words of each piece, by shard
//	counts    each node's totals: pieces, bytes, words
//
// These tables hold all durable state. The rows of one piece share a lane, and thus a database group: see tables.
//
// # Processing a piece
//
// The coordinator casts work to the least loaded worker. The worker commits the piece in one transaction: its row, its
// segments and the node's new totals. If the row already exists, it writes nothing. It then notifies the coordinator,
// which notifies the hosts, which notify their shards. Shards read their segments from the table, so a shard can be
// rebuilt on any node. When all pieces are counted, a collector process merges the shards into the index file.
//
// # Failures
//
// When a worker or node is lost, its pieces are reassigned. If a piece was committed but the notification was lost, the
// next worker finds its row. The lost node's shards move to other nodes. The coordinator fails over: it reads the
// counted pieces, takes the next term, and continues. Without a quorum, the remaining nodes wait. If all nodes stop,
// the job resumes when they return, because the tables are on disk. In a two-node cluster only one node votes, and
// nothing commits while that node is down.
//
// A draining node hands over the coordinator, and gets no more work.
//
// # Concurrency
//
// Run may be called once per OS process. All state is in Banyan processes and in the database.
package cluster
