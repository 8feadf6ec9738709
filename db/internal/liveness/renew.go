// SPDX-License-Identifier: Apache-2.0

package liveness

import "github.com/banyan-go/banyan/db/internal/lease"

// On an overloaded node, a goroutine that is woken may wait for a CPU for a third of a lease. So a renewal is passed
// between as few goroutines as possible, and whichever of them runs first sends the next heartbeat.

// TryReceive is Receive for a caller that must not block. It takes only heartbeats and their acknowledgements, which
// are never stored. If it returns false, it has done nothing, and the message is to be passed to Receive.
func (k *Keeper) TryReceive(from uint64, data []byte) bool {
	m, err := lease.Decode(from, k.cfg.Node, data)
	if err != nil || m.Kind != lease.KindHeartbeat && m.Kind != lease.KindAck {
		return false
	}
	return k.tryRenew(&m)
}

// tryRenew handles the received message, if it is not nil, and sends a heartbeat if one is due. It returns false if mu
// is held or something is to be stored, because it would then risk a wait for the disk.
func (k *Keeper) tryRenew(received *lease.Message) bool {
	if !k.mu.TryLock() {
		return false
	}
	if k.core.Dirty() || k.ctx.Err() != nil {
		k.mu.Unlock()
		return false
	}
	now := k.cfg.Clock()
	if received != nil {
		k.core.Receive(now, *received)
	}
	k.core.Renew(now)
	work := k.core.Work() // it has only messages
	k.publish()
	k.mu.Unlock()

	// A system call with mu held would turn away the messages of other nodes, which arrive at the same time.
	k.send(work.Send)
	return true
}
