// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"slices"
	"time"
)

// A probe for cycles follows calls forwards, and ends at a deferred reply. A wait for the start of an entity is one, so
// package place follows the waits backwards instead: from a process to those that cannot continue before it does.

const (
	maxWaiters     = 256
	waitersTimeout = time.Second // of one query to another node
)

// awaitedGate is a gate that knows which processes wait for its server's constructor. Any goroutine may ask.
type awaitedGate interface{ StartAwaitedBy() []PID }

// waitersQuery asks for the processes that wait directly for a process of this node.
type waitersQuery struct{ Of PID }

func (m waitersQuery) Call(k *kernel, _ *Self) ([]PID, error) { return k.n.directWaiters(m.Of), nil }

func (n *Node) directWaiters(pid PID) (waiters []PID) {
	p := n.procs.get(pid)
	if p == nil {
		return nil
	}
	if g, ok := p.gate().(awaitedGate); ok {
		waiters = g.StartAwaitedBy()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting == nil { // only a server that waits keeps its current call
		return waiters
	}
	if caller := p.Caller(); !caller.IsZero() {
		waiters = append(waiters, caller)
	}
	return waiters
}

// allWaiters returns pids and the processes that wait for them, directly or not, as far as their nodes answer.
func (n *Node) allWaiters(ctx context.Context, pids []PID) []PID {
	found := slices.Clone(pids)
	for i := 0; i < len(found); i++ {
		var waiters []PID
		if node := found[i].Node; node == n.Name() {
			waiters = n.directWaiters(found[i])
		} else if l := n.remotes.get(node); l != nil && l.banyan.Load() {
			// After an error, the caller's next search asks again.
			waiters, _ = Call(ctx, At[*kernel](kernelName, node), waitersQuery{found[i]}, Timeout(waitersTimeout))
		}
		for _, pid := range waiters {
			if len(found) < maxWaiters && !slices.Contains(found, pid) {
				found = append(found, pid)
			}
		}
	}
	return found
}
