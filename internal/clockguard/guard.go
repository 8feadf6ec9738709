// SPDX-License-Identifier: Apache-2.0

package clockguard

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/wallclock"
)

const (
	// tick is how often the clock is checked for a jump.
	tick = time.Second
	// refreshEvery is how often the member with the oldest measurement is asked again.
	refreshEvery = 5 * time.Second
	askTimeout   = 10 * time.Second
	retryAfter   = 250 * time.Millisecond
	// roundLimit is how long a decision waits for all members to answer, and roundPoll how often it checks.
	roundLimit = 2 * time.Second
	roundPoll  = 20 * time.Millisecond
	// absentFor is how long an unreachable node's clock still confirms the cluster's time. A restart takes less.
	absentFor     = 2 * time.Minute
	preciseEnough = 100 * time.Millisecond
)

// Member is another node that is reachable, and has not left.
type Member struct {
	Name     banyan.Atom
	Instance uint64
}

// Host is what a Guard needs from package place. One goroutine calls its methods.
type Host interface {
	Members() []Member
	// HasLease reports whether the node reaches the database.
	HasLease() bool
	// Replaceable reports whether the given nodes can run all that this one can.
	Replaceable(ctx context.Context, by []banyan.Atom) bool
	// Changed is called when the Standing of a node has changed.
	Changed()
	// Stepped is called when the node's time has jumped, so that timers which were derived from it are wrong.
	Stepped()
}

// Standing says whether a node's clock allows it to run placed processes.
type Standing uint8

// The standings.
const (
	Pending Standing = iota // it has not compared its clock yet, or has not said so
	Admitted
	Excluded
)

// Guard keeps the clock of one node set.
type Guard struct {
	node   *banyan.Node
	clock  *wallclock.Clock
	host   Host
	kick   chan struct{}
	cancel context.CancelFunc
	work   sync.WaitGroup

	// Of the goroutine of run.
	round     time.Time // when all members were last asked
	waiting   bool      // for their answers
	undecided bool      // the input has changed since the last decision
	refreshed time.Time
	handover  handover

	mu      sync.Mutex
	status  status
	peers   map[banyan.Atom]*peer
	changed bool // the standing of a peer, since Host.Changed was called
}

type peer struct {
	instance uint64
	reply    *reply    // nil before the first one
	due      bool      // it must be asked
	asking   bool      // a question is under way
	asked    time.Time // when the last question was sent
	answered time.Time // when the last one was sent that got an answer
	absent   time.Time // since when it is not a Member; zero while it is
}

func (p *peer) standing() Standing {
	if p.reply == nil {
		return Pending
	}
	return p.reply.standing()
}

func (s status) standing() Standing {
	switch {
	case s.Revision == 0:
		return Pending
	case s.Excluded:
		return Excluded
	}
	return Admitted
}

// New returns a guard that has not started.
func New(node *banyan.Node, host Host) *Guard {
	return &Guard{node: node, clock: wallclock.Of(node), host: host, kick: make(chan struct{}, 1),
		peers: map[banyan.Atom]*peer{}, cancel: func() {}}
}

// Start waits for the first decision, or until ctx is done. That takes one round trip, two seconds if a member does not
// answer, and ten if most do not.
func (g *Guard) Start(ctx context.Context) {
	var life context.Context
	life, g.cancel = context.WithCancel(g.node.Context(context.Background()))
	guards.Store(g.node, g)
	decided := make(chan struct{})
	g.work.Go(func() { g.run(life, sync.OnceFunc(func() { close(decided) })) })
	select {
	case <-decided:
	case <-ctx.Done():
	}
}

// Stop stops all goroutines, and makes the node's clock the machine's again.
func (g *Guard) Stop() {
	g.cancel()
	g.work.Wait()
	if guards.CompareAndDelete(g.node, g) {
		g.clock.Set(nil)
	}
}

// Wake makes the guard look at the members again. It does not block.
func (g *Guard) Wake() {
	select {
	case g.kick <- struct{}{}:
	default:
	}
}

// Standing returns that of this node or another one.
func (g *Guard) Standing(m Member) Standing {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m.Name == g.node.Name() {
		return g.status.standing()
	}
	if p := g.peers[m.Name]; p != nil && p.instance == m.Instance {
		return p.standing()
	}
	return Pending
}

