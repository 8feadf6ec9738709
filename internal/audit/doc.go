// SPDX-License-Identifier: Apache-2.0

// Package audit records operator actions on the node that serves them.
//
// A call is an operator action if its type implements [Request]. The runtime then identifies the caller, calls
// [Trail.Begin] before the handler and [Pending.End] before the reply. The trail logs each action and queues it, and
// package db stores the queue. Recording never fails an action, because some actions repair the database.
package audit
