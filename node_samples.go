// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"
	"sync/atomic"
	"time"
	"unsafe"
)

// Sample is what Samples reads of one process: its counters, and nothing that must be allocated.
type Sample struct {
	PID      PID
	Kind     string // the type of its state, or the function of a plain process
	Runtime  bool   // its type is one of Banyan's own packages
	Name     Atom   // the first that it is registered under
	Label    string // the child that it is under its supervisor, see Supervised
	Parent   PID
	Restarts uint64
	In, Out  uint64
	Turns    uint64
	Queue    int
	Bytes    int64
	Running  bool // in a handler, or about to be
	Waiting  bool // in a handler that waits, as for the answer to a call
	Plain    bool // it has its own goroutine, and runs as long as it lives
	Started  time.Time
	// Suspended is a server that waits for Resume. It counts as Running.
	Suspended bool
}

// Samples calls f for each process until it returns false, as Processes does, but allocates nothing: for
// those who look at all processes again and again. f must not keep s.
func (n *Node) Samples(f func(s *Sample) bool) { n.samples(true, f) }

// BriefSamples is Samples without Name, Label, Parent, Restarts, Started and Suspended. These lie elsewhere in memory,
// and take most of the time. Complete adds them for the few processes that matter.
func (n *Node) BriefSamples(f func(s *Sample) bool) { n.samples(false, f) }

// Complete adds to a sample what BriefSamples leaves out, unless its process has ended.
func (n *Node) Complete(s *Sample) {
	if p := n.procs.get(s.PID); p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.completeLocked(s)
	}
}

func (n *Node) samples(complete bool, f func(s *Sample) bool) {
	var s Sample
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

func (p *Self) sample(s *Sample, complete bool, last *lastFunction) {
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
// whole until its end, which may be minutes away.
func (p *Self) unhandledLocked() int {
	n := p.queueLen()
	if n > 0 && p.plain == nil && p.inner != nil {
		return max(n-p.inner.freed, 0)
	}
	return n
}

func (p *Self) completeLocked(s *Sample) {
	if r := p.ext; r != nil {
		s.Parent, s.Suspended = r.parent(), r.suspended != nil
		if len(r.names) > 0 {
			s.Name = r.names[0]
		}
		s.Label, s.Restarts = r.child.labels()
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

// labels are the child's name and its restarts; c may be nil.
func (c *Child) labels() (id string, restarts uint64) {
	if c == nil {
		return "", 0
	}
	return c.ID, c.Restarts.Load()
}

// startedLocked is when the process was started; zero if it has no relations that could tell. With mu held.
func (p *Self) startedLocked() time.Time {
	if p.ext == nil || p.ext.began == 0 {
		return time.Time{}
	}
	return p.node.sched.Time(p.ext.began)
}

// Queued is a message that waits in a mailbox.
type Queued struct {
	Type  string
	Bytes int // roughly
}

// Mailbox lists up to most of the messages that wait for a process, the oldest first. Of those that a server
// has taken to handle them next some may be handled already. What a plain process has put aside is not
// listed.
func (n *Node) Mailbox(pid PID, most int) (list []Queued) {
	p := n.procs.get(pid)
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	add := func(e *envelope) {
		if e.rec != nil && len(list) < most {
			list = append(list, Queued{e.rec.typeName(e), int(e.size)})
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

// Stack is where a process is in its code, as Go prints it; empty if it is idle: an idle server has no
// goroutine. It stops the world for a moment.
func (n *Node) Stack(pid PID) string {
	p := n.procs.get(pid)
	if p == nil {
		return ""
	}
	return stackOf(allStacks(), p)
}
