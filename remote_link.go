// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"unicode/utf8"

	"github.com/banyan-go/banyan/internal/transport"
)

// maxAtom is how many characters an atom has at most that goes to another node.
const maxAtom = 255

// linkRemote asks another node for a link. It connects if need be, without waiting for that; no connection is an exit signal.
func (n *Node) linkRemote(p *Self, to PID) error {
	n.whenLinked(to.Node, func(l *remoteNode, _ error) {
		if l == nil || !l.makeLink(p, to) {
			p.receiveExit(to, ErrNoConnection, exitLink)
		}
	})
	return nil
}

// makeLink asks for a link unless the process has undone it meanwhile. False: the connection is gone.
func (l *remoteNode) makeLink(p *Self, to PID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gone {
		return false
	}
	p.mu.Lock()
	on := p.ext != nil && p.ext.links[to] != nil && p.ext.links[to].active
	p.mu.Unlock()
	if on {
		l.links[linkEnds{p.pid, to}] = struct{}{}
		l.controlLocked(&transport.Signal{Op: transport.OpLink, From: p.pid, To: to})
	}
	return true
}

func (l *remoteNode) addLink(here, there PID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gone {
		return false
	}
	l.links[linkEnds{here, there}] = struct{}{}
	return true
}

func (l *remoteNode) forgetLink(here, there PID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.links, linkEnds{here, there})
}

// unlinkRemote undoes a link: it stays known, inactive, until the other side has acknowledged.
func (n *Node) unlinkRemote(p *Self, to PID) {
	l := n.remotes.settled(to.Node)
	id := n.refs.Add(1)
	if l != nil {
		l.mu.Lock()
	}
	waits := l != nil && !l.gone
	p.mu.Lock()
	if p.ext != nil && p.ext.links[to] != nil {
		if waits { // l must know of it until it is acknowledged, whether it knew of the link or not: its end clears this half
			p.ext.links[to].unlinking = id
			l.links[linkEnds{p.pid, to}] = struct{}{}
		} else {
			delete(p.ext.links, to)
		}
	}
	p.mu.Unlock()
	if l != nil {
		l.mu.Unlock()
	}
	if waits {
		l.control(&transport.Signal{Op: transport.OpUnlink, From: p.pid, To: to, ID: id})
	}
}

// linkFrom is a link that a process of another node makes.
func (n *Node) linkFrom(l *remoteNode, s *transport.Signal) {
	q := n.procs.get(s.To)
	l.mu.Lock() // over both halves: the process may end in between, and tells l of it
	linked := q != nil && !l.gone && q.linkedBy(s.From)
	if linked {
		l.links[linkEnds{s.To, s.From}] = struct{}{}
	}
	l.mu.Unlock()
	if !linked {
		l.control(&transport.Signal{Op: transport.OpExit, From: s.To, To: s.From, Reason: ErrNoProcess})
	}
}

// unlinkFrom is the end of a link, asked for by the other side; it is acknowledged in every case.
func (n *Node) unlinkFrom(l *remoteNode, s *transport.Signal) {
	q := n.procs.get(s.To)
	l.mu.Lock()
	if q == nil || q.unlinkedFrom(s.From) {
		delete(l.links, linkEnds{s.To, s.From})
	}
	l.mu.Unlock()
	l.control(&transport.Signal{Op: transport.OpUnlinkAck, From: s.To, To: s.From, ID: s.ID})
}

// unlinkedFrom takes a process's half of a link away. False: that half is being undone from here, and waits for its own acknowledgement.
func (p *Self) unlinkedFrom(there PID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext == nil {
		return true
	}
	if k := p.ext.links[there]; k != nil && !k.active {
		return false
	}
	delete(p.ext.links, there)
	return true
}