func (g *Guard) run(ctx context.Context, decided func()) {
	defer decided()
	g.refreshed = time.Now()
	g.beginRound()
	polls := doze.Of(g.node)
	timer := polls.NewTimer(tick)
	defer timer.Stop()
	for {
		g.step(ctx)
		if g.waiting || g.clock.Setting() == nil {
			timer.Reset(roundPoll)
		} else {
			decided()
			timer.Reset(polls.Align(tick))
		}
		select {
		case <-ctx.Done():
			return
		case <-g.kick:
			g.undecided = true
		case <-timer.C:
		}
	}
}

// step sends the questions that are due, and decides if there is a reason to.
func (g *Guard) step(ctx context.Context) {
	if _, jumped := g.clock.Read(); jumped && !g.waiting {
		g.beginRound() // if the machine was suspended, all measurements are off
	}
	refresh := time.Since(g.refreshed) >= refreshEvery
	if refresh {
		g.refreshed = time.Now()
	}
	g.undecided = g.undecided || refresh || g.waiting || g.clock.Server() != nil
	if g.undecided {
		g.track(g.host.Members(), refresh)
		g.waiting = g.waiting && time.Since(g.round) < roundLimit && !g.roundComplete()
	}
	if g.undecided && !g.waiting {
		g.undecided = !g.decide(ctx)
	}
	g.mu.Lock()
	for name, p := range g.peers {
		if p.due && !p.asking && p.absent.IsZero() {
			g.ask(ctx, name, p)
		}
	}
	changed := g.changed
	g.changed = false
	g.mu.Unlock()
	if changed {
		g.host.Changed()
	}
}

// beginRound discards all measurements. The next decision waits for new ones.
func (g *Guard) beginRound() {
	g.round, g.waiting = time.Now(), true
	g.mu.Lock()
	defer g.mu.Unlock()
	g.askAll()
}

// askAll needs mu held.
func (g *Guard) askAll() {
	for _, p := range g.peers {
		p.due = true
	}
}

// current reports whether a peer's answer may be used for a decision.
func (g *Guard) current(p *peer) bool { return p.reply != nil && !p.answered.Before(g.round) }

func (g *Guard) roundComplete() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.peers {
		if p.absent.IsZero() && !g.current(p) {
			return false
		}
	}
	server := g.clock.Server()
	return server == nil || !server.At.Before(g.round.Add(-tick)) // it is measured at least once a second
}

// track makes the peers follow the members.
func (g *Guard) track(members []Member, refresh bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	present := make(map[banyan.Atom]bool, len(members))
	var oldest *peer
	for _, m := range members {
		p := g.peers[m.Name]
		if p == nil || p.instance != m.Instance {
			p = &peer{instance: m.Instance, due: true}
			g.peers[m.Name] = p
		}
		if !p.absent.IsZero() {
			p.absent, p.answered, p.due = time.Time{}, time.Time{}, true
		}
		present[m.Name] = true
		if oldest == nil || p.asked.Before(oldest.asked) {
			oldest = p
		}
	}
	if refresh && oldest != nil {
		oldest.due = true
	}
	for name, p := range g.peers {
		switch {
		case present[name]:
		case p.absent.IsZero():
			p.absent = time.Now()
		case time.Since(p.absent) > absentFor:
			delete(g.peers, name)
		}
	}
}

// ask sends a question on a goroutine. With mu held.
func (g *Guard) ask(ctx context.Context, name banyan.Atom, p *peer) {
	p.due, p.asking, p.asked = false, true, time.Now()
	q := question{g.node.Name(), g.status.Revision}
	g.work.Go(func() {
		r, err := ask(ctx, name, q)
		if err != nil {
			backoff.Sleep(ctx, retryAfter)
		}
		defer g.Wake()
		g.mu.Lock()
		defer g.mu.Unlock()
		was := p.standing()
		p.asking = false
		if err == nil {
			r.refine(p.reply)
			p.reply, p.answered = r, p.asked
		} else { // also a node that is leaving, and has stopped its server
			p.due = true
		}
		g.changed = g.changed || p.standing() != was
	})
}

// asked asks back if the sender has changed. With mu held.
func (g *Guard) asked(q question) {
	if p := g.peers[q.From]; p == nil || p.reply == nil || p.reply.Revision != q.Revision {
		if p != nil {
			p.due = true
		}
		g.Wake()
	}
}
