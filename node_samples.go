// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/banyan-go/banyan/internal/procinfo"
)

// Samples calls f for each process until f returns false. Unlike [Node.Processes] it does not allocate, so it
// suits tools that scan all processes repeatedly. The Sample is reused, and f must not retain it.
func (internals) Samples(n *Node, f func(s *procinfo.Sample) bool) { n.samples(true, f) }

// BriefSamples is like Samples, but faster. It leaves Name, Label, Parent, Restarts, Started and Suspended
// zero, because reading them takes most of the time. Use CompleteSample to fill them in for selected processes.
func (internals) BriefSamples(n *Node, f func(s *procinfo.Sample) bool) { n.samples(false, f) }

// CompleteSample fills in the fields of s that BriefSamples omits. It does nothing if the process has exited.
func (internals) CompleteSample(n *Node, s *procinfo.Sample) {
	if p := n.procs.get(s.PID); p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.completeLocked(s)
	}
}

func (n *Node) samples(complete bool, f func(s *procinfo.Sample) bool) {
	var s procinfo.Sample
	var batch [sampleBatch]*Self
	var last lastFunction
	size := 0
	flush := func() bool {
		list := batch[:size]
		size = 0
		for _, p := range list {
			p.prefetch()
		}
		for _, p := range list {
			p.sample(&s, complete, &last)
			if !f(&s) {
				return false
			}
		}
		return true
	}
	n.procs.each(func(p *Self) bool {
		batch[size] = p
		size++
		return size < len(batch) || flush()
	})
	flush()
}

// sampleBatch is how many processes are fetched from memory together. A lock waits for its cache line before anything
// else is read; plain loads overlap.
const sampleBatch = 32

// prefetch reads a word of each cache line that sample needs.
func (p *Self) prefetch() {
	atomic.LoadUint32(&p.pid.ID)
	atomic.LoadPointer((*unsafe.Pointer)(unsafe.Pointer(&p.proc))) // beside mu
	p.batch.Load()
	p.cur.Load()
	p.co.Load()
}

func (p *Self) sample(s *procinfo.Sample, complete bool, last *lastFunction) {
	p.mu.Lock()
	s.PID, s.Kind, s.Runtime = p.pid, p.kind.name, p.kind.own
	s.In, s.Out, s.Turns = p.stats.in, p.stats.out, p.stats.turns
	s.Queue, s.Bytes = p.unhandledLocked(), p.bytes
	s.Running, s.Waiting, s.Plain = p.scheduled, p.waiting != nil, p.plain != nil
	if s.Plain {
		s.Kind, s.Runtime = last.of(p.plain.fn)
	}
	s.Parent = PID{}
	s.Name = ""
	s.Label = ""
	s.Restarts = 0
	s.Started = time.Time{}
	s.Suspended = false
	if complete {
		p.completeLocked(s)
	}
	p.mu.Unlock()
}

// unhandledLocked is queueLen without what a server is known to have handled of its batch. There a batch counts as a
// whole until its end, which may be minutes away. It omits system messages, which an operator causes by looking.
func (p *Self) unhandledLocked() int {
	n := p.queueLen()
	if n > 0 && p.plain == nil && p.inner != nil {
		n -= p.inner.freed
	}
	if n > 0 && p.ext != nil {
		n -= p.ext.systems
	}
	return max(n, 0)
}

func (p *Self) completeLocked(s *procinfo.Sample) {
	if r := p.ext; r != nil {
		s.Parent, s.Suspended = r.parent(), r.suspended != nil
		if len(r.names) > 0 {
			s.Name = r.names[0]
		}
		s.Label, s.Restarts = r.child.Labels()
		s.Started = p.startedLocked()
	}
}

// lastFunction spares looking up the name of one function again and again.
type lastFunction struct {
	code uintptr
	name string
	own  bool
}

func (l *lastFunction) of(f func(*Self) error) (name string, own bool) {
	if code := reflect.ValueOf(f).Pointer(); code != l.code || l.name == "" {
		l.code = code
		l.name, l.own = functionOf(f)
	}
	return l.name, l.own
}

// startedLocked is when the process was started; zero if it has no relations that could tell. With mu held.
func (p *Self) startedLocked() time.Time {
	if p.ext == nil || p.ext.began == 0 {
		return time.Time{}
	}
	return p.node.sched.Time(p.ext.began)
}

// Queued describes a message in a mailbox. See [Node.Mailbox].
type Queued struct {
	Type  string
	Bytes int // approximate size
}

// Mailbox returns the messages queued for a process of this node, oldest first. The argument most limits their
// number. It returns nil if there is no such process.
//
// A server takes messages in batches, so the result may include some of the current batch that are already
// handled. It omits the messages that a plain process has skipped in [Self.Receive].
func (n *Node) Mailbox(pid PID, most int) (list []Queued) {
	p := n.procs.get(pid)
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	add := func(e *envelope) {
		if e.rec != nil && !e.rec.system && len(list) < most {
			list = append(list, Queued{e.queuedType(), int(e.size)})
		}
	}
	if b := p.inner; b != nil && p.plain == nil { // it stays as it is while mu is held
		for i := range b.env {
			add(&b.env[i])
		}
	}
	if p.firstState == firstFull {
		add(&p.first)
	}
	if b := p.outer; b != nil {
		for i := range b.env {
			add(&b.env[i])
		}
	}
	return list
}

// Stack returns the goroutine stack trace of a process of this node. It returns "" if there is no such process, or
// if it is an idle server, which has no goroutine. Stack briefly stops the world.
func (n *Node) Stack(pid PID) string {
	p := n.procs.get(pid)
	if p == nil {
		return ""
	}
	return stackOf(allStacks(), p)
}
