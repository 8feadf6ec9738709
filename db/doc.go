// SPDX-License-Identifier: Apache-2.0

// Package db is an embedded, replicated database with typed tables and strictly serializable transactions. A commit is
// durable before it is acknowledged. The package takes the place of Erlang's Mnesia.
//
// All methods are safe for concurrent use, except that a [Tx] may be used only by the function that received it. In a
// handler they block the worker like any other blocking call; see banyan.Self.Go.
//
// # Open a database
//
//	d, err := db.Open("/var/lib/shop")
//	accounts, err := db.NewTable[string, int64](ctx, d, "accounts")
//
// [Open] runs a single node and needs no configuration. [Start] runs one node of several. Both have the same API and
// use the same replicated logs, group commit and state machine.
//
// # Choose keys and values
//
// A key is a string, a number, a bool, an array of bytes, or a struct of these. Rows are ordered by key, field by
// field. A value reads back equal, or is refused: its type by NewTable, and the value by Put. Values follow the rules of
// the states of entities in docs/state.md, so an older build keeps the fields that it does not know, and NewTable
// refuses a change of the type that would lose data. See [DropFields] and [Convert]. In a key, -0 is 0, and all NaNs
// are equal.
//
// # Write in a transaction
//
//	err = d.Update(ctx, func(tx *db.Tx) error {
//		a, err := accounts.Get(tx, "alice")
//		if err != nil {
//			return err
//		}
//		if a < 5 {
//			return errInsufficientFunds
//		}
//		return errors.Join(accounts.Put(tx, "alice", a-5), db.Add(tx, accounts, "bob", 5))
//	})
//
// Transactions are optimistic, so they cannot deadlock. The function passed to [DB.Update] sees its own writes. When it
// returns nil, the writes commit unless a row or range that it read has changed, in which case it runs again. It must
// therefore have no side effects; put those in [Tx.OnCommit]. Its posts and jobs commit with it. [Add]
// increments a counter without reading it, so concurrent increments do not conflict.
//
// # Read
//
// [DB.View] runs a read-only transaction on the latest committed state. [Table.All] and [Table.Backward] scan a
// [Range]. [Table.Dirty] reads the local replica without a transaction, and may return stale data. For RAM and DiskRAM
// tables it reads from memory. [Table.Follow] reports the rows that change, and [Table.Subscribe] notifies a process
// that some have.
//
// [Index] and [Unique] find rows by other values than their keys, in the same transactions.
//
// A row that is in memory is decoded once, and each read returns a copy. A value type that contains an interface, a
// Clone method or a custom decoder is decoded for each read.
//
// Every node can read and write every table. A node with a replica reads locally, after asking a quorum how recent
// the replica must be. Other nodes read through the leader.
//
// # Handle commit errors
//
//	nil           committed and durable
//	ErrConflict   not committed: conflicts continued until ctx was done; retry later, or read fewer rows
//	ErrNoQuorum   not committed: no quorum was available; retry
//	ErrUnknown    may have committed: see UnknownError and DB.Outcome
//	ErrDead       the disk failed; the database resumes automatically when it works again: see DB.Done
//	other errors  not committed: the function's own error, or invalid use of a table
//
// # Choose storage and partitioning
//
// [Stored] selects where a table is kept, and [Replicas] on how many nodes. A RAM table loses its rows if a majority of
// its replicas stop at the same time, or when the process of a single node exits; see [DB.OnLost]. Transactions treat
// all kinds of storage alike.
//
// A table is in one slot of one Raft group unless it is [Partitioned]. A transaction within a group takes one round,
// and one across groups uses two-phase commit. The function of such an Update or View may see rows from different
// points in time. It never commits on such a read, and its error is returned only if the read was consistent, but it
// must not loop or panic because of one. If the coordinator dies, other nodes resolve the transaction when they
// encounter it, within a second. If it dies while it takes the snapshot of a backup on a slow network, that can take
// several round trips longer.
//
// # Run several nodes
//
//	d, err := db.Start(ctx, node, db.Options{
//		Dir:    "/var/lib/shop",
//		Expect: []banyan.Atom{"a@host1", "b@host2", "c@host3"},
//	})
//
// The nodes must be connected; package cluster does that. The nodes in Expect create the database when all are present
// and none has one. Any other node joins when it starts. A directory written by Open can also seed a cluster. Databases
// are never merged: a node with the directory of another database is rejected.
//
// There is one Raft group for system tables, and eight for other rows, which split as nodes join. With three nodes,
// each group has three voters and tolerates one failure. With five, the system group has five voters, and the others
// have [Options.Copies]; see docs/operations.md. Two nodes run as one voter and one learner, because two voters would lose
// their quorum when either stopped. If that voter is lost permanently, so are the writes that the learner had not
// received, and an operator must run [DB.Recover].
//
// Leaders add, move and replace replicas one at a time, at a limited rate. Leadership moves to the node that uses a
// group most, which saves it a round trip; other leaders are spread over the nodes.
//
// Without a quorum, operations fail with [ErrNoQuorum] within two seconds, and resume automatically when it returns.
// After a leader dies, an election takes a fraction of a second if its connection closes, and one or two seconds if it
// only goes silent.
//
// # Remove and update nodes
//
// A node can be stopped and started at any time, and all nodes may return under different names. [DB.Leave] removes a
// running node, and [DB.Remove] a lost one. A node that drains, as under boot.Main, hands over its votes.
// Update nodes one at a time; see docs/internals/formats.md.
//
// # Back up and restore
//
// [DB.Backup] writes a consistent snapshot of all tables while writes continue. [DB.Restore] loads it into a database
// with any number of nodes. The command "banyan db" offers these operations too.
//
// # Test with several nodes
//
// In a testing/synctest bubble, leases, elections and timeouts run in virtual time:
//
//	synctest.Test(t, func(t *testing.T) {
//		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim"))
//		c.Connect()
//		...                         // db.Start on all three concurrently, with Options.Expect and no Dir
//		time.Sleep(5 * time.Second) // every node has its replicas
//		c.Kill("c@sim")             // two seconds later its names are free, and DB.OnDown has reported it
//	})
//
// Kill stops the node but leaves its DB open. Close the DB before you restart the node, and at the end of the test.
package db
