// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// View queries a cluster through one of its nodes, the queried node. Create one with [Through]; the zero value is not
// usable.
type View struct{ view ops.View }

// Through returns a View that sends its queries to the first of nodes that is reachable, and keeps using that node
// while it responds. Without arguments, it uses the local node. Through does not connect to any node.
func Through(nodes ...banyan.Atom) View { return View{ops.Through(nodes...)} }

// Node describes the status of a node: its Name, its membership State, its numbers of Processes and Goroutines, its
// Memory, the messages in its Queue, its rates In, Out and Turns, its Links and its Alarms, among others. Silent is the
// reason why it did not respond, or empty.
type Node = ops.Node

// Nodes returns the status of every node that should be in the cluster, sorted by name.
func (v View) Nodes(ctx context.Context) ([]Node, error) { return v.view.Nodes(ctx) }

// ProcessQuery selects processes for [View.Processes]. Its fields are optional:
//
//   - Node selects one node.
//   - Filter selects the processes whose name, label or type contains it, or whose status equals it.
//   - System includes Banyan's own processes.
//   - Sort is the order. The default is [ByQueue].
//   - Most is the maximum number of rows. The default is 50, and it is capped at 1,000.
//   - Window makes the nodes measure the rates for that long, up to a minute.
type ProcessQuery = ops.ProcessQuery

// Values of ProcessQuery.Sort. Counts and rates sort highest first.
const (
	ByQueue    = ops.ByQueue    // mailbox length
	ByIn       = ops.ByIn       // messages received per second
	ByRestarts = ops.ByRestarts // restarts by the supervisor
	ByName     = ops.ByName
)

// Processes has the Rows of a query, the number of Matching processes, and the nodes that were Silent.
type Processes = ops.Processes

// Process summarizes one process: its PID, Name, Kind and Status, the length of its Queue, its rates In, Out and Turns,
// and its Restarts, among others.
type Process = ops.Process

// Processes returns the first processes that match q, from one node or from all.
func (v View) Processes(ctx context.Context, q ProcessQuery) (Processes, error) {
	return v.view.Processes(ctx, q)
}

// Detail embeds a [Process], and adds its Names, Links, Timers, Mailbox, recent Crashes, State and Stack, among others.
type Detail = ops.Detail

// Aspect selects details of a process that are expensive to collect, or may be sensitive.
type Aspect = ops.Aspect

// The aspects of [View.Process]. Combine them with |.
const (
	// WithState requests the server's state as text. The request waits in its mailbox like any other message.
	WithState = ops.WithState
	// WithStack captures the stack, which briefly stops the world.
	WithStack = ops.WithStack
)

// Process returns the details of one process, including the given aspects. It returns [banyan.ErrNoProcess] if the
// process has exited.
func (v View) Process(ctx context.Context, pid banyan.PID, aspects Aspect) (Detail, error) {
	return v.view.Process(ctx, pid, aspects)
}
