// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/restart"
)

// A PoolServer leads if no host has refused it. It stores nothing that the hosts do not know, so a new one adopts the
// running workers. One that is refused exits if it is a stand-in, and otherwise stands by, and tries again each second.
// Both sides of a partition have a coordinator. When they meet, each slot keeps its older worker.

// standInBackoff replaces the intensity of a stand-in, which has no supervisor to restart it.
var standInBackoff = restart.Backoff{First: 100 * time.Millisecond, Longest: 10 * time.Second}

var (
	errDeposed  = errors.New("the pool has another coordinator")
	errDetached = errors.New("the host no longer follows this coordinator")
)

// member is a node to which a coordinator has tried to attach.
type member struct {
	state    memberState
	monitor  banyan.Reference // of its host; valid if attached
	declared bool             // valid if attached: it can run a stand-in
	stopping bool             // valid if attached
	retryAt  time.Time        // valid if detached
}

type memberState uint8

const (
	detached memberState = iota
	attached
	hostless // it is of an earlier release, or does not import this package
)

func callPool[R any, Q banyan.Query[*PoolServer, R]](
	ctx context.Context, pid banyan.PID, q Q, opts ...banyan.CallOption,
) (r R, err error) {
	ref, err := banyan.RefOf[*PoolServer](banyan.NodeOf(ctx), pid)
	if err != nil {
		return r, err
	}
	return banyan.Call(ctx, ref, q, opts...)
}

// castPool neither connects nor waits, so the sender must repeat a cast that has failed.
func castPool[M banyan.Note[*PoolServer]](self *banyan.Self, pid banyan.PID, m M) error {
	ref, err := banyan.RefOf[*PoolServer](self.Node(), pid)
	if err != nil {
		return err
	}
	return banyan.Cast(banyan.NoWait(self), ref, m)
}

func newStandIn(self *banyan.Self, c poolConfig) (*PoolServer, error) {
	if c.backoff == nil {
		c.backoff = &standInBackoff
	}
	p, err := newPoolServer(self, c)
	if err != nil {
		return nil, err
	}
	p.standIn = true
	hooks.Do(self, func() { p.takeLead(self) }) // not now, because its host waits for this constructor
	return p, nil
}

// takeNameFromStandIn frees the name of a pool for a supervised server.
func takeNameFromStandIn(n *banyan.Node, pool string) {
	host, hosted := n.Whereis(hostName(pool))
	pid, _ := n.Whereis(banyan.Atom(pool))
	if info, _ := n.Info(pid); hosted && info.Parent == host {
		n.Unregister(banyan.Atom(pool))
	}
}

// takeLead tries to become the coordinator of a running pool.
func (p *PoolServer) takeLead(self *banyan.Self) {
	if !p.claim(self) {
		return
	}
	if p.standIn {
		_ = self.Node().Register(banyan.Atom(p.cfg.name), self.PID()) // a supervised one that stands by may have the name
	}
	logqueue.Of(self.Node()).Info("pool coordinator failed over", "pool", p.cfg.name, "workers", len(p.byPID))
	p.continuePool(self)
	p.soon(self, 0)
}

// claim attaches to all hosts, and reports whether none has refused.
func (p *PoolServer) claim(self *banyan.Self) bool {
	p.leads = true
	p.attachAll(self)
	if p.leads {
		p.standBy(self, banyan.PID{})
	}
	return p.leads && !self.Ending()
}

// continuePool follows a claim. It publishes the adopted workers, and leaves the missing ones to fill.
func (p *PoolServer) continuePool(self *banyan.Self) {
	for i, s := range p.slots {
		p.slots[i].waiting = !p.running(s.pid)
	}
	p.publishAll(self)
}

// attachAll attaches to the connected nodes that are new. Its own comes first, so that a refusal costs no message.
func (p *PoolServer) attachAll(self *banyan.Self) {
	nodes := slices.Sorted(slices.Values(self.Node().BanyanNodes()))
	for _, node := range slices.Insert(nodes, 0, self.Node().Name()) {
		p.attachIfDue(self, node)
	}
	if p.wasStopped {
		self.Stop(banyan.ErrShutdown)
	}
}

func (p *PoolServer) attachIfDue(self *banyan.Self, node banyan.Atom) {
	if p.leads && !self.Ending() && !time.Now().Before(p.members[node].retryAt) {
		_ = p.attach(self, node) // it is tried again at retryAt
	}
}

