// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/repeated"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/roster/internal/replica"
)

// Each node runs one agent for a roster, and there is no leader. An event only records what has changed. The next
// flush, which handles all events since the last one, is a round:
//
//  1. settle decides which nodes count (view.go, peers.go), and whether this one gives way (giveway.go).
//  2. reconcile claims, starts and stops the keys that may be affected (child.go), and publishes where they run
//     (directory.go). A stop (stop.go) waits for the casts in flight (fence.go), and passes them on (parcel.go)
//     with the state (state.go).
//  3. sendUpdates tells the peers (update.go).
//  4. Writes that all peers have applied are answered (write.go).
//  5. An agent that has been asked to stop exits if it has nothing left (shutdown.go).

var hooks = friend.Of[banyan.Node]()

const tickInterval = time.Second

var errAllDraining = errors.New("all of its nodes are draining")

// agent is the state of the process that runs a roster on one node.
type agent struct {
	view
	decl    *declaration
	self    *banyan.Self
	node    *banyan.Node
	members *cluster.Cluster // nil on a node without membership
	dir     *directory
	log     *slog.Logger

	keys    *replica.Map
	version uint64 // counts the changes of keys, from 1
	nodes   map[banyan.Atom]nodeState

	// The results of the last settle.
	status       status
	sites        []site
	settled      bool
	awaits       []banyan.Atom // empty if settled
	unsettledFor int           // ticks

	outvotedSince time.Time                  // zero unless this node is outvoted
	givingWay     bool                       // see giveway.go
	ousted        map[banyan.Atom]banyan.PID // agents that this one has dropped, until they have been told
	search        search
	shutdown      shutdown

	round    round // the next flush, or the current one
	flushing bool  // it has been scheduled
	ticked   bool  // it follows a tick
	announce bool  // it sends an update to all peers, and asks for acks
	dirty    map[string]bool
	changes  []replica.Change // local ones, not yet sent
	runs     map[string]run   // likewise

	sendFailures repeated.Series

	children    map[string]*child
	byPID       map[banyan.PID]*child // those that are running or stopping
	held        int                   // children that are not idle
	starting    int                   // at most maxStarting
	unconfirmed []claim               // oldest first
	queued      []*child              // they wait for starting to fall; oldest first
	failures    repeated.Series

	fencing     []*attempt // withdrawn, and not yet fenced; oldest first
	fenceRound  round      // of the last withdrawal
	pollsFences bool       // a pollFences is on its way
	parcels     int        // children that have one

	tickQueued atomic.Bool // so that a stall of the agent counts as one tick

	reservations map[digest]*reservation

	writes []*write      // oldest first
	drains []*pace.Latch // opened when no key is left to hand over
}

type flushNow struct{}

func startAgent(self *banyan.Self, d *declaration) (*agent, error) {
	node := self.Node()
	a := &agent{
		view:     view{self: node.Name(), peers: map[banyan.Atom]*peer{}, bothSides: d.bothSides},
		ousted:   map[banyan.Atom]banyan.PID{},
		search:   search{began: time.Now()},
		decl:     d,
		self:     self,
		node:     node,
		members:  nodelocal.Get[*cluster.Cluster](node),
		dir:      directoryOf(node, d.name),
		log:      logqueue.Of(node).With("roster", d.name),
		version:  1,
		status:   status{Weight: 1},
		round:    1,
		dirty:    map[string]bool{},
		runs:     map[string]run{},
		children: map[string]*child{},
		byPID:    map[banyan.PID]*child{},

		reservations: map[digest]*reservation{},
	}
	var demand func(context.Context, string) error
	if d.onDemand {
		demand = a.demand
	}
	a.keys = a.dir.open(self.PID(), demand)
	if a.members != nil {
		a.members.Monitor(self)
		if weight := a.members.Self().Weight; weight > 0 {
			a.status.Weight = weight
		}
	}
	self.MonitorNodes(true)
	hooks.RequestStops(self)
	a.dir.stopHook.Do(func() { handOverAtStop(node, d.processName()) })
	self.Go(doze.Of(node).Repeat(tickInterval, func(context.Context) {
		if !a.tickQueued.Swap(true) {
			hooks.Do(self, a.tick)
		}
	}))
	removeHook := clusterhook.OnDrain(node, a.awaitHandover)
	self.Go(func(ctx context.Context) error { // also if the agent is killed
		<-ctx.Done()
		removeHook()
		a.dir.close(self.PID())
		return nil
	})
	a.checkNodes()
	return a, nil
}

