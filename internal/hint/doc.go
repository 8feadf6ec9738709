// SPDX-License-Identifier: Apache-2.0

// Package hint reads and writes the list of hints that accompanies a message between Banyan nodes.
//
// An Erlang term does not say everything about a Go value: a string and a []byte are both a binary, and a nil slice
// and an empty one are both []. A message is encoded as for an Erlang node, and hints add what is missing, each for
// the term at one offset. Code that reads the message as a generic term, or skips an unknown field, ignores them.
// A message that needs none is sent unchanged.
//
// Package etf decides which hints a value needs, and package dist sends them. docs/internals/protocol.md has the
// format.
package hint
