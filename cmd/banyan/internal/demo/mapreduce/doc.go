// SPDX-License-Identifier: Apache-2.0

// Package mapreduce is the Banyan program that "banyan demo" runs on each node. It builds a word index with MapReduce.
//
// A coordinator splits the files into pieces, and calls a worker for each. The worker counts the words and commits them
// to replicated tables. When all pieces are committed, workers reduce each shard of the words, and the coordinator
// writes the index.
//
// # What Banyan does
//
// The program does not track nodes, elect a leader or reassign work:
//
//	node.go         discovery, membership and alarms (service); restarts of crashed processes (supervisor)
//	coordinator.go  one coordinator that fails over (place); load balancing and retries (route); concurrency (task)
//	worker.go       isolated processes, calls between nodes and deferred replies (banyan); process groups (pg)
//	tables.go       replicated tables and transactions (db)
//	status.go       a table in memory (ets), and a function that Go and Erlang nodes can call (rpc)
//
// # Failures
//
// If a worker or its node dies, the router sends its calls to another worker. A piece may therefore be processed
// twice, but a transaction counts it once. If the coordinator's node dies, a new coordinator starts on another, and
// continues with the pieces that the tables lack. A node that joins gets work as soon as its workers are in the group.
//
// Without a majority of the database's nodes, the job waits. Of two nodes only one votes, so the job needs that one.
package mapreduce
