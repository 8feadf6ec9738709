// SPDX-License-Identifier: Apache-2.0

// Package transport is the contract between the runtime and package dist.
//
// The runtime owns the semantics: who is linked, monitored and waiting. A [Transport] owns connections and bytes. The
// runtime sends a [Signal] through a [Peer], and the transport delivers one through the node's [Port].
package transport
