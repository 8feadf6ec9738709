// SPDX-License-Identifier: Apache-2.0

package global

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// server is the process global_name_server: it hands events to the core and does what that says. It never waits: who waits
// are the locker, the registrar, and a process for each lock.
type server struct {
	table   *table
	core    *core
	box     outbox
	locker  banyan.PID
	clerk   banyan.PID // registers names
	refs    map[banyan.PID]banyan.Reference
	waits   map[int]wait                            // for Sync
	foreign map[int]foreignWait                     // the same, of callers from other nodes
	holders map[banyan.PID][]banyan.Later[struct{}] // processes that hold locks, and who has asked them to give these back
	dialing map[atom]bool
	lastID  int
	owing   bool
	putOff  int // questions that wait until names are not being changed
	limits  limits
	hidden  map[atom]hiddenPeer // nil on a visible node
	strict  bool                // all nodes are taken for Erlang's
	refused uint64              // the node's count of messages that did not fit, when it was last looked at
}

// server1 is the server of the calling node.
var server1 = banyan.At[*server](serverName, "")

// table holds the names of a node, as everybody there reads them.
type table struct {
	mu   sync.RWMutex
	core *core // written by the server's process, under mu
	pid  banyan.PID
}

// tables holds the table of each node of this program, until the node stops.
var tables sync.Map // *banyan.Node to *table

func tableOf(n *banyan.Node) *table {
	v, had := tables.LoadOrStore(n, &table{})
	if !had {
		n.AtStop(func(context.Context) { tables.Delete(n) })
	}
	return v.(*table)
}

// begin gives the table to a server. again: another one had it before.
func (t *table) begin(c *core, pid banyan.PID) (again bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	again = t.core != nil
	t.core, t.pid = c, pid
	return again
}

// wait is a caller of Sync.
type wait struct {
	done  banyan.Later[struct{}]
	until time.Time
}

// foreignWait is one of another node. Whether it has given up is not told.
type foreignWait struct {
	done  banyan.Later[any]
	until time.Time
}

const foreignWithin = time.Hour

// expireWaits forgets callers that have given up.
func (s *server) expireWaits(now time.Time) {
	for id, w := range s.waits {
		if now.After(w.until) {
			delete(s.waits, id)
			delete(s.core.waiting, id)
		}
	}
	for id, w := range s.foreign {
		if now.After(w.until) {
			_ = w.done.Fail(banyan.ErrTimeout)
			delete(s.foreign, id)
			delete(s.core.waiting, id)
		}
	}
}

type (
	retry     struct{}
	tick      struct{}
	check     struct{}
	reconnect struct{ nodes []atom }
	gone      struct{ pid banyan.PID }
	askAgain  struct{ question any }
	arrived   struct {
		node atom
		ok   bool
	}
)

// Immutable marks it as safe to share.
func (reconnect) Immutable() {}

const (
	retryAfter     = 50 * time.Millisecond // until a link that was full is tried again
	tickEvery      = time.Minute
	checkEvery     = 10 * time.Second // between looks for messages that were lost
	connectWithin  = 10 * time.Second
	reconnectAfter = 5 * time.Second // when the server has ended and begins anew
)

func (c Config) start(_ context.Context, self *banyan.Self) (*server, error) {
	n := self.Node()
	s := &server{refs: map[banyan.PID]banyan.Reference{}, waits: map[int]wait{}, foreign: map[int]foreignWait{},
		holders: map[banyan.PID][]banyan.Later[struct{}]{}, dialing: map[atom]bool{}, limits: c.limits(), strict: c.strict,
		refused: n.Stats().Overflows}
	var err error
	s.table = tableOf(n)
	if s.locker, err = banyan.Go(self, runLocker, banyan.Linked(), banyan.Mailbox(mailbox)); err != nil {
		return nil, err
	}
	if s.clerk, err = banyan.Go(self, runClerk, banyan.Linked()); err != nil {
		return nil, err
	}
	tag, extension := rand.Int64N(1<<40), rand.Int64N(1<<27)
	s.core = newCore(n.Name(), s.locker, s.limits, c.AllowOverlappingPartitions, tag, extension<<32+int64(n.Creation())-1<<59)
	again := s.table.begin(s.core, self.PID())
	exportResolve(n)
	self.MonitorNodes(true)
	self.Every(tickEvery, tick{})
	if clock, pid := doze.Of(n), self.PID(); clock != nil {
		self.Go(clock.Repeat(checkEvery, func(ctx context.Context) { _ = banyan.Send(ctx, pid, check{}) }))
	} else {
		self.Every(checkEvery, check{})
	}
	if isHidden(n) {
		return s, s.startHidden(self)
	}
	visible := n.VisibleNodes()
	if again && len(visible) > 0 {
		// The others believe that we know names and locks, which went with the former server: let them forget us first.
		s.anew(self, visible...)
		return s, nil
	}
	for _, node := range visible {
		s.step(self, func() { s.core.linkUp(node) })
	}
	return s, nil
}

