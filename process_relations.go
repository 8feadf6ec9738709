// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"

	"github.com/banyan-go/banyan/internal/pausepoint"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/internal/sched"
	"github.com/banyan-go/banyan/internal/transport"
	"github.com/banyan-go/banyan/internal/turn"
)

// relations are what ties a process to others. Most have few, so they are made when the first is; guarded by the
// process's mu. Links and monitors on this node are kept at both ends. Both ends of a link change at one moment, see
// lockBoth; those of a monitor do not.
type relations struct {
	links    map[PID]*link
	monitors map[Reference]watch   // whom this process watches
	watched1 *watched              // most are watched by one, if by any: erpc's for one
	watchers map[Reference]watcher // the others
	names    []Atom
	timers   map[*Timer]struct{}
	tickets  map[*call]uint32 // deferred replies not yet given, with their generation
	// sweepTickets is how many tickets there must be for those to be looked for whose callers have given up.
	sweepTickets int
	aliases      map[Reference]bool // true: gone after one message
	ancestry     *ancestry          // nil if it has neither a parent nor a group leader
	onCrash      func(CrashReport)
	onUse        func()                // see OnUse
	gate         gate                  // see package turn
	formerGate   gate                  // replaces gate once the process has been killed
	interrupted  bool                  // user code has seen an exit signal
	exposed      exposure              // see expose
	requestStops bool                  // see RequestStops
	leave        func([]turn.Leftover) // see Leftovers
	idleStop     *idleStop
	departure    *departure
	startTimers  []*record     // the types for which the constructor has called CastAfter
	movesTimers  bool          // see MoveTimers
	last         string        // type of the message in which the process asked to stop
	showState    func() string // of a state machine
	life         *lifeContext
	turn         *turnContext
	scope        context.Context // the values of the running handler, or nil

	nodes     map[Atom]struct{} // whose loss it waits for, see MonitorNode
	suspended *waiter           // of the server that waits for Resume, nil if it is not suspended
	systems   int               // system messages in the mailbox

	child *procinfo.Child // under its supervisor, nil if none told
	began int64           // node clock at the start

	service float64 // how long a call that tells the load takes on average, ns; 0 before the first, see told
}

// ancestry is replaced, and never modified.
type ancestry struct{ parent, leader PID }

func (r *relations) parent() PID {
	if r.ancestry == nil {
		return PID{}
	}
	return r.ancestry.parent
}

func (r *relations) leader() PID {
	if r.ancestry == nil {
		return PID{}
	}
	return r.ancestry.leader
}

func (r *relations) setAncestry(parent, leader PID) {
	r.ancestry = nil
	if !parent.IsZero() || !leader.IsZero() {
		r.ancestry = &ancestry{parent, leader}
	}
}

// link is one end of a link. Between nodes it follows Erlang's link protocol: a link that is being undone stays known until
// the other side has acknowledged, so that a link signal that crosses is ignored.
type link struct {
	active    bool
	unlinking uint64 // id of an unlink not yet acknowledged, 0 none
}

// watch is a monitor, at the watching end.
type watch struct {
	pid  PID
	name Atom  // by name: pid holds the node
	proc *Self // who it turned out to be, if on this node

	awaited *awaitedExit // it gets the reason in place of a Down; nil for most
}

// watcher is a monitor, at the watched end.
type watcher struct {
	local *Self
	run   *spawning // RunAt of this node
	pid   PID       // of the watcher
	name  Atom      // how it asked, goes back in Down
}

// watched is a watcher with its monitor.
type watched struct {
	ref Reference
	watcher
}

func (r *relations) addWatcher(ref Reference, w watcher) {
	if r.watched1 == nil || r.watched1.ref == ref {
		r.watched1 = &watched{ref, w}
		return
	}
	if r.watchers == nil {
		r.watchers = map[Reference]watcher{}
	}
	r.watchers[ref] = w
}

func (r *relations) dropWatcher(ref Reference) {
	if r.watched1 != nil && r.watched1.ref == ref {
		r.watched1 = nil
		return
	}
	delete(r.watchers, ref)
}

