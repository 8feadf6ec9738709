// SPDX-License-Identifier: Apache-2.0

// Package logqueue keeps a slow log handler from stalling a node.
//
// A handler is the user's code, and even the default one blocks on a full pipe. Banyan logs from goroutines that all
// requests depend on, such as the one that renews the lease. So its records go through a bounded [Queue], whose own
// goroutine calls the handler. Banyan's packages log with [Of], and not with Node.Logger, which is for users.
package logqueue
