// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"sync"
	"time"
)

// Full addresses are polled, with exponential backoff. That costs a mailbox nothing, and also finds that a process has
// exited, that a name has moved, or that other mailboxes have freed the node's budget.
const (
	minCapacityPoll = time.Millisecond
	maxCapacityPoll = 50 * time.Millisecond
)

// inflow is the receiving side of a connection's flow control: see remote_flow.go.
type inflow struct {
	// mu is held while a notice is sent, so that notices leave in order. It precedes the mu of a process or remoteNode.
	mu     sync.Mutex
	full   map[address]struct{} // what the peer takes for full
	poll   *time.Timer          // pending while full is not empty
	delay  time.Duration        // of poll
	closed bool
}

// pushBack notifies the peer that its message to q, at that address, did not fit. why is ErrMailboxFull or ErrNodeBusy.
func (l *remoteNode) pushBack(q *Self, at address, why error) {
	if !l.flowControl.Load() {
		l.tellFull(q.pid)
		return
	}
	f := &l.inflow
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
	if len(f.full) == 0 {
		f.full = map[address]struct{}{}
		f.delay = minCapacityPoll
		f.poll = time.AfterFunc(f.delay, l.pollCapacity)
	}
	if l.n.overBudget() {
		l.reportFull(address{}, ErrNodeBusy)
	}
	l.reportFull(at, why)
}

// reportFull sends a notice, unless the peer has it already. With inflow.mu held.
func (l *remoteNode) reportFull(at address, why error) {
	if _, known := l.inflow.full[at]; known {
		return
	}
	l.inflow.full[at] = struct{}{}
	l.sendFlow(kernelSignal(l, &capacityNotice{At: at, Full: true, Busy: why == ErrNodeBusy}))
}

// pollCapacity lifts the notices that no longer hold.
func (l *remoteNode) pollCapacity() {
	f := &l.inflow
	f.mu.Lock()
	defer f.mu.Unlock()
	for at := range f.full {
		if l.n.hasCapacity(at) {
			delete(f.full, at)
			l.sendFlow(kernelSignal(l, &capacityNotice{At: at}))
		}
	}
	if len(f.full) > 0 {
		f.delay = min(2*f.delay, maxCapacityPoll)
		f.poll.Reset(f.delay)
	}
}

// hasCapacity reports whether senders may use an address again. They may if no process has it.
func (n *Node) hasCapacity(at address) bool {
	if at == (address{}) {
		return !n.overBudget()
	}
	q := at.process(n)
	return q == nil || q.hasCapacity()
}

func (f *inflow) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	f.full = nil
	if f.poll != nil {
		f.poll.Stop()
	}
}
