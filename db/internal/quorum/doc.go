// SPDX-License-Identifier: Apache-2.0

// Package quorum decides which nodes a database is waiting for, and words that for an operator.
//
// A node cannot tell from its own replicas. One that has stopped first still has the old voters of a group, and may
// hear a majority of them, although the others have since given all votes to the node that stopped last. So the
// decision takes the reports of all reachable nodes, and believes the newest configuration of each group.
package quorum