// unlinkAck is the end of unlinkRemote, unless the process has linked itself again meanwhile.
func (n *Node) unlinkAck(l *remoteNode, s *transport.Signal) {
	q := n.procs.get(s.To)
	l.mu.Lock()
	defer l.mu.Unlock()
	if q == nil {
		delete(l.links, linkEnds{s.To, s.From})
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ext == nil {
		delete(l.links, linkEnds{s.To, s.From})
		return
	}
	if k := q.ext.links[s.From]; k != nil && k.unlinking == s.ID {
		k.unlinking = 0
		if !k.active {
			delete(q.ext.links, s.From)
			delete(l.links, linkEnds{s.To, s.From})
		}
	}
}

// exitRemote tells a linked process on another node that p is dead.
func (n *Node) exitRemote(p *Self, to PID, reason error, soon bool) {
	if l := n.remotes.settled(to.Node); l != nil {
		l.forgetLink(p.pid, to)
		l.control(&transport.Signal{Op: transport.OpExit, From: p.pid, To: to, Reason: reasonOrNormal(reason), Soon: soon && p.onTurns(l)})
	}
}

// monitorRemote asks another node for a monitor. It connects if need be, without waiting for that; no connection fires it.
func (n *Node) monitorRemote(p *Self, ref Reference, w watch) {
	if len(w.name) > maxAtom && utf8.RuneCountInString(string(w.name)) > maxAtom || !utf8.ValidString(string(w.name)) {
		p.receiveDown(ref, PID{}, ErrNoProcess) // nobody there can have that name, nor can it be asked for
		return
	}
	n.whenLinked(w.pid.Node, func(l *remoteNode, _ error) {
		if l == nil || !l.makeMonitor(p, ref, w) {
			p.receiveDown(ref, PID{}, ErrNoConnection)
		}
	})
}

// makeMonitor asks for a monitor unless the process has taken it back meanwhile. False: the connection is gone.
func (l *remoteNode) makeMonitor(p *Self, ref Reference, w watch) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gone {
		return false
	}
	p.mu.Lock()
	on := false
	if p.ext != nil {
		_, on = p.ext.monitors[ref]
	}
	p.mu.Unlock()
	if on {
		l.monitors[ref] = p
		l.controlLocked(&transport.Signal{Op: transport.OpMonitor, From: p.pid, To: w.pid, Name: w.name, Ref: ref})
	}
	return true
}

func (n *Node) demonitorRemote(p *Self, ref Reference, w watch) {
	l := n.remotes.settled(w.pid.Node)
	if l == nil {
		return
	}
	l.mu.Lock()
	_, ok := l.monitors[ref]
	delete(l.monitors, ref)
	l.mu.Unlock()
	if ok {
		l.control(&transport.Signal{Op: transport.OpDemonitor, From: p.pid, To: w.pid, Name: w.name, Ref: ref})
	}
}

// monitorFrom is a monitor that a process of another node wants on one of ours.
func (n *Node) monitorFrom(l *remoteNode, s *transport.Signal) {
	q := n.addressee(s)
	w := watcher{pid: s.From, name: s.Name}
	if q != nil {
		l.mu.Lock()
		if !l.gone {
			l.watched[s.Ref] = q
		}
		l.mu.Unlock()
	}
	if q == nil || !q.watchedBy(s.Ref, w) {
		l.takeWatched(s.Ref)
		l.control(&transport.Signal{Op: transport.OpDown, From: s.To, Name: s.Name, To: s.From, Ref: s.Ref, Reason: ErrNoProcess})
	}
}

func (l *remoteNode) takeWatched(ref Reference) *Self {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.watched[ref]
	delete(l.watched, ref)
	return q
}

// downRemote tells a watcher on another node that p is dead.
func (n *Node) downRemote(p *Self, ref Reference, w watcher, reason error, soon bool) {
	l := n.remotes.get(w.pid.Node)
	if l == nil || l.takeWatched(ref) == nil {
		return
	}
	s := signals.Get().(*transport.Signal)
	s.Op, s.From, s.To, s.Ref, s.Reason, s.Soon = transport.OpDown, p.pid, w.pid, ref, reasonOrNormal(reason), soon && p.onTurns(l)
	if w.name != "" {
		s.From, s.Name = PID{}, w.name
	}
	l.control(s)
	*s = transport.Signal{}
	signals.Put(s)
}

// downFrom is a monitor of ours that fires on another node. It may be a call's.
func (n *Node) downFrom(l *remoteNode, s *transport.Signal) {
	if s.Name == probeName {
		l.greeting.settle()
	}
	l.mu.Lock()
	p := l.monitors[s.Ref]
	delete(l.monitors, s.Ref)
	pr := l.calls[s.Ref]
	delete(l.calls, s.Ref)
	sp := l.spawns[s.Ref]
	if sp != nil && sp.run {
		delete(l.spawns, s.Ref)
	}
	l.mu.Unlock()
	if sp != nil && sp.run {
		sp.report(s.From, reasonOrNormal(s.Reason))
	}
	if p != nil {
		p.receiveDown(s.Ref, s.From, s.Reason)
	}
	if pr != nil {
		n.remotes.calls.Delete(s.Ref)
		err := reasonOrNormal(s.Reason)
		if err == ErrNoProcess {
			pr.fail(undelivered(err))
		} else {
			pr.fail(&ProcessError{PID: s.From, Reason: err, Delivered: true})
		}
	}
}