// attach makes the host of a node follow this coordinator, and adopts its workers.
func (p *PoolServer) attach(self *banyan.Self, node banyan.Atom) error {
	if p.members[node].state != detached {
		return nil
	}
	began := time.Now()
	ctx, stop := whileItAnswers(self, node, pingTime)
	defer stop()
	a, err := callHost[attachment](ctx, p.cfg.name, node, attach{claim{self.PID(), p.standIn}})
	switch {
	case errors.Is(err, banyan.ErrNotRegistered):
		p.members[node] = member{state: hostless}
		return nil
	case err != nil:
		p.members[node] = member{retryAt: time.Now().Add(max(badFor, tooLong*time.Since(began)))}
		return silenceOr(ctx, self, err)
	case a.Coordinator != self.PID():
		p.stepDown(self, a.Coordinator)
		return errDeposed
	}
	p.members[node] = member{state: attached, monitor: self.Monitor(a.Host), declared: a.Declared}
	p.wasStopped = p.wasStopped || a.Stopped
	for _, w := range a.Workers {
		p.adopt(self, w)
	}
	// A node that has just started knows only some others. Without their workers, it would move keys out of order.
	for _, other := range a.Others {
		p.attachIfDue(self, other)
	}
	if !p.leads {
		return errDeposed
	}
	p.publishTo(self, node, 0, p.bySlot())
	return nil
}

// workerStarted reports each new worker.
type workerStarted struct{ Worker workerInfo }

// Cast adopts a worker that the coordinator has not waited for.
func (m workerStarted) Cast(p *PoolServer, self *banyan.Self) error {
	if p.leads {
		p.adopt(self, m.Worker)
	}
	return nil
}

// adopt gives a running worker its slot, or dismisses it.
func (p *PoolServer) adopt(self *banyan.Self, w workerInfo) {
	if _, leaves := p.leaving[w.PID]; leaves || p.running(w.PID) {
		return
	}
	p.monitors[w.PID] = self.Monitor(w.PID)
	if w.Slot < 0 || w.Slot >= len(p.slots) {
		p.dismiss(self, dismiss{PID: w.PID})
		return
	}
	const why = "it was running when the coordinator reached its node"
	switch s := p.slots[w.Slot]; {
	case !p.running(s.pid):
		p.place(self, w, why)
	case s.predecessor == w.PID:
		p.dismiss(self, dismiss{PID: w.PID, Successor: s.pid, Inherits: true})
	case w.Predecessor == s.pid || w.Started < s.started:
		p.place(self, w, why)
		p.dismiss(self, dismiss{PID: s.pid, Successor: w.PID, Inherits: w.Predecessor == s.pid})
	default:
		p.dismiss(self, dismiss{PID: w.PID, Successor: s.pid})
	}
}

// bySlot returns the workers that run, with zeros for the other slots.
func (p *PoolServer) bySlot() []banyan.PID {
	pids := make([]banyan.PID, len(p.slots))
	for pid, i := range p.byPID {
		pids[i] = pid
	}
	return pids
}

func (p *PoolServer) publishAll(self *banyan.Self) {
	p.published = true
	p.publish(self, 0, p.bySlot()...)
}

func (p *PoolServer) publish(self *banyan.Self, first int, pids ...banyan.PID) {
	for node := range p.members {
		p.publishTo(self, node, first, pids)
	}
}

func (p *PoolServer) publishTo(self *banyan.Self, node banyan.Atom, first int, pids []banyan.PID) {
	if !p.published || p.members[node].state != attached {
		return
	}
	err := banyan.Cast(banyan.NoWait(self), hostAt(p.cfg.name, node), placed{self.PID(), len(p.slots), first, pids})
	if err != nil { // the next attach sends all slots
		p.detach(self, node)
	}
}

// detach forgets an attached host, so that the next attach asks it again.
func (p *PoolServer) detach(self *banyan.Self, node banyan.Atom) {
	self.Demonitor(p.members[node].monitor)
	delete(p.members, node)
}

// deposed says that a host has accepted a better coordinator.
type deposed struct{ By banyan.PID }

// Cast gives up the other hosts too.
func (m deposed) Cast(p *PoolServer, self *banyan.Self) error {
	if p.leads {
		p.stepDown(self, m.By)
	}
	return nil
}

func (p *PoolServer) stepDown(self *banyan.Self, leader banyan.PID) {
	p.resign(self, resign{})
	if p.standIn {
		self.Stop(banyan.ErrShutdown)
		return
	}
	p.standBy(self, leader)
}

