// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"container/list"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/pressure"
)

const (
	// DefaultQueueTimeout is the default timeout of a call.
	DefaultQueueTimeout = 5 * time.Second
	// rampTime is how long a request may wait for the limit to rise on a node that has CPU to spare, however short the
	// queue timeout is.
	rampTime = time.Second
	// A request counts for the rest of its countPeriod and the next. One that takes longer is waiting for something,
	// as a long poll or a slow upload does, and must not keep the others out.
	countPeriod = time.Second
	// measureEvery applies while only a few requests are in progress.
	measureEvery = 100 * time.Millisecond
	// After a round of more than nearMiss, the limit does not return to where it was while the pressure lasts. A
	// garbage collection has probably made each request several times as dear, and the next one will, too.
	nearMiss   = 2 * pressure.MaxDelay
	minCeiling = pressure.Burst / 2
	// maxRegained is enough for most of the throughput. More would lengthen the delays of the next collection.
	maxRegained = 2 * pressure.Least
	// regainLatency is the response time up to which a limit that was cut rises quickly again: see regain.
	regainLatency = 500 * time.Millisecond
	// regainPause follows each cut. It exceeds the interval of heartbeats, because an overloaded peer delays only the
	// rounds in which one is acknowledged.
	regainPause = 400 * time.Millisecond
	// maxQueued bounds the memory of waiting requests.
	maxQueued = 4096
	// Throughput is the best of rateSamples samples, so that a short stall does not shrink the queue.
	rateWindow  = 250 * time.Millisecond
	rateSamples = 20
)

// Control limits the requests in progress. The zero value admits all.
type Control struct {
	gauge   *pressure.Gauge
	timeout time.Duration // in the queue, under pressure
	pace    refusalPace

	// Refused counts the requests that were not admitted.
	Refused atomic.Uint64

	mu sync.Mutex
	// active counts the requests of this period and the last that have not left, and older those of the last.
	active, older int
	period        Ticket
	periodBegan   time.Time
	measuredAt    time.Time // when a request last asked the gauge for a round
	limit         pressure.Limit
	ceiling       pressure.Limit // of limit, or 0: see nearMiss
	cutAt         time.Time      // of the last round with more than pressure.MaxDelay
	// queue has a chan ticket for each waiting request. It is empty below the limit.
	queue       list.List
	queuedSince time.Time // when the queue was last empty
	// finished counts the requests that have left in this round, and peak is the highest value of active.
	finished, peak int
	rate           throughput
}

// Ticket is the period in which a request was admitted. It is never 0.
type Ticket uint64

// Start begins to limit the requests. Call it before any is served.
func (a *Control) Start(gauge *pressure.Gauge, queueTimeout time.Duration) {
	a.gauge = gauge
	a.timeout = queueTimeout
	a.limit = pressure.Burst
	gauge.OnRound(a.adjust)
}

// Enter returns the ticket for Leave, or 0 if the request is refused. It waits in the queue if necessary.
func (a *Control) Enter(ctx context.Context, now time.Time) Ticket {
	if a.gauge == nil {
		return 1
	}
	overdue := a.gauge.Overdue(now)
	a.mu.Lock()
	a.advance(now)
	if overdue {
		a.limit = min(a.limit, pressure.Limit(max(a.active, pressure.Least)))
	}
	if a.active < int(a.limit) {
		t := a.admit()
		measures := a.active > pressure.Least || now.Sub(a.measuredAt) >= measureEvery
		if measures {
			a.measuredAt = now
		}
		a.mu.Unlock()
		if measures {
			a.gauge.Measure()
		}
		if overdue {
			// Handlers that only compute are in progress one at a time, and the other requests wait in Go's run queue.
			// Let those get here first, so that they wait in this queue instead.
			runtime.Gosched()
		}
		return t
	}
	high := overdue || a.gauge.High()
	if high && a.queueFull() {
		a.mu.Unlock()
		a.Refused.Add(1)
		return 0
	}
	if a.queue.Len() == 0 {
		a.queuedSince = now
	}
	admitted := make(chan Ticket, 1)
	position := a.queue.PushBack(admitted)
	a.mu.Unlock()
	a.gauge.Measure()

	timeout := a.timeout
	if !high {
		timeout = max(timeout, rampTime)
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case t := <-admitted:
		// A request that leaves wakes the next one on its own CPU. Go rarely interrupts such a chain for goroutines
		// that the network has woken, as for a heartbeat. This goes to the end of their queue.
		runtime.Gosched()
		return t
	case <-timer.C:
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case t := <-admitted:
		return t
	default:
	}
	a.queue.Remove(position)
	if ctx.Err() == nil {
		a.Refused.Add(1)
	}
	return 0
}

