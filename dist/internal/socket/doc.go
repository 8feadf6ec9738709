// SPDX-License-Identifier: Apache-2.0

// Package socket has the TCP operations that package net lacks: a write that never blocks, a read that spins briefly
// before it sleeps, and a limit on unsent data. Where the platform does not support one, its constructor returns nil or
// it does nothing.
package socket
