// SPDX-License-Identifier: Apache-2.0

package sched

import "sync/atomic"

// Turn does the work of a task, on a worker, on coroutine c. It returns true to be queued again at once. It must not panic;
// it may end by runtime.Goexit after it has cleaned up: the worker survives that.
type Turn func(t *Task, c *Coro) (again bool)

// Task is one schedulable thing, embedded in its owner as the first field. The zero Task is ready to use. There may be
// millions: so it is small, and what a turn does is known to the scheduler alone.
//
// Except for next, the fields belong to the goroutine that runs the task or makes it ready.
type Task struct {
	next    *Task  // in one queue at most; owned by that queue's lock
	parked  *Coro  // its turn waits on this coroutine; set before the waker can know
	readyAt stamp  // when it was queued; valid while it is in a queue
	flow    flowID // of its next turn
	brief   bool   // its last turn was short
	plain   bool   // it is the task of a Plain: it only asks for the right to run
}

// Key identifies the code that a turn runs, such as the handler of one message type. The scheduler expects turns with
// the same key to behave alike, and keeps them from delaying turns with other keys.
type Key uint16

// maxKeys is the number of distinct keys. A program that needs more shares some.
const maxKeys = 4096

var lastKey atomic.Uint32

// NewKey returns an unused key. It is never 0.
func NewKey() Key { return Key(1 + lastKey.Add(1)%(maxKeys-1)) }

// SetKey sets the key of a task's next turns. Only its turn may call it, or the caller that is about to make it ready.
// It is not a method, because owners embed their task.
func SetKey(t *Task, key Key) { t.flow = flowID(key)<<1 | t.flow&computedBit }

// HasKey reports whether SetKey would change nothing.
func HasKey(t *Task, key Key) bool { return t.flow>>1 == flowID(key) }

// ended records how a turn went. It reports whether the turn lasted and did not follow a short one: a busy machine
// stretches single turns.
func (t *Task) ended(lasted, computed bool) (long bool) {
	long = lasted && !t.brief
	t.brief = !lasted
	t.flow &^= computedBit
	if computed {
		t.flow |= computedBit
	}
	return long
}

// list is an intrusive FIFO.
type list struct {
	head, tail *Task
	n          int
}

func (l *list) push(t *Task) {
	t.next = nil
	if l.tail == nil {
		l.head = t
	} else {
		l.tail.next = t
	}
	l.tail = t
	l.n++
}

// prepend moves all tasks of front before those of l.
func (l *list) prepend(front *list) {
	if front.n == 0 {
		return
	}
	front.tail.next = l.head
	if l.tail == nil {
		l.tail = front.tail
	}
	l.head = front.head
	l.n += front.n
	*front = list{}
}

func (l *list) pop() *Task {
	t := l.head
	if t == nil {
		return nil
	}
	l.head = t.next
	if l.head == nil {
		l.tail = nil
	}
	t.next = nil
	l.n--
	return t
}