// eachWatcher goes through all of them.
func (r *relations) eachWatcher(yield func(Reference, watcher) bool) {
	if r.watched1 != nil && !yield(r.watched1.ref, r.watched1.watcher) {
		return
	}
	for ref, w := range r.watchers {
		if !yield(ref, w) {
			return
		}
	}
}

func (r *relations) countWatchers() int {
	n := len(r.watchers)
	if r.watched1 != nil {
		n++
	}
	return n
}

// Exit is the message that an exit signal becomes for a process that traps exits.
type Exit struct {
	From   PID
	Reason error
}

// Immutable marks it as safe to share.
func (Exit) Immutable() {}

// Down is the message that a monitor sends, once, when the process it watches is gone.
type Down struct {
	Monitor Reference
	PID     PID  // zero if it was watched by a name that nobody had
	Name    Atom // set if it was watched by name
	Node    Atom
	Reason  error // nil is never used: ErrNormal
}

// Immutable marks it as safe to share.
func (Down) Immutable() {}

// related gives the process's relations, made if need be. With mu held, or before the process is known.
func (p *Self) related() *relations {
	if p.ext == nil {
		p.ext = &relations{}
	}
	return p.ext
}

// Link ties the fates of this process and another: when one ends abnormally the other gets an exit signal. Linking twice
// is linking once. A process that is not there is an exit signal with ErrNoProcess.
func (p *Self) Link(to PID) error {
	if to == p.pid {
		return nil
	}
	var q *Self // the other end, if it is on this node and lives
	if to.Node == p.node.name {
		q = p.node.procs.get(to)
	}
	lockBoth(p, q)
	if p.dead.Load() {
		unlockBoth(p, q)
		return ErrKilled
	}
	l := p.related().link(to)
	was := l.active
	l.active = true
	there := !was && q != nil && !q.dead.Load()
	if there {
		q.related().link(p.pid).active = true
	}
	unlockBoth(p, q)
	switch {
	case was:
		return nil
	case to.Node != p.node.name:
		return p.node.linkRemote(p, to)
	case !there:
		p.receiveExit(to, ErrNoProcess, exitLink)
	}
	return nil
}

// link is the end of a link with a process, made if need be.
func (r *relations) link(with PID) *link {
	l := r.links[with]
	if l == nil {
		if r.links == nil {
			r.links = map[PID]*link{}
		}
		l = &link{}
		r.links[with] = l
	}
	return l
}

// lockBoth locks both ends of a link on this node, so that they are linked for everybody or not at all. q may be nil. Nobody
// else ever holds two processes' locks; those who do take the one with the lower number first.
func lockBoth(p, q *Self) {
	if q != nil && (q.pid.ID < p.pid.ID || q.pid.ID == p.pid.ID && q.pid.Serial < p.pid.Serial) {
		p, q = q, p
	}
	p.mu.Lock()
	if q != nil {
		q.mu.Lock()
	}
}

func unlockBoth(p, q *Self) {
	p.mu.Unlock()
	if q != nil {
		q.mu.Unlock()
	}
}

// linkedBy adds this end of a link with a process of another node; false if the process is dead.
func (p *Self) linkedBy(from PID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead.Load() {
		return false
	}
	r := p.related()
	if r.links[from] == nil { // anything known: also our own unlink on its way
		r.link(from).active = true
	}
	return true
}

// Unlink undoes a link. Afterwards no exit signal comes from it; a process that traps exits may have the Exit message
// queued already.
func (p *Self) Unlink(from PID) {
	if from.Node == p.node.name {
		if from != p.pid {
			p.unlinkHere(from)
		}
		return
	}
	p.mu.Lock()
	var l *link
	if p.ext != nil {
		l = p.ext.links[from]
	}
	if l == nil || !l.active {
		p.mu.Unlock()
		return
	}
	l.active = false
	p.mu.Unlock()
	p.node.unlinkRemote(p, from)
}

// unlinkHere undoes a link with a process of this node.
func (p *Self) unlinkHere(from PID) {
	q := p.node.procs.get(from)
	lockBoth(p, q)
	defer unlockBoth(p, q)
	if p.ext != nil {
		delete(p.ext.links, from)
	}
	if q != nil && q.ext != nil {
		delete(q.ext.links, p.pid)
	}
}