// step lets the core take an event, and does what it says.
func (s *server) step(self *banyan.Self, event func()) {
	s.table.mu.Lock()
	event()
	s.table.mu.Unlock()
	pausepoint.Here("global: names or locks changed, nobody told")
	for _, e := range s.core.take() {
		s.do(self, e)
	}
	if s.box.queued > 0 && !s.owing {
		s.owing = true
		self.SendAfter(retryAfter, retry{})
	}
}

func (s *server) do(self *banyan.Self, e effect) {
	n := self.Node()
	switch e.kind {
	case doInfo, doCast, doHello:
		if !isAck(e) || slices.Contains(n.BanyanNodes(), e.node) {
			s.box.send(self, e)
		}
	case doLocker:
		s.box.locker(e.msg, s.tellLocker(self))
	case doConnect:
		s.connect(self, e.node)
	case doDisconnect:
		n.Disconnect(e.node)
	case doAnew:
		s.anew(self, e.node)
	case doWatch:
		if e.pid.Node == n.Name() || slices.Contains(n.Nodes(), e.pid.Node) {
			s.refs[e.pid] = self.Monitor(e.pid)
		} else { // a monitor would make a link
			self.SendAfter(0, gone{e.pid}) // a timer: those always find room
		}
	case doUnwatch:
		self.Demonitor(s.refs[e.pid])
		delete(s.refs, e.pid)
	case doResolve:
		if _, err := banyan.Go(self, func(self *banyan.Self) error { return resolveAll(self, e) }, banyan.Linked()); err != nil {
			logqueue.Of(n).Error("global: clashes cannot be resolved now", "node", string(e.node), "error", err)
			self.SendAfter(time.Second, e) // the other side waits, with the global lock
		}
	case doSynced:
		_ = s.waits[e.id].done.Reply(struct{}{}) // or that of a foreign caller; who has given up is not missed
		_ = s.foreign[e.id].done.Reply(atom("ok"))
		delete(s.waits, e.id)
		delete(s.foreign, e.id)
	case doLog:
		logqueue.Of(n).Warn("global: "+e.text, "peer", string(e.node))
	}
}

// anew ends links, and makes them again later: both sides then meet as strangers, and tell each other all.
func (s *server) anew(self *banyan.Self, nodes ...atom) {
	for _, node := range nodes {
		self.Node().Disconnect(node)
	}
	self.SendAfter(reconnectAfter, reconnect{nodes})
}

// peers are the nodes that there are links to.
func (s *server) peers(n *banyan.Node) map[atom]peer {
	t, ok := n.Transport().(interface{ Links() []dist.LinkInfo })
	if !ok || s.strict {
		return nil
	}
	m := map[atom]peer{}
	for _, l := range t.Links() {
		m[l.Node] = peer{l.Banyan, l.Creation}
	}
	return m
}

func (s *server) tellLocker(self *banyan.Self) func(lockerMsg) {
	return func(m lockerMsg) {
		if err := banyan.Send(self, s.locker, m); err != nil { // without it nothing goes on: begin anew
			self.Stop(fmt.Errorf("global: the locker cannot be told: %w", err))
		}
	}
}

// connect makes a link, on a goroutine, and tells how it went. There are no more attempts at once than nodes may be known.
func (s *server) connect(self *banyan.Self, node atom) {
	if s.dialing[node] {
		return
	}
	if len(s.dialing) >= s.limits.nodes {
		self.SendAfter(reconnectAfter, reconnect{[]atom{node}})
		return
	}
	s.dialing[node] = true
	n, pid := self.Node(), self.PID()
	self.Go(func(ctx context.Context) error {
		cctx, cancel := context.WithTimeout(n.Context(ctx), connectWithin)
		defer cancel()
		err := n.Connect(cctx, node)
		m := arrived{node, err == nil || slices.Contains(n.Nodes(), node)}
		for times := 0; ctx.Err() == nil; times++ {
			if err := banyan.Send(n.Context(ctx), pid, m); !noRoom(err) {
				return err
			}
			backoff.Sleep(ctx, again(times))
		}
		return nil
	})
}

