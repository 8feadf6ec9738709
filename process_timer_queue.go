// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"container/heap"
	"sync"
	"time"
)

// timerQueues is the number of timer queues of a node. More of them contend less, and fire fewer timers together.
const timerQueues = 8

// timerQueue fires the timers of some processes. time.AfterFunc would start a goroutine for each timer, which costs
// more than its message. The zero value is ready for use.
//
// Lock order: Self.mu, Timer.mu, timerQueue.mu.
type timerQueue struct {
	mu      sync.Mutex
	pending timerHeap
	serial  uint64      // of the last timer added
	alarm   *time.Timer // calls fireDue; nil before the first timer
	armed   bool        // alarm is set; true if a timer is pending, unless firing is
	alarmAt int64       // valid if armed; not after the first of pending
	firing  bool        // fireDue is running, and sets the alarm when it returns
}

// pendingTimer has the order of a timer next to it, so that a comparison reads no other memory.
type pendingTimer struct {
	due    int64
	serial uint64 // timers that are due together fire in the order of their starts
	timer  *Timer
}

// timerHeap implements heap.Interface, and maintains Timer.position.
type timerHeap []pendingTimer

func (h timerHeap) Len() int { return len(h) }

func (h timerHeap) Less(i, j int) bool {
	if h[i].due != h[j].due {
		return h[i].due < h[j].due
	}
	return h[i].serial < h[j].serial
}

func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timer.position, h[j].timer.position = i+1, j+1
}

// Push is not used: add avoids the allocation of its argument.
func (h *timerHeap) Push(any) { panic("banyan: timerHeap.Push") } //lint:any of heap.Interface

func (h *timerHeap) Pop() any { //lint:any of heap.Interface
	last := len(*h) - 1
	t := (*h)[last].timer
	(*h)[last], t.position = pendingTimer{}, 0
	*h = (*h)[:last]
	if cap(*h) > 1024 && last < cap(*h)/4 {
		*h = append(make(timerHeap, 0, 2*last), *h...)
	}
	return t
}

func (t *Timer) queue() *timerQueue { return &t.p.node.timers[t.p.pid.ID%timerQueues] }

// add makes t fire at a time on the node's clock, instead of when it would have.
func (q *timerQueue) add(t *Timer, due int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.position == 0 {
		q.pending = append(q.pending, pendingTimer{})
		t.position = len(q.pending)
	}
	q.serial++
	q.pending[t.position-1] = pendingTimer{due, q.serial, t}
	heap.Fix(&q.pending, t.position-1)
	if !q.firing && (!q.armed || due < q.alarmAt) {
		q.setAlarm(t.p.node, due)
	}
}

// remove keeps t from firing, unless it is about to. An alarm that is then too early finds nothing due.
func (q *timerQueue) remove(t *Timer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.position == 0 {
		return
	}
	heap.Remove(&q.pending, t.position-1)
	if len(q.pending) == 0 && q.armed { // it would keep a stopped node in memory
		q.alarm.Stop()
		q.armed = false
	}
}

// setAlarm runs with mu held.
func (q *timerQueue) setAlarm(n *Node, at int64) {
	q.armed, q.alarmAt = true, max(at, 0)
	d := time.Duration(q.alarmAt - n.sched.Exact())
	if q.alarm == nil {
		q.alarm = time.AfterFunc(d, func() { q.fireDue(n) })
	} else {
		q.alarm.Reset(d)
	}
}

func (q *timerQueue) fireDue(n *Node) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.firing { // an alarm was set again just as it went off
		return
	}
	q.firing, q.armed = true, false
	for now := n.sched.Exact(); len(q.pending) > 0 && q.pending[0].due <= now; {
		t := heap.Pop(&q.pending).(*Timer)
		q.mu.Unlock()
		if t.every != 0 && t.rec != nil && !t.rec.msg.flat {
			go t.fire() // it copies the message, which may run a Clone method of the user
		} else {
			t.fire()
		}
		q.mu.Lock()
	}
	q.firing = false
	if len(q.pending) > 0 {
		q.setAlarm(n, q.pending[0].due)
	}
}
