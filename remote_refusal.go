// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/protocol"
)

// refuse closes the connection to a peer whose hello has a version that is too old. The transport drops what the peer
// has sent behind it.
func (l *remoteNode) refuse(version int) {
	refusal := &protocol.TooOldError{Node: string(l.name), Creation: l.Creation(), Version: version}
	protocol.RefusalsOf(l.n).Add(refusal)
	logqueue.Of(l.n).Error("refused a peer whose Banyan build is too old", "peer", string(l.name), "protocol", version,
		"need", protocol.Oldest, "remedy", "stop all nodes, and start the new build; update the banyan command too")
	l.Peer.Disconnect(refusal)
}

// refusalOf returns an ErrNoConnection with its cause if the last connection to a peer was refused, and otherwise nil.
func (n *Node) refusalOf(peer Atom) error {
	if refusal := protocol.RefusalsOf(n).Get(string(peer)); refusal != nil {
		return fmt.Errorf("%w: %w", ErrNoConnection, refusal)
	}
	return nil
}

// lossOf returns the error for a connection that has closed. Unless the peer was refused, it is ErrNoConnection itself.
func (n *Node) lossOf(peer Atom) error {
	if err := n.refusalOf(peer); err != nil {
		return err
	}
	return ErrNoConnection
}

// Greet is Node.Connect for the node of ctx, and also waits for the peer's hello, so that it fails if the peer is
// refused. With an Erlang node it takes one more round trip.
func (internals) Greet(ctx context.Context, peer Atom) error {
	n := nodeOf(ctx)
	from := caller{node: n}
	l, err := n.link(ctx, from, peer, 0)
	if err != nil {
		return err
	}
	return l.awaitGreeting(ctx, from, 0, hintTime)
}
