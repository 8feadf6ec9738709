// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"runtime"
	"sync/atomic"
	"time"
)

// On a saturated node, the goroutines that are about to send are waiting for a CPU, and each would make a system call
// of its own. If the writer yields to them first, they share one. With CPU to spare that would only add latency. So a
// node tries it now and then, and continues for as long as it gains messages.

const (
	// yieldProbe is the number of writes from one try to the next.
	yieldProbe = 128
	// So many yields in a row may gain nothing: in a try, and after a gain.
	probeCredit = 2
	yieldCredit = 16
	// After a yield of more than maxYield, there is none for yieldPause writes. The node is then overloaded, or stalled
	// by a small CPU quota with the usual period of 100 ms, and its heartbeats have no time to spare.
	maxYield   = 60 * time.Millisecond
	yieldPause = 4096
)

// yielder decides whether the writers of a node yield. Saturation is a property of the node, and in a large cluster one
// connection has too few messages to tell. It is safe for concurrent use; an update that is lost does no harm.
type yielder struct {
	credit    atomic.Int32 // if positive, they yield
	untilNext atomic.Int32 // writes without a yield before the next try; above yieldProbe during a pause
}

// active reports whether senders must leave their messages to the writer.
func (y *yielder) active() bool { return y.credit.Load() > 0 }

// wrote counts a write.
func (y *yielder) wrote() {
	if !y.active() && y.untilNext.Add(-1) < 0 {
		y.untilNext.Store(yieldProbe)
		y.credit.Store(probeCredit)
	}
}

// yielded takes the result of a yield.
func (y *yielder) yielded(gained bool, took time.Duration) {
	switch {
	case took > maxYield:
		y.untilNext.Store(yieldPause)
		y.credit.Store(0)
	case gained && y.untilNext.Load() <= yieldProbe:
		y.credit.Store(yieldCredit)
	case y.active():
		y.credit.Add(-1)
	}
}

// yield lets other goroutines add to the next write. It is called with mu held, and releases it meanwhile.
func (l *link) yield() {
	if !l.t.yielder.active() || len(l.q.small) > maxNow || !l.q.smallOnly() {
		return
	}
	size, began := len(l.q.small), l.now()
	l.mu.Unlock()
	runtime.Gosched()
	l.mu.Lock()
	l.t.yielder.yielded(len(l.q.small) > size, time.Duration(l.now()-began))
}
