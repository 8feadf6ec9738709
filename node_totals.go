// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/procinfo"
)

// Totals returns the node's process counters. It visits every process, which takes a few milliseconds for 100,000.
func (internals) Totals(n *Node) procinfo.Totals {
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

// Past is like Totals, but does not visit the running processes: In and Out cover only those that have
// exited, and Started is zero. It is for callers that already scan the running processes with Samples.
func (internals) Past(n *Node) procinfo.Totals {
	n.procs.mu.Lock()
	defer n.procs.mu.Unlock()
	return n.procs.past
}

// addEnd counts a process that has ended.
func addEnd(t *procinfo.Totals, c counters, reason error) {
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

// The bounds of what is remembered of crashes.
const (
	keepCrashes = 64
	keepReason  = 1 << 10
	keepStack   = 8 << 10
)

// crashList remembers the last crashes.
type crashList struct {
	mu   sync.Mutex
	list []procinfo.Crash // a ring once it is full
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

func (l *crashList) add(r CrashReport, child *procinfo.Child) {
	label, _ := child.Labels()
	reason := crashText(r.Reason)
	c := procinfo.Crash{
		At: time.Now(), PID: r.PID, Name: r.Name, Label: label, Kind: r.Kind, Reason: clip.Prefix(reason, keepReason),
		LastMessage: r.LastMessage, Stack: clip.Prefix(r.Stack, keepStack), Start: r.Start,
	}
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
func (internals) Crashes(n *Node) []procinfo.Crash {
	l := &n.crashes
	l.mu.Lock()
	defer l.mu.Unlock()
	return append(append([]procinfo.Crash(nil), l.list[l.next:]...), l.list[:l.next]...)
}
