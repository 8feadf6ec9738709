// SPDX-License-Identifier: Apache-2.0

// Package ets provides typed in-memory tables that the processes of a node share, like Erlang's ets.
//
//	prices, err := ets.NewOrderedSet[string, Price](self, "prices") // belongs to this process
//	err = prices.Insert("tea", Price{250})
//	p, ok := prices.Lookup("tea")
//	for sku, p := range prices.Range(ets.Between("t", "u")) { ... }
//
//	r, err := ets.ReadOrderedSet[string, Price](other, "prices")    // another process reads it
//
// There are four kinds: [Set] and [OrderedSet] with one row per key, [Bag] and [DuplicateBag] with several values per
// key. A table belongs to a node or a process. It is deleted when its process exits, unless it has an [Heir]. [Access]
// is checked when a process obtains a handle; the handle can then be passed to any process or goroutine.
//
// # Concurrency
//
// All functions are safe for concurrent use. A table consists of blocks of a few hundred rows, each with its own lock.
// A read or write locks one block; DeleteAll and Drop wait for all blocks. Functions passed to Compute, Update,
// DeleteWhere and DeleteValues run with a block locked, so they must be short and must not use the table. Loop bodies
// and functions passed to Select and Count run without locks.
//
// # Guarantees
//
//   - An operation on one key (Insert, InsertNew, Take, Compute, Add) is atomic, and visible to all later operations.
//   - Rows are copied in and out like messages, unless they are immutable. Types that declare themselves immutable are
//     shared; Checked detects writes to them.
//   - Iterators such as All and Range yield each row that exists throughout the loop exactly once, in order if the
//     table is ordered. Each row has a value from some moment during the loop.
//   - A Snapshot is a consistent view of the whole table, with every write that had returned. It blocks a writer for no
//     longer than it takes to read one block.
//   - When its owner exits, a table passes to its heir with a Transfer message, or is deleted and its name is free
//     immediately.
//   - Cap is exact. Expired rows are never returned.
//   - A deadline from InsertFor or Expire holds through Update, Compute, Add, Save and Load. A key of a bag keeps its
//     deadline when values are added or removed.
//   - A row comes back from a file equal, or Save refuses it. Load checks the whole file first, and changes nothing if
//     that is damaged or does not fit the table's types.
//   - Memory follows the number of rows, in whatever order they are deleted.
//
// # Not guaranteed
//
// There are no atomic changes to several keys; use package db, or a server that owns the table. A handle stays usable
// for a few microseconds after its owner exits. A Set is unordered. Evict does not always remove the least used row.
//
// # Costs
//
// A lookup or insert of a flat row does not allocate. Values that are not flat are copied each way, and the garbage
// collector scans only rows with pointers. A snapshot copies no rows: the next write to a block copies that block.
// Reads from another node are calls; see [Remote]. The directory bench compares these tables with Erlang's.
package ets
