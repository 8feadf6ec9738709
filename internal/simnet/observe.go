// SPDX-License-Identifier: Apache-2.0

package simnet

import "net"

// Observer receives a write to a stream or a packet socket before it is sent, even if it then fails or is lost.
// It runs on the writer's goroutine, and must not modify or retain data.
type Observer func(from, to net.Addr, data []byte)

// Observe sets the observer of the whole network that h belongs to. It is not a method, because banyantest exposes
// the methods of Host to users.
func Observe(h *Host, o Observer) { h.n.observer.Store(&o) }

func (n *Network) observe(from, to net.Addr, data []byte) {
	if o := n.observer.Load(); o != nil {
		(*o)(from, to, data)
	}
}