// Info handles timers, exits and changes of the membership.
func (a *agent) Info(_ *banyan.Self, m any) error {
	switch m := m.(type) {
	case flushNow:
		a.flush()
	case sendAgain:
		if p := a.peers[m.Peer]; p != nil {
			p.congested = false
			a.flushSoon()
		}
	case pollFences:
		a.pollsFences = false
		a.flushSoon()
	case wake:
		a.markDirty(m.Key)
	case cluster.Event, banyan.NodeUp, banyan.NodeDraining:
		a.checkNodes()
	case banyan.Down:
		a.probeReturned(m.Monitor)
		a.peerDown(m)
	case turn.StopRequest:
		a.shutdown.exits = true
		a.beginShutdown()
		if deadline, stopping := hooks.StopDeadline(a.node); stopping { // package app stops its trees first
			a.hurry(hurryTime(deadline))
		}
	case banyan.Exit:
		a.exited(m.From, cmp.Or(m.Reason, banyan.ErrNormal))
	}
	return nil
}

func (a *agent) tick() {
	a.tickQueued.Store(false)
	a.ticked = true
	a.tickPeers()
	a.checkNodes()
	a.expireWrites(time.Now())
	a.expireReservations(time.Now())
	if a.settled {
		a.unsettledFor = 0
		return
	}
	a.unsettledFor++
	if a.unsettledFor%(6*warnAfter) == warnAfter {
		a.log.Warn("roster starts no new keys on this node", "reason", a.obstacle())
	}
}

func (a *agent) flushSoon() {
	if !a.flushing {
		a.flushing = true
		a.self.SendAfter(0, flushNow{})
	}
}

func (a *agent) markDirty(key string) {
	a.dirty[key] = true
	a.flushSoon()
}

func (a *agent) markAllDirty() {
	for key := range a.keys.Keys() {
		a.dirty[key] = true
	}
}

func (a *agent) keyChanged(key string) {
	a.version++
	if c := a.children[key]; c != nil && c.attempt != nil && !c.attempt.incarnation.is(a.keys.Dots(key)) {
		c.superseded = true // the next flush may find equal arguments again
	}
	a.markDirty(key)
}

func (a *agent) flush() {
	a.flushing = false
	a.settle(time.Now())
	a.checkSuccessors(time.Now())
	a.addSingleton()
	a.completeFences()
	a.reconcileAll(time.Now())
	a.passFences()
	a.dir.setState(a.status.Joined, a.writer(), a.obstacle())
	a.sendUpdates()
	a.answerWrites()
	if a.held+a.parcels == 0 || a.obstacle() == errAllDraining || !a.status.Draining {
		a.releaseDrains()
	}
	a.finishShutdown()
}

// awaitHandover delays a drain until other nodes have claimed the keys, and have the casts of the local processes.
func (a *agent) awaitHandover(ctx context.Context) error {
	var done pace.Latch
	defer context.AfterFunc(a.self.Context(), done.Open)()
	hooks.Do(a.self, func() {
		a.drains = append(a.drains, &done)
		a.flushSoon()
	})
	if err := done.Wait(ctx); err != nil {
		return fmt.Errorf("roster %s: hand over the keys: %w", a.decl.name, err)
	}
	return nil
}

func (a *agent) releaseDrains() {
	for _, done := range a.drains {
		done.Open()
	}
	a.drains = nil
}
