// SPDX-License-Identifier: Apache-2.0

package pressure

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

const (
	probeInterval = 10 * time.Millisecond
	maxProbe      = 2 * time.Second
)

// Gauge measures the pressure of one node. It is safe for concurrent use.
type Gauge struct {
	// Starts paces the starts of entities that callers wait for. It protects a node from the requests that other nodes
	// have admitted, and reacts later than admission, so that requests wait in one place.
	Starts Budget
	// WakeUps paces the starts of entities that are due.
	WakeUps Budget
	// Accepts paces new HTTP and TCP connections.
	Accepts Budget
	// Retries paces the HTTP connections that are read again after a refusal.
	Retries Budget

	probe      func()          // returns when new work has had its turn
	done       <-chan struct{} // of the node
	created    time.Time
	roundBegan atomic.Int64 // since created; valid while running is set
	// wanted means that another round is needed, and running that a goroutine measures.
	wanted, running atomic.Bool
	high            atomic.Bool
	delay           atomic.Int64 // valid while high is set
	injected        atomic.Int64
	roundTrip       atomic.Int64 // the longest since the last round
	onRound         atomic.Pointer[func(Round)]
	history         history // used by the goroutine that measures
}

var creation sync.Mutex

// Of returns the gauge of a node.
func Of(node *banyan.Node) *Gauge {
	creation.Lock()
	defer creation.Unlock()
	g := nodelocal.Get[*Gauge](node)
	if g == nil {
		g = New(node.Done(), func() { probe(node) })
		nodelocal.Set(node, g)
	}
	return g
}

// probe waits in the two queues that a message from another node has to pass: Go's, and that of the node's scheduler.
func probe(node *banyan.Node) {
	runtime.Gosched()
	ran := make(chan struct{})
	_, err := banyan.Go(node, func(*banyan.Self) error {
		close(ran)
		return nil
	})
	if err != nil { // the node has stopped, or has too many processes
		return
	}
	timeout := time.NewTimer(maxProbe) // a process that is killed before its turn never runs
	defer timeout.Stop()
	select {
	case <-timeout.C:
	case <-ran:
	case <-node.Done():
	}
}

// New returns a gauge that measures how long probe takes, until done is closed.
func New(done <-chan struct{}, probe func()) *Gauge {
	g := &Gauge{probe: probe, done: done, created: time.Now()}
	g.Starts = Budget{gauge: g, limit: Burst, lenient: true}
	g.WakeUps = Budget{gauge: g, limit: Burst}
	g.Accepts = Budget{gauge: g, limit: Burst}
	g.Retries = Budget{gauge: g, limit: Burst}
	return g
}

// High reports whether the node is short of CPU. It is false for nil.
func (g *Gauge) High() bool { return g != nil && g.high.Load() }

// Delay returns the usual delay of a node that is short of CPU, up to half of MaxDelay, and otherwise 0.
func (g *Gauge) Delay() time.Duration {
	if !g.High() {
		return 0
	}
	return time.Duration(g.delay.Load())
}

// OnRound sets the function that is called after each round. It must not block.
func (g *Gauge) OnRound(f func(Round)) { g.onRound.Store(&f) }

// NoteRoundTrip reports how long a quorum has taken to acknowledge a heartbeat. That includes the queues of other
// nodes, in which this node's requests wait, too.
func (g *Gauge) NoteRoundTrip(d time.Duration) {
	if g.High() && d > time.Duration(g.roundTrip.Load()) {
		g.roundTrip.Store(int64(d))
	}
}

// Inject adds a delay to each further round, for simulations.
func (g *Gauge) Inject(delay time.Duration) {
	g.injected.Store(int64(delay))
	g.Measure()
}

// Measure asks for another round. Call it when much work is in progress, and after each round while work is waiting.
func (g *Gauge) Measure() {
	if g.wanted.Load() {
		return
	}
	g.wanted.Store(true)
	if g.running.CompareAndSwap(false, true) {
		g.beginRound()
		go g.run() // exits when no round is wanted, or with the node
	}
}

// Overdue reports whether the round that is under way has already exceeded MaxDelay. The backlog that delays it may
// last for seconds, and its result would come too late.
func (g *Gauge) Overdue(now time.Time) bool {
	return g.running.Load() && now.Sub(g.created)-time.Duration(g.roundBegan.Load()) > probeInterval+MaxDelay
}

func (g *Gauge) beginRound() { g.roundBegan.Store(int64(time.Since(g.created))) }

func (g *Gauge) run() {
	for g.nextWanted() {
		delay, ok := g.measure()
		if !ok {
			return
		}
		round := g.history.add(time.Now(), delay)
		round.Delay = max(delay, time.Duration(g.roundTrip.Swap(0))/2)
		g.high.Store(round.High)
		g.delay.Store(int64(g.history.meanDelay()))
		if f := g.onRound.Load(); f != nil {
			(*f)(round)
		}
		g.Starts.refill(round)
		g.WakeUps.refill(round)
		g.Accepts.refill(round)
		g.Retries.refill(round)
	}
}

// nextWanted reports whether run is to continue. If not, the next Measure starts another goroutine.
func (g *Gauge) nextWanted() bool {
	if g.wanted.Swap(false) || g.high.Load() {
		return true
	}
	g.running.Store(false)
	return g.wanted.Load() && g.running.CompareAndSwap(false, true)
}

func (g *Gauge) measure() (delay time.Duration, ok bool) {
	began := g.created.Add(time.Duration(g.roundBegan.Load()))
	defer g.beginRound()
	timer := time.NewTimer(probeInterval + time.Duration(g.injected.Load()))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-g.done:
		return 0, false
	}
	g.probe()
	return time.Since(began) - probeInterval, true
}
