// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"maps"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/cluster"
)

// mutable is the network of the gossip. While it is muted, nothing gets from one node to another.
type mutable struct {
	cluster.Network
	muted *atomic.Bool
}

func (n mutable) Dial(ctx context.Context, address string) (net.Conn, error) {
	if n.muted.Load() {
		return nil, errors.New("muted")
	}
	return n.Network.Dial(ctx, address)
}

func (n mutable) ListenPacket(address string) (net.PacketConn, error) {
	conn, err := n.Network.ListenPacket(address)
	return mutablePackets{conn, n.muted}, err
}

type mutablePackets struct {
	net.PacketConn
	muted *atomic.Bool
}

func (c mutablePackets) WriteTo(packet []byte, to net.Addr) (int, error) {
	if c.muted.Load() {
		return len(packet), nil
	}
	return c.PacketConn.WriteTo(packet, to)
}

func TestFalseVerdictOfTheGossipMovesNoKey(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		var muted atomic.Bool
		w.configure = func(c *cluster.Config) { c.Network = mutable{c.Network, &muted} }
		for _, name := range three {
			w.join(name)
		}
		pass(3 * time.Second)
		w.fill(12)
		before := w.placement(12)
		muted.Store(true)
		pass(20 * time.Second)
		w.expectWarning("member is unreachable")
		if after := w.placement(12); !maps.Equal(before, after) || w.hasWarning("roster") {
			t.Errorf("the keys have moved from %v to %v, and the log has %q", before, after, w.warnings())
		}
		muted.Store(false)
		pass(10 * time.Second)
		w.placement(12)
		w.expectNoOverlap()
	})
}
