// SPDX-License-Identifier: Apache-2.0

package banyan

import "context"

// A connection keeps the order of each sender's messages, and lets those of other senders pass one that is slow to
// decode. So a goroutine that sends for a process must do so under the PID of that process.

type senderPIDKey struct{}

func onBehalfOf(ctx context.Context, pid PID) context.Context {
	return context.WithValue(ctx, senderPIDKey{}, pid)
}

// OnBehalfOf returns a context with which any goroutine casts to other nodes as a process would.
func (internals) OnBehalfOf(ctx context.Context, pid PID) context.Context {
	return onBehalfOf(ctx, pid)
}

// senderPID returns the sender of a message from a goroutine that is not a process.
func (n *Node) senderPID(ctx context.Context) PID {
	if pid, ok := ctx.Value(senderPIDKey{}).(PID); ok {
		return pid
	}
	return n.outsider()
}