// resign gives up all hosts, and leaves their workers running.
func (p *PoolServer) resign(self *banyan.Self, m resign) {
	m.By = self.PID()
	p.releaseHostless(self)
	for node, member := range p.members {
		if member.state == attached {
			self.Demonitor(member.monitor)
			// If this fails, the host learns of it from the next coordinator, or from the exit of this one.
			_ = sendWhileFull(p.node.Context(context.Background()), maxSilence, func() error {
				return banyan.Cast(banyan.Within(self, maxSilence), hostAt(p.cfg.name, node), m)
			})
		}
	}
	for _, monitor := range p.monitors {
		self.Demonitor(monitor)
	}
	p.leads, p.published = false, false
	clear(p.members)
	clear(p.monitors)
	clear(p.byPID)
	clear(p.perNode)
	clear(p.leaving)
	clear(p.slots)
}

// standBy replaces the coordinator that this server waits for. leader is zero if it leads itself.
func (p *PoolServer) standBy(self *banyan.Self, leader banyan.PID) {
	if leader == p.leader {
		return
	}
	if !p.leader.IsZero() {
		self.Demonitor(p.leaderMonitor)
	}
	p.leader, p.leaderMonitor = leader, banyan.Reference{}
	p.announced = false
	if !leader.IsZero() {
		p.leaderMonitor = self.Monitor(leader)
		p.announce(self)
	}
}

// announce tells the coordinator that this server stands by, unless it has been told.
func (p *PoolServer) announce(self *banyan.Self) {
	if !p.leader.IsZero() && !p.announced {
		p.announced = castPool(self, p.leader, standingBy{self.PID()}) == nil
	}
}

// standingBy tells a coordinator that another node supervises the pool too.
type standingBy struct{ PID banyan.PID }

// Cast makes it a follower, so that it can pass the moves on to its own.
func (m standingBy) Cast(p *PoolServer, self *banyan.Self) error {
	for _, f := range p.followers {
		if f.pid == m.PID {
			return nil
		}
	}
	p.followers[self.Monitor(m.PID)] = &follower{pid: m.PID, standsBy: true}
	return nil
}

// down handles the exit of a worker, a host, a follower or the coordinator.
func (p *PoolServer) down(self *banyan.Self, m banyan.Down) error {
	delete(p.followers, m.Monitor)
	switch {
	case m.Monitor == p.leaderMonitor:
		p.standBy(self, banyan.PID{})
		p.takeLead(self)
	case m.Monitor == p.members[m.PID.Node].monitor:
		delete(p.members, m.PID.Node)
	case m.Monitor == p.monitors[m.PID]:
		return p.exited(self, m.PID, m.Reason)
	}
	return nil
}

// nodes is the list of nodes, with the nodes that have said themselves that they are leaving.
func (p *PoolServer) nodes() []NodeInfo {
	list := slices.Clone(p.cfg.nodes.List())
	for i, n := range list {
		if p.members[n.Name].stopping || p.node.Draining(n.Name) {
			list[i].State = Draining
		}
	}
	return list
}

// spawn starts a worker on a node to which the coordinator is attached.
func (p *PoolServer) spawn(self *banyan.Self, node banyan.Atom, w workerInfo) (banyan.PID, error) {
	ctx, stop := whileItAnswers(self, node, pingTime)
	defer stop()
	if p.members[node].state == hostless {
		pid, err := p.cfg.spawnLinked(banyan.Within(ctx, p.cfg.remoteStartTimeout()), node)
		return pid, silenceOr(ctx, self, err)
	}
	m := startWorker{By: self.PID(), Slot: w.Slot, Predecessor: w.Predecessor, Timeout: p.cfg.startTimeout}
	timeout := forever
	if node != self.Node().Name() {
		m.Timeout, timeout = p.cfg.remoteStartTimeout(), p.cfg.remoteStartTimeout()
	}
	pid, err := banyan.Call(ctx, hostAt(p.cfg.name, node), m, banyan.Timeout(timeout))
	if op, ok := err.(*banyan.OpError); ok && op.Op == "call" && gone(err) && ctx.Err() == nil {
		err = fmt.Errorf("%w: %w", banyan.ErrNodeStopped, err) // the host has exited, and no constructor has failed
	}
	if err != nil {
		return pid, silenceOr(ctx, self, err)
	}
	p.monitors[pid] = self.Monitor(pid)
	return pid, nil
}
