// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pausepoint"
	"github.com/banyan-go/banyan/internal/repeated"
	"github.com/banyan-go/banyan/supervisor"
)

// PoolServer is the state of a pool's coordinator: see Pool. All of it belongs to the pool's process.
// Invariant: byPID has the slots that run; leaving has the workers that were moved away and have not ended.
type PoolServer struct {
	cfg     poolConfig
	node    *banyan.Node
	standIn bool // its host has started it, and it has no supervisor

	leads         bool       // see poollead.go; only then does it have workers and members
	published     bool       // the hosts have been sent all slots
	wasStopped    bool       // a node has stopped the pool while this stand-in could not be reached
	leader        banyan.PID // the coordinator, if this server stands by
	leaderMonitor banyan.Reference
	announced     bool // leader has been sent a standingBy
	members       map[banyan.Atom]member
	monitors      map[banyan.PID]banyan.Reference // of the workers that have a host

	restarts  restartLog
	slots     []slot
	delays    []slotDelay // by slot
	byPID     map[banyan.PID]int
	perNode   map[banyan.Atom]int // counts byPID, because each start needs it; has no zeros
	leaving   map[banyan.PID]dismissal
	bad       map[banyan.Atom]nodeFailure
	moving    bool                           // a balance message is on its way
	followers map[banyan.Reference]*follower // by their monitors
	crashes   repeated.Series                // of workers
	reminding bool                           // a remind is on its way
}

// slot is one worker that there is to be.
type slot struct {
	pid     banyan.PID // zero while it does not run
	why     string
	waiting bool      // for a node that may have it: see fill
	due     time.Time // when its backoff is over; zero unless it waits for that

	// Valid while it runs: see workerInfo.
	predecessor banyan.PID
	started     int64
}

// nodeFailure is why a node was not able to start a worker, and until when it is not asked again.
type nodeFailure struct {
	why   string
	until time.Time
}

// look is how often a pool looks whether all is well, whatever it has heard.
const look = time.Second

// badFor is how long a node that failed is passed over; tooLong: and at least so many times what that took, since the
// pool stands still meanwhile.
const (
	badFor  = time.Second
	tooLong = 8
)

// What the pool sends to itself.
type (
	balanceNow struct{}
	lookNow    struct{}
	retry      struct{ slot int }
	remind     struct{}
)

func newPoolServer(self *banyan.Self, c poolConfig) (*PoolServer, error) {
	if err := c.options.Validate(); err != nil {
		return nil, err
	}
	if c.backoff != nil && c.backoff.Validate() != nil {
		return nil, fmt.Errorf("pool %s: %w: %w", c.name, banyan.ErrBadArgument, c.backoff.Validate())
	}
	if c.plan.size < 0 {
		return nil, fmt.Errorf("pool %s: %w: its size is %d, it must not be negative", c.name, banyan.ErrBadArgument, c.plan.size)
	}
	if c.nodes == nil {
		nodes := nodesOf(self.Node(), false)
		nodes.needsZones = c.plan.zones || c.plan.where != nil
		c.nodes = nodes
	}
	registerOps(self.Node())
	p := &PoolServer{
		cfg: c, node: self.Node(), slots: make([]slot, c.plan.size), byPID: map[banyan.PID]int{},
		leaving: map[banyan.PID]dismissal{}, followers: map[banyan.Reference]*follower{}, bad: map[banyan.Atom]nodeFailure{},
		perNode: map[banyan.Atom]int{}, members: map[banyan.Atom]member{}, monitors: map[banyan.PID]banyan.Reference{},
		delays:   make([]slotDelay, c.plan.size),
		restarts: restartLog{intensity: c.options.Intensity, period: c.options.Period, aside: map[banyan.Atom]exclusion{}},
	}
	self.MonitorNodes(true)
	if clock, pid := doze.Of(self.Node()), self.PID(); clock != nil {
		self.Go(clock.Repeat(look, func(ctx context.Context) { _ = banyan.Send(ctx, pid, lookNow{}) }))
	} else {
		self.Every(look, lookNow{})
	}
	return p, c.nodes.Watch(self)
}

// startPool is the constructor of a supervised server.
func startPool(self *banyan.Self, c poolConfig) (*PoolServer, error) {
	p, err := newPoolServer(self, c)
	if err != nil {
		return nil, err
	}
	directoryOf(p.node, c.name).own.Store(&c)
	if err := p.begin(self); err != nil {
		p.stopAll(p.node.Context(context.Background()), self)
		return nil, err
	}
	return p, nil
}

