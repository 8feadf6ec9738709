// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/guard"
)

// Totals holds counters summed over all processes that a node has run since it started.
type Totals struct {
	Started uint64
	// Crashed, Killed and Ended count the processes that have exited: with an error or panic (their own or
	// another process's), by a kill, and gracefully.
	Crashed, Killed, Ended uint64
	// Restarted counts the processes that a supervisor started as a restart. See [Supervised].
	Restarted uint64
	// In and Out count messages received and sent.
	In, Out uint64
}

// Totals returns the node's process counters. It visits every process, which takes a few milliseconds for 100,000.
func (n *Node) Totals() Totals {
	n.procs.mu.Lock()
	t := n.procs.past
	t.Started = t.Crashed + t.Killed + t.Ended + uint64(n.procs.live)
	n.procs.mu.Unlock()
	n.procs.each(func(p *Self) bool {
		p.mu.Lock()
		t.In += p.stats.in
		t.Out += p.stats.out
		p.mu.Unlock()
		return true
	})
	return t
}

// Past is like [Node.Totals], but does not visit the running processes: In and Out cover only those that have
// exited, and Started is zero. It is for callers that already scan the running processes with [Node.Samples].
func (n *Node) Past() Totals {
	n.procs.mu.Lock()
	defer n.procs.mu.Unlock()
	return n.procs.past
}

// addEnd counts a process that has ended.
func (t *Totals) addEnd(c counters, reason error) {
	t.In += c.in
	t.Out += c.out
	switch {
	case reason == ErrKilled:
		t.Killed++
	case Abnormal(reason) && !isAnswer(reason):
		t.Crashed++
	default:
		t.Ended++
	}
}

// Crash describes a process that exited abnormally or failed to start. See [Node.Crashes].
type Crash struct {
	At          time.Time
	PID         PID
	Name        Atom   // registered name, if any
	Label       string // child ID under its supervisor; see [Supervised]
	Kind        string
	Reason      string
	LastMessage string // type of the message it was handling, if any
	Stack       string // stack trace, if it panicked
	Start       bool   // whether it failed to start
}

// The bounds of what is remembered of crashes.
const (
	keepCrashes = 64
	keepReason  = 1 << 10
	keepStack   = 8 << 10
)

// crashList remembers the last crashes.
type crashList struct {
	mu   sync.Mutex
	list []Crash // a ring once it is full
	next int
}

// crashText is a reason's text; of a panic that is enough, the stack stands by itself.
func crashText(reason error) string {
	if p, ok := reason.(*PanicError); ok && p != nil {
		return p.Error()
	}
	var p *PanicError
	if errors.As(reason, &p) {
		return p.Error()
	}
	return guard.ErrorText(reason)
}

func (l *crashList) add(r CrashReport, child *Child) {
	label, _ := child.labels()
	reason := crashText(r.Reason)
	c := Crash{time.Now(), r.PID, r.Name, label, r.Kind, truncate(reason, keepReason), r.LastMessage, truncate(r.Stack, keepStack), r.Start}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.list) < keepCrashes {
		l.list = append(l.list, c)
		return
	}
	l.list[l.next] = c
	l.next = (l.next + 1) % keepCrashes
}

// Crashes returns the node's most recent crashes, up to 64, oldest first.
func (n *Node) Crashes() []Crash {
	l := &n.crashes
	l.mu.Lock()
	defer l.mu.Unlock()
	return append(append([]Crash(nil), l.list[l.next:]...), l.list[:l.next]...)
}