// Monitor watches a process: when it ends, or if it is not there, a Down message comes, once.
func (p *Self) Monitor(who PID) Reference { return p.monitor(watch{pid: who}) }

// MonitorName watches whoever has a name on a node ("" is this one) at this moment.
func (p *Self) MonitorName(name, node Atom) Reference {
	if node == "" {
		node = p.node.name
	}
	return p.monitor(watch{pid: PID{Node: node}, name: name})
}

func (p *Self) monitor(w watch) Reference {
	ref := p.node.newRef()
	if w.pid.Node == p.node.name {
		w.proc = p.node.find(w)
	}
	p.mu.Lock()
	if p.dead.Load() {
		p.mu.Unlock()
		return ref
	}
	r := p.related()
	if r.monitors == nil {
		r.monitors = map[Reference]watch{}
	}
	r.monitors[ref] = w
	p.mu.Unlock()
	if w.pid.Node != p.node.name {
		p.node.monitorRemote(p, ref, w)
		return ref
	}
	pausepoint.Here("monitor: known here, not yet there")
	q := w.proc
	if q == nil || !q.watchedBy(ref, watcher{local: p, pid: p.pid, name: w.name}) {
		p.receiveDown(ref, w.pid, ErrNoProcess)
	} else if p.dead.Load() { // killed meanwhile: its end has not seen the other one
		q.unwatchedBy(ref)
	}
	return ref
}

// find resolves a monitor's target on this node.
func (n *Node) find(w watch) *Self {
	if w.name != "" {
		return n.names.get(w.name)
	}
	return n.procs.get(w.pid)
}

func (p *Self) watchedBy(ref Reference, w watcher) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead.Load() {
		return false
	}
	p.related().addWatcher(ref, w)
	return true
}

func (p *Self) unwatchedBy(ref Reference) {
	p.mu.Lock()
	if p.ext != nil {
		p.ext.dropWatcher(ref)
	}
	notify := p.plain != nil && p.plain.unwatched != nil
	p.mu.Unlock()
	if notify {
		p.checkUnwatched()
	}
}

// onUnwatched calls f when the parent of a plain process does not monitor it, now or later. f must not block.
func (p *Self) onUnwatched(f func()) {
	p.mu.Lock()
	p.plain.unwatched = f
	p.mu.Unlock()
	p.checkUnwatched()
}

func (p *Self) checkUnwatched() {
	parent := p.Parent()
	p.mu.Lock()
	watched := false
	if p.ext != nil {
		for _, w := range p.ext.eachWatcher {
			watched = watched || w.pid == parent
		}
	}
	notify := p.plain.unwatched
	p.mu.Unlock()
	if !watched {
		notify()
	}
}

