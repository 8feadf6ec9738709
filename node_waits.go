// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"unsafe"

	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/internal/sched"
)

// Waits describes the processes of n that are ready, and wait for their turns.
func (internals) Waits(n *Node) sched.Waits { return n.sched.Waits() }

// SampleOf describes the process of a task that Waits has returned. The process may have exited since.
func (internals) SampleOf(t *sched.Task) procinfo.Sample {
	var s procinfo.Sample
	processOf(t).sample(&s, true, &lastFunction{})
	return s
}

// AwaitsTurn reports whether a server has work, and its handler has not started. The answer can be out of date.
func (internals) AwaitsTurn(n *Node, pid PID) bool {
	p := n.procs.get(pid)
	if p == nil {
		return false
	}
	if co := p.co.Load(); co != nil && co.MayRun(&p.Task) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.scheduled && (p.ext == nil || p.ext.suspended == nil)
}

// plainAllocation is a plain process. Its parts live equally long, so they are allocated together.
type plainAllocation struct {
	Self
	plainProcess
}

// processOf returns the process that owns a task. The task is the first field of a Self or of a plainProcess.
func processOf(t *sched.Task) *Self {
	if !sched.IsPlain(t) {
		return (*Self)(unsafe.Pointer(t))
	}
	const offset = int(unsafe.Offsetof(plainAllocation{}.plainProcess))
	return &(*plainAllocation)(unsafe.Add(unsafe.Pointer(t), -offset)).Self
}