// Info takes what other servers send, the ends of processes, and news of links.
func (s *server) Info(self *banyan.Self, m any) error {
	s.step(self, func() { s.core.see(s.peers(self.Node())) })
	switch m := m.(type) {
	case banyan.NodeUp:
		if m.Hidden {
			s.seek(self, m.Node)
			return nil
		}
		s.step(self, func() {
			s.core.linkUp(m.Node)
			s.core.see(s.peers(self.Node()))
		})
	case banyan.NodeDown:
		s.nodeDown(self, m.Node)
	case banyan.Down:
		if s.takePeerDown(self, m) {
			return nil
		}
		if s.refs[m.PID] == m.Monitor {
			delete(s.refs, m.PID)
			s.step(self, func() { s.core.down(m.PID) })
		} else {
			s.ended(m.PID)
		}
	case gone:
		if _, watched := s.refs[m.pid]; !watched {
			s.step(self, func() { s.core.down(m.pid) })
		}
	case askAgain:
		s.putOff--
		s.info(self, m.question)
	case arrived:
		delete(s.dialing, m.node)
		s.step(self, func() { s.core.connected(m.node, m.ok) })
		s.seek(self, m.node)
	case retry:
		s.owing = false
		s.box.flush(self, s.tellLocker(self))
		s.step(self, func() {})
	case tick:
		s.step(self, func() { s.core.tick(time.Now()) })
		s.expireWaits(time.Now())
	case check:
		now := self.Node().Stats().Overflows
		lost := now != s.refused
		s.refused = now
		s.step(self, func() { s.core.check(lost) })
	case effect:
		s.do(self, m)
	case reconnect:
		for _, node := range m.nodes {
			s.connect(self, node)
		}
	default:
		if !s.takeHello(self, m) {
			s.info(self, m)
		}
	}
	return nil
}

// nodeDown handles the loss of a connection, or of the server of a hidden peer.
func (s *server) nodeDown(self *banyan.Self, node atom) {
	if p, ok := s.hidden[node]; ok {
		self.Demonitor(p.monitor)
		delete(s.hidden, node)
	}
	s.box.forget(node)
	s.box.release(s.tellLocker(self))
	s.step(self, func() {
		s.core.notFound(node)
		s.core.linkDown(node)
	})
}

// errDropped is why a call that is none of global's is refused.
var errDropped = errors.New("not a request of global")

// The calls and notes of this node's own processes.
type (
	freeCall  struct{ Requester any } // is the global lock free, or of this requester?
	knownCall struct{}
	syncCall  struct {
		Nodes []atom
		Until time.Time
	}
	anewNote   struct{ node atom } // it does not answer
	lockedNote struct {
		node      atom
		tag       int64
		requester any
	}
	resolvedNote struct {
		node    atom
		tag     int64
		clashes []clash
	}
)

// Call tells whether the global lock could be set here.
func (m freeCall) Call(s *server, _ *banyan.Self) (bool, error) {
	if m.Requester == nil {
		return s.core.locks[globalKey] == nil, nil
	}
	return s.core.free(atom("global"), m.Requester), nil
}

// Call lists the nodes that are known, and those with which names are being repaired.
func (knownCall) Call(s *server, _ *banyan.Self) ([]atom, error) {
	nodes := slices.AppendSeq(slices.Collect(maps.Keys(s.core.known)), maps.Keys(s.core.entropy.repairing))
	slices.Sort(nodes)
	return nodes, nil
}

// Call waits until all visible nodes are in step.
func (m syncCall) Call(s *server, self *banyan.Self) (struct{}, error) {
	if len(s.waits) >= s.limits.locks {
		return struct{}{}, ErrLimit
	}
	s.lastID++
	s.waits[s.lastID] = wait{banyan.Defer[struct{}](self), m.Until}
	s.step(self, func() { s.core.sync(s.lastID, m.Nodes) })
	return struct{}{}, nil
}

// Cast parts from a node that does not answer the processes that work for the server.
func (m anewNote) Cast(s *server, self *banyan.Self) error {
	logqueue.Of(self.Node()).Warn("global: disconnects from a node that does not answer", "peer", string(m.node))
	s.anew(self, m.node)
	return nil
}

// Cast is the locker's word that it has the global lock for a session.
func (m lockedNote) Cast(s *server, self *banyan.Self) error {
	s.step(self, func() { s.core.locked(m.node, m.tag, m.requester) })
	return nil
}

// Cast is the result of the methods that resolve clashes.
func (m resolvedNote) Cast(s *server, self *banyan.Self) error {
	s.step(self, func() { s.core.resolvedClashes(m.node, m.tag, m.clashes) })
	return nil
}