// begin starts all workers, unless the pool is running already.
func (p *PoolServer) begin(self *banyan.Self) error {
	if !p.claim(self) {
		return nil
	}
	if len(p.byPID) == 0 {
		for i := range p.slots {
			if err := p.start(self, i, "the pool started"); err != nil {
				return err
			}
		}
	}
	if p.leads {
		p.continuePool(self)
	}
	return nil
}

// count is the workers of each node.
func (p *PoolServer) count() map[banyan.Atom]int { return maps.Clone(p.perNode) }

func (p *PoolServer) addWorker(pid banyan.PID, slot int) {
	if !p.running(pid) {
		p.perNode[pid.Node]++
	}
	p.byPID[pid] = slot
}

func (p *PoolServer) removeWorker(pid banyan.PID) {
	if !p.running(pid) {
		return
	}
	delete(p.byPID, pid)
	p.perNode[pid.Node]--
	if p.perNode[pid.Node] == 0 {
		delete(p.perNode, pid.Node)
	}
}

// failures are the nodes to be passed over.
func (p *PoolServer) failures() map[banyan.Atom]string {
	now := time.Now()
	list := map[banyan.Atom]string{}
	for node, f := range p.bad {
		if now.After(f.until) {
			delete(p.bad, node)
			continue
		}
		list[node] = f.why
	}
	for node := range p.restarts.aside {
		if p.restarts.isAside(node, now) && list[node] == "" {
			list[node] = "it is set aside, because its workers keep crashing"
		}
	}
	return list
}

// noStart is why no node has started a worker. It is ErrNoNode.
type noStart struct {
	pool   string
	passed []string // nodes that were not asked, and why
	errs   []error  // of those that were
	failed bool     // a constructor has run, and failed: what is waited for otherwise is a node, or the way to one
}

// Error names each node.
func (e *noStart) Error() string {
	why := append([]string(nil), e.passed...)
	for _, err := range e.errs {
		why = append(why, fmt.Sprint(err))
	}
	if len(why) == 0 {
		why = []string{"there is none"}
	}
	return fmt.Sprintf("pool %s: %v: %s", e.pool, ErrNoNode, strings.Join(why, "; "))
}

// Unwrap gives ErrNoNode, and what the nodes said.
func (e *noStart) Unwrap() []error { return append([]error{ErrNoNode}, e.errs...) }

// isVacant reports whether this server must start the worker of a slot. It may have adopted one, or been deposed.
func (p *PoolServer) isVacant(i int) bool { return p.leads && !p.running(p.slots[i].pid) }

// start starts the worker of a slot on the node with most room that can.
func (p *PoolServer) start(self *banyan.Self, i int, why string) error {
	if !p.isVacant(i) {
		return nil
	}
	none := &noStart{pool: p.cfg.name}
	for _, c := range p.cfg.plan.candidates(p.nodes(), p.count(), p.failures()) {
		if !c.Fit {
			none.passed = append(none.passed, string(c.Node)+": "+c.Why)
			continue
		}
		began := time.Now()
		err := p.startAt(self, i, c.Node, why+"; of the nodes, "+c.Why)
		if !p.isVacant(i) {
			return nil
		}
		if self.Ending() {
			return err
		}
		none.errs = append(none.errs, err)
		if p.constructorFailed(self, c.Node, err, time.Since(began)) {
			none.failed = true
			if p.cfg.backoff != nil { // the slot waits, so other slots need not avoid the node
				delete(p.bad, c.Node)
			}
		}
	}
	return none
}

// constructorFailed tells the failure of a worker's constructor from that of its node, or of the way to it.
func (p *PoolServer) constructorFailed(self *banyan.Self, node banyan.Atom, err error, took time.Duration) bool {
	switch here := self.Node(); {
	case errors.Is(err, banyan.ErrNodeStopped), errors.Is(err, banyan.ErrNotRegistered), errors.Is(err, errDetached):
		return false
	case node == here.Name():
		return true
	case errors.Is(err, banyan.ErrTimeout) && took >= p.cfg.remoteStartTimeout():
		return false
	default:
		return !errors.Is(err, banyan.ErrNoConnection) && slices.Contains(here.Nodes(), node)
	}
}

