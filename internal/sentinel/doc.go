// SPDX-License-Identifier: Apache-2.0

// Package sentinel names the exported errors of Banyan that have no code, so that errors.Is finds them on other nodes
// and in storage. Unlike a code, a name is not part of an error's term, so Erlang and earlier releases do not see it.
package sentinel
