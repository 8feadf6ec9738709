// SPDX-License-Identifier: Apache-2.0

package banyan

import "github.com/banyan-go/banyan/internal/transport"

// Flow control keeps a cast or plain message from another Banyan node from being dropped at a full mailbox.
//
//  1. The receiving node queues the message beyond the limit, and sends a capacityNotice for its address.
//  2. The sending node refuses messages to that address, as a local mailbox would, until the notice is lifted.
//  3. A window bounds what was sent before the notice arrived. The sending node counts bytes, and sends a flowMark
//     now and then. The flowAck follows the notices that earlier messages have caused.
//
// The reader acknowledges what it has queued, not what was handled, so a slow process never closes the window.
// remote_outflow.go is the sending side, and remote_inflow.go the receiving side.

// repeatedCast is a cast of Banyan's own whose sender bounds its traffic and makes up for a loss. It is outside flow
// control at both ends, so that users' messages cannot hold it up: it needs neither window nor allowance, and ignores
// notices. If it does not fit into its mailbox, it is dropped, and causes no notice.
type repeatedCast interface{ RepeatedIfLost() }

// address is how a sender names a process on another node. At most one field is set. The zero address is the node.
type address struct {
	PID   PID       `etf:",omitempty"`
	Name  Atom      `etf:",omitempty"`
	Alias Reference `etf:",omitempty"`
}

func addressOf(s *transport.Signal) address {
	switch s.Op {
	case transport.OpSendName:
		return address{Name: s.Name}
	case transport.OpSendAlias:
		return address{Alias: s.Ref}
	}
	return address{PID: s.To}
}

// remoteAddress returns the address of a process on another node.
func (h *handle) remoteAddress() address {
	if h.name != nil {
		return address{Name: *h.name}
	}
	return address{PID: h.pid}
}

// String returns the field that is set.
func (a address) String() string {
	switch {
	case a.Name != "":
		return string(a.Name)
	case !a.Alias.IsZero():
		return a.Alias.String()
	}
	return a.PID.String()
}

// isOf is a == addressOf(s), without the copy.
func (a *address) isOf(s *transport.Signal) bool {
	switch s.Op {
	case transport.OpSendName:
		return a.Name == s.Name
	case transport.OpSendAlias:
		return a.Alias == s.Ref
	}
	return a.PID == s.To
}

// process returns the process of n that has the address now, or nil.
func (a *address) process(n *Node) *Self {
	switch {
	case a.Name != "":
		return n.names.get(a.Name)
	case !a.Alias.IsZero():
		return n.aliases.get(a.Alias)
	}
	return n.procs.get(a.PID)
}

// capacityNotice reports that an address is out of capacity, or has some again. Fields may be added.
type capacityNotice struct {
	At   address
	Full bool
	Busy bool // valid if Full: the cause is the node's budget, not the limits of the mailbox
}

// flowMark asks for a flowAck. Sent is the sending node's count of bytes, which the peer only echoes.
type flowMark struct{ Sent int64 }

// flowAck answers a flowMark.
type flowAck struct{ Sent int64 }

// Cast is not called: handleFlow handles the message.
func (capacityNotice) Cast(*kernel, *Self) error { return nil }

// Cast is not called: handleFlow handles the message.
func (flowMark) Cast(*kernel, *Self) error { return nil }

// Cast is not called: handleFlow handles the message.
func (flowAck) Cast(*kernel, *Self) error { return nil }

// handleFlow handles a message of flow control on the connection's reader. It reports false for any other message. t
// may be nil.
func (l *remoteNode) handleFlow(b *transport.Body, t *readerTurns) bool {
	switch m := b.Value.(type) {
	case *capacityNotice:
		l.outflow.record(m)
	case *flowMark:
		if t != nil {
			t.HandOver() // the notices that these messages cause must precede the ack
		}
		l.sendFlow(kernelSignal(l, &flowAck{m.Sent}))
	case *flowAck:
		l.outflow.acknowledge(m.Sent)
		l.markIfDue()
	default:
		return false
	}
	return true
}

// sendFlow sends a message of flow control. A connection keeps only the order of each sender, so all of them have one
// sender, which is neither a process nor the outsider.
func (l *remoteNode) sendFlow(s *transport.Signal) {
	s.From = PID{Node: l.n.name, Serial: 1, Creation: l.n.creation}
	l.control(s)
}
