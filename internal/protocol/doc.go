// SPDX-License-Identifier: Apache-2.0

// Package protocol has the version of docs/internals/protocol.md, and remembers the peers that a node has refused for
// theirs.
//
// The runtime refuses a peer when its hello arrives. Package dist then refuses that incarnation in the handshake, and
// package cluster and the banyan command report it.
package protocol