// startAt starts the worker of a slot on a node, and dismisses the one that the slot has.
func (p *PoolServer) startAt(self *banyan.Self, i int, node banyan.Atom, why string) error {
	began := time.Now()
	old := p.slots[i].pid
	moves := p.running(old)
	w := workerInfo{Slot: i}
	err := p.attach(self, node)
	if err == errDeposed || p.slots[i].pid != old { // the slot has adopted a worker
		return err
	}
	if moves && !p.isHostless(old) && p.members[node].state == attached {
		w.Predecessor = old
	}
	if err == nil {
		w.PID, err = p.spawn(self, node, w)
	}
	if errors.Is(err, errDetached) { // the reason waits in the mailbox, which a pool that is starting does not read
		p.detach(self, node)
		if p.attach(self, node) == errDeposed {
			return errDeposed
		}
	}
	if err != nil {
		p.bad[node] = nodeFailure{"it could not start a worker: " + fmt.Sprint(err), time.Now().Add(max(badFor, tooLong*time.Since(began)))}
		return err
	}
	pausepoint.Here("pool: worker started, not published")
	w.Started = time.Now().UnixNano()
	p.place(self, w, why)
	if moves {
		p.dismiss(self, dismiss{PID: old, Successor: w.PID, Inherits: !w.Predecessor.IsZero()})
	}
	return nil
}

// place gives a slot to a worker.
func (p *PoolServer) place(self *banyan.Self, w workerInfo, why string) {
	i := w.Slot
	old := p.slots[i].pid
	p.removeWorker(old)
	p.slots[i] = slot{pid: w.PID, why: why, predecessor: w.Predecessor, started: w.Started}
	p.delays[i].node, p.delays[i].startedAt = w.PID.Node, time.Now()
	p.addWorker(w.PID, i)
	p.publish(self, i, w.PID)
	m := Moved{p.cfg.name, i, old, w.PID, why}
	p.toldUser(self, m)
	p.tell(self, m)
}

// Info hears of ends, and of nodes.
func (p *PoolServer) Info(self *banyan.Self, m any) error {
	switch m := m.(type) {
	case banyan.Exit:
		return p.exited(self, m.From, m.Reason)
	case banyan.Down:
		return p.down(self, m)
	case Moved: // from the coordinator
		if !p.leads {
			p.tell(self, m)
		}
	case backoffOver:
		if err := p.start(self, m.slot, "it was restarted after its backoff"); err != nil {
			return p.failed(self, m.slot, err)
		}
	case retry:
		if p.isVacant(m.slot) {
			return p.restart(self, m.slot, "", "its restart is tried again")
		}
	case banyan.NodeDown:
		if p.members[m.Node].state != attached { // it may return with another release
			delete(p.members, m.Node)
		}
		p.soon(self, 0)
	case banyan.NodeUp:
		p.announce(self)
		p.attachAll(self)
		p.soon(self, 0)
	case lookNow:
		p.announce(self)
		p.repeatDismissals(self)
		p.soon(self, 0)
	case nodesChanged, banyan.NodeDraining:
		p.soon(self, 0)
	case balanceNow:
		p.moving = false
		p.balance(self)
	case remind:
		p.remind(self)
	}
	return nil
}

// soon has the balance looked at.
func (p *PoolServer) soon(self *banyan.Self, d time.Duration) {
	if !p.moving {
		p.moving = true
		self.SendAfter(d, balanceNow{})
	}
}

func (p *PoolServer) exited(self *banyan.Self, pid banyan.PID, reason error) error {
	delete(p.monitors, pid)
	delete(p.leaving, pid)
	i, ours := p.byPID[pid]
	if !ours {
		return nil
	}
	p.removeWorker(pid)
	p.publish(self, i, banyan.PID{})
	if why, lost := p.withItsNode(self, pid.Node, reason); lost { // not its own fault, so not counted
		p.slots[i] = slot{pid: pid, why: why}
		p.bad[pid.Node] = nodeFailure{why + " a moment ago", time.Now().Add(badFor)}
		logqueue.Of(self.Node()).Warn("worker lost with its node", "pool", p.cfg.name, "slot", i, "pid", pid.String(), "why", why)
		if err := p.start(self, i, why+": "+string(pid.Node)); err != nil {
			return p.failed(self, i, err)
		}
		p.soon(self, badFor)
		return nil
	}
	why := "it ended"
	if reason != nil {
		why += ": " + fmt.Sprint(reason)
	}
	if banyan.Abnormal(reason) {
		if times, say := p.crashes.Count(guard.ErrorText(reason), time.Now()); say {
			logqueue.Of(self.Node()).Error("worker crashed", "pool", p.cfg.name, "slot", i, "pid", pid.String(), "reason", guard.ErrorText(reason), "times", times)
		}
	}
	p.slots[i] = slot{pid: pid, why: why}
	if p.cfg.backoff != nil {
		p.restartLater(self, i, time.Since(p.delays[i].startedAt))
		return nil
	}
	return p.restart(self, i, pid.Node, why)
}

