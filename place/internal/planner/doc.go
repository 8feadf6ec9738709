// SPDX-License-Identifier: Apache-2.0

// Package planner decides which process belongs on which node.
//
//	places := planner.Plan(members, processes)          // the node of each process
//	rows := planner.Explain(members, processes, "name") // why there, and not elsewhere
//
// It is pure: the same members and processes give the same plan, in whatever order they come, so every node that has
// heard the same comes to the same. Nothing is changed or kept of what it is given.
//
// What a process asks for is hard (no other node will do) or soft. Soft wishes count in the order of Process's fields:
// a later one decides only where the earlier ones leave a choice. What runs stays where it is, unless that node drains,
// is gone, or has become unfit: a node that joins moves nothing.
//
// # Trees
//
// A [Tree] makes the decisions for the children of a tree, or the shards of a kind. It has no goroutine, clock or
// network, and is not safe for concurrent use. Its inputs are a [Spec], the stored rows, a [View] of the cluster and
// the nodes' reports. [Tree.Next], Report, Balance, Reshard, Stop, Restart and Move return changes. The caller stores
// them, calls [Tree.Stored], and calls Next until it returns none. It sends each [Order] to all nodes.
//
// Invariants:
//
//   - Orders follow only from stored rows, so a new Tree can continue from the rows alone.
//   - A child runs at most where its row says. The row gets another node only when the previous one has stopped the
//     child or lost its token.
//   - The token of a child rises with each placement.
package planner