// admit is called with mu held.
func (a *Control) admit() Ticket {
	a.active++
	a.peak = max(a.peak, a.active)
	return a.period
}

// advance begins the next period if that is due. With mu held.
func (a *Control) advance(now time.Time) {
	if now.Sub(a.periodBegan) < countPeriod {
		return
	}
	a.period++
	a.periodBegan = now
	a.active -= a.older
	a.older = a.active
	a.admitQueued()
}

// Leave ends a request that Enter has admitted.
func (a *Control) Leave(t Ticket) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch t {
	case a.period:
		a.active--
	case a.period - 1:
		a.active--
		a.older--
	}
	a.finished++
	a.admitQueued()
}

// admitQueued starts waiting requests up to the limit. With mu held.
func (a *Control) admitQueued() {
	for a.queue.Len() > 0 && a.active < int(a.limit) {
		a.queue.Remove(a.queue.Front()).(chan Ticket) <- a.admit()
	}
}

// queueFull reports whether a new request is unlikely to start in time. Until a queue has lasted for a whole sample,
// the throughput shows the earlier load and not what the node can do. With mu held.
func (a *Control) queueFull() bool {
	n := a.queue.Len()
	switch {
	case a.timeout == 0 || n >= maxQueued:
		return true
	case n == 0 || a.rate.sampledFrom.Before(a.queuedSince):
		return false
	case a.rate.perSecond() == 0: // those in progress wait for something, and will soon no longer count
		return false
	}
	return float64(n) >= a.rate.perSecond()*a.timeout.Seconds()/2
}

// adjust sets the limit after a round.
func (a *Control) adjust(r pressure.Round) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	a.rate.add(now, a.finished)
	a.limit.Adjust(r, a.peak, a.finished)
	a.regain(r, now)
	a.applyCeiling(r)
	a.advance(now)
	a.admitQueued()
	a.finished = 0
	a.peak = a.active
	if a.queue.Len() > 0 {
		a.gauge.Measure()
	}
}

// regain undoes the deepest cuts quickly. A garbage collection delays rounds whatever the limit is, so it cuts the
// limit to the least. Requests then share few disk syncs and packets, and the node would stay saturated at half of its
// throughput. The limit rises only to what the node finishes in regainLatency, because further requests would wait in
// their calls, which time out. With mu held.
func (a *Control) regain(r pressure.Round, now time.Time) {
	if r.Delay > pressure.MaxDelay {
		a.cutAt = now
	}
	if r.Delay > pressure.MaxDelay/2 || now.Sub(a.cutAt) < regainPause {
		return
	}
	target := min(pressure.Limit(a.rate.perSecond()*regainLatency.Seconds()), maxRegained)
	if a.peak >= int(a.limit) && a.limit < target {
		a.limit = min(a.limit+pressure.Limit(a.finished)/2, target)
	}
}

// applyCeiling is called with mu held.
func (a *Control) applyCeiling(r pressure.Round) {
	switch {
	case !r.High:
		a.ceiling = 0
	case r.Delay > nearMiss:
		a.ceiling = max(pressure.Limit(a.peak)/2, minCeiling)
	}
	if a.ceiling > 0 {
		a.limit = min(a.limit, a.ceiling)
	}
}

// throughput measures how many requests finish per second.
type throughput struct {
	since       time.Time // of the open window
	finished    int       // in it
	samples     [rateSamples]float64
	sampledFrom time.Time // when the window of the newest sample began
}

func (t *throughput) add(now time.Time, finished int) {
	t.finished += finished
	took := now.Sub(t.since)
	if took < rateWindow {
		return
	}
	copy(t.samples[1:], t.samples[:])
	t.samples[0] = float64(t.finished) / took.Seconds()
	t.sampledFrom = t.since
	t.since = now
	t.finished = 0
}

func (t *throughput) perSecond() float64 { return slices.Max(t.samples[:]) }
