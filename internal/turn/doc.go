// SPDX-License-Identifier: Apache-2.0

// Package turn is the seam between the runtime and package place. A turn is the handling of one message. The runtime
// reports each step in the life of a server to its [Gate], and routes the server's replies and casts through it.
//
// The package cannot import the runtime, so *banyan.Self appears as the type parameter P.
package turn