// Demonitor ends a monitor. Its Down message does not come any more, even if it was queued already.
func (p *Self) Demonitor(ref Reference) {
	p.mu.Lock()
	var w watch
	ok := false
	if p.ext != nil {
		if w, ok = p.ext.monitors[ref]; ok {
			delete(p.ext.monitors, ref)
		}
	}
	if !ok {
		p.flushDown(ref)
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	if w.pid.Node != p.node.name {
		p.node.demonitorRemote(p, ref, w)
		return
	}
	pausepoint.Here("demonitor: gone here, not yet there")
	if w.proc != nil {
		w.proc.unwatchedBy(ref)
	}
}

// flushDown takes a Down back out of the mailbox, with its place there. With mu held, by the process itself.
func (p *Self) flushDown(ref Reference) {
	if p.firstState == firstFull && p.first.isDown(ref) {
		p.first, p.firstState = envelope{}, firstEmpty
		return
	}
	if b := p.outer; b != nil {
		if i := b.findDown(ref); i >= 0 {
			b.remove(i)
			return
		}
	}
	if _, ok := p.mine(); !ok || p.inner == nil { // a stray goroutine must not reach into the batch
		return
	}
	if i := p.inner.findDown(ref); i >= 0 {
		p.inner.env[i] = envelope{}
		p.batch.Add(-1)
	}
}

func (e *envelope) isDown(ref Reference) bool {
	if e.rec != infoRecord {
		return false
	}
	d, ok := e.info().(Down)
	return ok && d.Monitor == ref
}

// TrapExits says whether exit signals become Exit messages instead of ending the process.
func (p *Self) TrapExits(on bool) {
	p.mu.Lock()
	p.trap = on
	p.mu.Unlock()
}

// SendExit sends an exit signal to a process, as if it were linked with the sender and that had ended so. ErrKill ends it
// whether it traps exits or not. ErrNormal is ignored unless trapped.
func SendExit(ctx context.Context, to PID, reason error) error { return sendExit(ctx, nil, to, reason) }

// sendExit is SendExit. co is nil, or the coroutine of a sender that is about to wait: see receiveDownOn.
func sendExit(ctx context.Context, co *sched.Coro, to PID, reason error) error {
	n := nodeOf(ctx)
	if n == nil {
		return &OpError{Op: "exit", To: to.String(), Err: ErrNoNode}
	}
	from := callerOf(ctx)
	reason = soundReason(reasonOrNormal(reason))
	var pid PID
	if from.self != nil && from.self.dead.Load() {
		return &OpError{Op: "exit", To: to.String(), Err: ErrKilled}
	}
	if from.self != nil {
		pid = from.self.pid
	}
	if to.Node != n.name {
		if pid.IsZero() {
			pid = PID{Node: n.name, ID: 1, Creation: n.creation}
		}
		return n.sendTerm(ctx, from, &transport.Signal{Op: transport.OpExit2, From: pid, To: to, Reason: reason})
	}
	if p := n.procs.get(to); p != nil {
		p.receiveExitOn(co, pid, reason, exitSignal)
	}
	return nil
}

type exitKind uint8

const (
	exitLink   exitKind = iota // a link broke
	exitSignal                 // SendExit was called
	exitStop                   // Stop from outside: not trapped, normal counts
)

// receiveExit is an exit signal, at the receiver.
func (p *Self) receiveExit(from PID, reason error, how exitKind) {
	p.receiveExitOn(nil, from, reason, how)
}

// receiveExitOn is receiveExit for a sender that runs on the coroutine co: see receiveDownOn.
func (p *Self) receiveExitOn(co *sched.Coro, from PID, reason error, how exitKind) {
	if how == exitStop || from.Node != p.node.name { // the user's, or made here of what came
		reason = soundReason(reason)
	}
	p.mu.Lock()
	if p.dead.Load() {
		p.mu.Unlock()
		return
	}
	if how == exitLink {
		var l *link
		if p.ext != nil {
			l = p.ext.links[from]
		}
		if l == nil {
			p.mu.Unlock()
			return
		}
		delete(p.ext.links, from)
		if !l.active {
			p.mu.Unlock()
			return
		}
	}
	if how == exitSignal && reason == ErrKill {
		p.mu.Unlock()
		p.kill(ErrKilled)
		return
	}
	if p.requestStop(from, how) {
		return
	}
	if p.trap && how != exitStop && !p.fromParent(from) {
		p.informOn(co, infoEnvelope(Exit{from, reason}))
		return
	}
	if reason == ErrNormal && how != exitStop && !(how == exitSignal && from == p.pid) && !(p.trap && p.fromParent(from)) {
		p.mu.Unlock()
		return
	}
	if p.exit != nil || p.ending { // it is ending already: only a kill is stronger
		p.mu.Unlock()
		return
	}
	p.exit, p.ownExit = reason, how == exitStop
	p.dead.v.Store(endsNow)
	if p.waiting != nil {
		p.noteInterrupted()
		p.waiting.interrupt(p.exit)
	} else if p.plain != nil {
		p.node.sched.Recall() // it may have lent its goroutine to whom it calls
	}
	wake := p.schedule(nil)
	p.mu.Unlock()
	if wake {
		p.wake(co, false)
	}
	p.cancelContext()
}

// fromParent: like a gen_server, a server that traps exits ends with its parent all the same, with Terminate. With mu held.
func (p *Self) fromParent(from PID) bool {
	return p.plain == nil && p.ext != nil && !from.IsZero() && p.ext.parent() == from
}

// receiveDown is a monitor that fires, at the watcher. The PID is the watched process's.
func (p *Self) receiveDown(ref Reference, who PID, reason error) {
	p.receiveDownOn(nil, ref, who, reason)
}

// receiveDownOn is receiveDown for a sender that runs on the coroutine co. Its worker then runs the receiver too, so no
// other has to wake up.
func (p *Self) receiveDownOn(co *sched.Coro, ref Reference, who PID, reason error) {
	if who.Node != p.node.name {
		reason = soundReason(reason)
	}
	p.mu.Lock()
	if p.dead.Load() || p.ext == nil {
		p.mu.Unlock()
		return
	}
	w, ok := p.ext.monitors[ref]
	if !ok {
		p.mu.Unlock()
		return
	}
	delete(p.ext.monitors, ref)
	if w.awaited != nil {
		p.mu.Unlock()
		w.awaited.happened(reasonOrNormal(reason), co)
		return
	}
	d := Down{Monitor: ref, PID: who, Name: w.name, Node: w.pid.Node, Reason: reasonOrNormal(reason)}
	if w.name == "" {
		d.PID = w.pid
	} else if who.ID == 0 {
		d.PID = PID{}
	}
	p.informOn(co, infoEnvelope(d))
}

// inform queues a signal's message past all bounds. It is called with mu held, and returns without it.
func (p *Self) inform(v any) { p.informEnvelope(infoEnvelope(v)) }

func (p *Self) informEnvelope(e envelope) { p.informOn(nil, e) }

func (p *Self) informOn(co *sched.Coro, e envelope) {
	if p.outer == nil && p.firstState == firstEmpty {
		p.first, p.firstState = e, firstFull
	} else {
		if p.outer == nil {
			p.outer = newBuffer()
		}
		p.outer.env = append(p.outer.env, e)
	}
	p.stats.in++
	wake := p.schedule(&e)
	p.mu.Unlock()
	if wake {
		p.wake(co, false)
	}
}

// tell tells all that a process tied to them is dead. The relations belong to the caller; mine says that it runs the process.
// Each is told by itself: what goes to another node calls methods that users wrote.
func (r *relations) tell(p *Self, reason error, mine bool, co *sched.Coro) {
	n := p.node
	pausepoint.Here("end: dead, nobody told")
	for t := range r.timers {
		t.stop()
	}
	for c, gen := range r.tickets {
		p.failCall(c, gen, reason, nil)
	}
	for ref := range r.aliases {
		n.aliases.remove(ref)
	}
	for node := range r.nodes {
		n.nodeMonitors.remove(node, p)
	}
	for ref, w := range r.monitors {
		if w.pid.Node != n.name {
			n.demonitorRemote(p, ref, w)
		} else if w.proc != nil {
			w.proc.unwatchedBy(ref)
		}
	}
	pausepoint.Here("end: monitors of others undone, links not told")
	for to, l := range r.links {
		p.guarded("exit signal", func() { r.breakLink(p, to, l, reason, mine, co) })
	}
	pausepoint.Here("end: links told, watchers not")
	for ref, w := range r.eachWatcher {
		p.guarded("monitor", func() {
			if w.run != nil {
				w.run.report(p.pid, reasonOrNormal(reason))
			} else if w.local != nil {
				w.local.receiveDownOn(co, ref, p.pid, reason)
			} else {
				n.downRemote(p, ref, w, reason, mine)
			}
		})
	}
	if r.turn != nil {
		r.turn.cancel()
	}
	if r.life != nil {
		r.life.end()
	}
}

// breakLink tells one linked process.
func (r *relations) breakLink(p *Self, to PID, l *link, reason error, mine bool, co *sched.Coro) {
	switch {
	case p.starting.Load() != nil && to == r.parent() && to.Node == p.node.name: // the spawner is told by the error
		p.unlinkHere(to)
	case to.Node != p.node.name:
		if l.active {
			p.node.exitRemote(p, to, reason, mine)
		}
	default:
		if q := p.node.procs.get(to); q != nil {
			q.receiveExitOn(co, p.pid, reason, exitLink)
		}
	}
}
