// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/transport"
)

// A server that waits in a call handles nothing else, so calls in a cycle can only time out. When such a call has been
// open for a while, a probe follows it to its callee, from there along the call that the callee waits in, and so on
// (the edge chasing of Chandy, Misra and Haas). A probe that comes round fails the call at which it began. Only a call
// that is still queued is failed, so it has had no effect. Of several such calls in a cycle, that of the lowest pid is.

// ErrCallCycle is returned by a call that would deadlock, because the server is waiting for the caller, directly
// or through other processes. The error text lists the processes. The error also matches [ErrNotDelivered].
var ErrCallCycle = errors.New("call cycle")

const (
	probeEvery = 100 * time.Millisecond
	// probeCost stretches probeEvery on a node with many calls, so that looking at them takes about 1 % of a core.
	probeCost = 2 * time.Microsecond
	maxCycle  = 64
	maxProbes = 1000 // in one look: a probe to another node scans a mailbox there
)

// cycleProbe is on its way to the callee of the last of Path.
type cycleProbe struct {
	Path []waitingCaller
	To   PID
	Name Atom      // in place of To
	Call Reference // if the callee is on another node than the caller
}

type waitingCaller struct {
	PID   PID
	Gen   uint32 // of its call
	Title string
}

// Cast continues a probe from another node.
func (m cycleProbe) Cast(k *kernel, _ *Self) error {
	callee := k.n.addressee(&transport.Signal{To: m.To, Name: m.Name})
	if callee != nil && len(m.Path) > 0 && callee.follow(m.Path, func() (*call, uint32, bool) { return callee.findRemote(m.Call) }) {
		callee.probe(m.Path)
	}
	return nil
}

// probe follows the call that p waits in, and further calls on this node.
func (p *Self) probe(path []waitingCaller) {
	for len(path) <= maxCycle {
		title := p.title()
		p.mu.Lock()
		c, _ := p.waiting.(*call)
		if c == nil || c.Over() || c.to == nil || p.plain != nil { // a system message has no handle
			p.mu.Unlock()
			return
		}
		to, ref, gen := c.to, c.ref, uint32(c.state.Load()>>callGen)
		p.mu.Unlock()
		path = append(slices.Clip(path), waitingCaller{p.pid, gen, title})
		if to.proc == nil {
			if l := to.node.remotes.get(to.pid.Node); l != nil && l.banyan.Load() {
				m := &cycleProbe{Path: path, To: l.outsider, Name: to.atom(), Call: ref}
				if to.name == nil {
					m.To = to.pid
				}
				l.control(kernelSignal(l, m))
			}
			return
		}
		p = to.proc
		if !p.follow(path, func() (*call, uint32, bool) { return p.locate(c, gen) }) {
			return
		}
	}
}

// follow reports whether a probe goes on behind p, which the last of path has called. It fails the call that closes a
// cycle. find runs with p.mu held, and returns that call if it is queued, or else whether it is running.
func (p *Self) follow(path []waitingCaller, find func() (queued *call, gen uint32, running bool)) bool {
	p.mu.Lock()
	own, _ := p.waiting.(*call)
	if own == nil || p.plain != nil {
		p.mu.Unlock()
		return false
	}
	ownGen := uint32(own.state.Load() >> callGen)
	queued, gen, running := find()
	p.mu.Unlock()
	first, last, n := path[0], path[len(path)-1], len(path)
	switch {
	case queued == nil: // unless it is running, it has been answered or deferred
		return running && n > 1
	case n == 1:
		return true
	case last != first:
		return last.PID.String() > first.PID.String()
	case path[1].Gen != ownGen: // p has made another call since the probe passed
		return false
	}
	var names []string
	for _, caller := range path[1:] {
		names = append(names, caller.Title)
	}
	queued.fail(gen, undelivered(fmt.Errorf("%w: %s -> %s", ErrCallCycle, strings.Join(names, " -> "), names[0])), false, nil)
	return false
}

// locate finds a call of this node to p. With p.mu held.
func (p *Self) locate(c *call, gen uint32) (queued *call, _ uint32, running bool) {
	switch s := c.state.Load(); {
	case uint32(s>>callGen) != gen || s&callOpen == 0:
		return nil, 0, false
	case s&callClaimed == 0:
		return c, gen, false
	}
	return nil, 0, p.cur.Load() == c
}

// findRemote finds a call of another node to p. With p.mu held.
func (p *Self) findRemote(tag Reference) (queued *call, gen uint32, running bool) {
	is := func(c *call) bool { return c.remote != nil && c.remote.tag == tag }
	if c := p.cur.Load(); c != nil && is(c) {
		return nil, 0, true
	}
	lists := [3][]envelope{}
	if p.firstState == firstFull {
		lists[0] = []envelope{p.first}
	}
	if p.inner != nil {
		lists[1] = p.inner.env[p.inner.pos:]
	}
	if p.outer != nil {
		lists[2] = p.outer.env
	}
	for _, list := range lists {
		for _, e := range list {
			if e.rec != nil && e.rec.kind == kindCall && e.ptr != nil && is((*call)(e.ptr)) {
				return (*call)(e.ptr), e.gen, false
			}
		}
	}
	return nil, 0, false
}

// watchForCycle has the sweeper look at a call that a server makes.
func (c *call) watchForCycle(from caller) {
	server := from.self
	if from.co == nil || c.gather != nil {
		server = nil
	}
	if c.server.Load() != server { // a store costs much more
		c.server.Store(server)
	}
	if s := &c.node.sweeper; server != nil && !s.probing.Load() && !s.probing.Swap(true) {
		s.hurry(c.node.sched.Now() + int64(probeEvery))
	}
}

// dueForProbe counts a look at an open call. It is due after 1, 2 and 4 further looks, and then every 8. Sweeper only.
func (c *call) dueForProbe(gen uint32) bool {
	if c.lookedAt != gen {
		c.lookedAt, c.looks = gen, 0
		return false
	}
	c.looks++
	return c.looks&(c.looks-1) == 0 || c.looks%8 == 0
}

// lookForCycles probes the calls that have been open since the last look, and returns the time of the next, or 0.
func (s *sweeper) lookForCycles(now int64) int64 {
	if !s.probing.Load() {
		return 0
	}
	if now < s.nextLook {
		return s.nextLook
	}
	s.probing.Store(false)
	var due []*Self
	s.mu.Lock()
	s.nextLook = now + int64(max(probeEvery, time.Duration(len(s.all))*probeCost))
	for _, c := range s.all {
		if state, server := c.state.Load(), c.server.Load(); state&callOpen != 0 && server != nil {
			s.probing.Store(true)
			if c.dueForProbe(uint32(state >> callGen)) {
				due = append(due, server)
			}
		}
	}
	s.mu.Unlock()
	rand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	for _, server := range due[:min(len(due), maxProbes)] {
		server.probe(nil)
	}
	if !s.probing.Load() {
		return 0
	}
	return s.nextLook
}