// withItsNode reports whether a worker ended because its node did, or was lost. A node that stops tells each of its processes to shut
// down; this one is passed over for a while then, so that a worker which always ends so is not started without end.
func (p *PoolServer) withItsNode(self *banyan.Self, node banyan.Atom, reason error) (why string, lost bool) {
	switch {
	case !banyan.Abnormal(reason) && (errors.Is(reason, ErrMoved) || errors.Is(reason, ErrRemoved)):
		return "its node has left the pool", true
	case node == self.Node().Name():
		return "", false
	case reason == banyan.ErrNoConnection: // and no error of its own that only wraps it
		return "the connection to its node was lost", true
	case !banyan.Abnormal(reason) && errors.Is(reason, banyan.ErrShutdown): // a crash may wrap it, too
		return "its node told it to shut down", true
	case reason == banyan.ErrKilled && self.Node().Draining(node):
		return "its node is leaving, and killed it", true
	}
	return "", false
}

// restart starts the worker of a slot again, after it has exited on a node. An error stops the pool.
func (p *PoolServer) restart(self *banyan.Self, i int, node banyan.Atom, why string) error {
	culprit, ok := p.restarts.add(node, time.Now(), p.replaceable)
	if !ok {
		logqueue.Of(self.Node()).Error("restart intensity reached", "pool", p.cfg.name, "slot", i,
			"restarts", p.cfg.options.Intensity, "period", p.cfg.options.Period, "outcome", "the pool ends")
		return banyan.Shutdown(fmt.Errorf("pool %q: %w", p.cfg.name, supervisor.ErrIntensity))
	}
	if culprit != "" {
		logqueue.Of(self.Node()).Warn("node is set aside because its workers keep crashing", "pool", p.cfg.name,
			"target", string(culprit), "for", p.restarts.aside[culprit].length)
	}
	if err := p.start(self, i, why); err != nil {
		return p.failed(self, i, err)
	}
	return nil
}

// replaceable reports whether any other node may have workers.
func (p *PoolServer) replaceable(node banyan.Atom) bool {
	nodes := p.cfg.plan.candidates(p.nodes(), p.count(), p.failures())
	return slices.ContainsFunc(nodes, func(c Candidate) bool { return c.Fit && c.Node != node })
}

// failed has a start tried again a little later. If a constructor failed each try counts as a restart, as in a
// supervisor. If no node was fit, or none could be reached, the slot waits for one: that is no crash, however long it
// takes. With Backoff, a try after a failed constructor waits for that, and is not counted.
func (p *PoolServer) failed(self *banyan.Self, i int, err error) error {
	if self.Ending() {
		return banyan.ErrShutdown
	}
	var none *noStart
	if errors.As(err, &none) && !none.failed {
		if !p.slots[i].waiting {
			logqueue.Of(self.Node()).Warn("worker waits for a node", "pool", p.cfg.name, "slot", i, "why", err.Error())
		}
		p.slots[i] = slot{why: err.Error(), waiting: true}
		return nil
	}
	logqueue.Of(self.Node()).Error("worker not started", "pool", p.cfg.name, "slot", i, "error", err.Error())
	p.slots[i] = slot{why: err.Error()}
	if p.cfg.backoff != nil {
		p.restartLater(self, i, 0)
		return nil
	}
	self.SendAfter(badFor, retry{i})
	return nil
}

// fill starts the workers that wait for a node. When one finds none the others would not either.
func (p *PoolServer) fill(self *banyan.Self) {
	for i := range p.slots {
		if !p.slots[i].waiting {
			continue
		}
		if err := p.start(self, i, "a node may have it again"); err != nil {
			_ = p.failed(self, i, err) // an error: the process is ending anyway
		}
		if p.slots[i].waiting || self.Ending() {
			return
		}
	}
}
