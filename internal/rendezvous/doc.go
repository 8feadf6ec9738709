// SPDX-License-Identifier: Apache-2.0

// Package rendezvous has the functions of weighted rendezvous hashing: a key belongs to the target with the highest
// score. Nodes of different versions must agree on the results, so they must never change.
package rendezvous
