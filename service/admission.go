// SPDX-License-Identifier: Apache-2.0

package service

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/pressure"
)

// A node that is short of CPU answers its lease's heartbeats late, because they wait behind the requests. So the
// requests in progress are always limited, and the limit follows the delay that package pressure measures.
//
// The other requests wait in a queue, in order of arrival. They use no CPU there, so a fixed number of clients only
// sees longer response times. If requests keep arriving faster than they finish, the queue fills, and a request that
// would wait for half of the queue timeout is refused on arrival. The other half absorbs stalls.
//
// A refusal needs CPU time as well: see refusal_pace.go.

const (
	// defaultQueueTimeout is the default timeout of a call.
	defaultQueueTimeout = 5 * time.Second
	// rampTime is how long a request may wait for the limit to rise on a node that has CPU to spare, however short the
	// queue timeout is.
	rampTime = time.Second
	// maxQueued bounds the memory of waiting requests.
	maxQueued = 4096
	// Throughput is the best of rateSamples samples, so that a short stall does not shrink the queue.
	rateWindow  = 250 * time.Millisecond
	rateSamples = 20
)

// admission limits the requests in progress. The zero value admits all.
type admission struct {
	gauge   *pressure.Gauge
	timeout time.Duration // in the queue, under pressure
	refused atomic.Uint64

	mu     sync.Mutex
	active int
	limit  pressure.Limit
	// queue has a chan struct{} for each waiting request, which is closed to admit it. It is empty below the limit.
	queue       list.List
	queuedSince time.Time // when the queue was last empty
	// finished counts the requests that have left in this round, and peak is the highest value of active.
	finished, peak int
	rate           throughput
}

// start begins to limit the requests. Call it before any is served.
func (a *admission) start(gauge *pressure.Gauge, queueTimeout time.Duration) {
	a.gauge = gauge
	a.timeout = queueTimeout
	a.limit = pressure.Burst
	gauge.OnRound(a.adjust)
}

// enter reports whether a request may begin, and waits in the queue if necessary. If so, call leave afterwards.
func (a *admission) enter(ctx context.Context) bool {
	a.mu.Lock()
	if a.gauge == nil || a.active < int(a.limit) {
		a.admit()
		busy := a.gauge != nil && a.active > pressure.Least
		a.mu.Unlock()
		if busy {
			a.gauge.Measure()
		}
		return true
	}
	high := a.gauge.High()
	if high && a.queueFull() {
		a.mu.Unlock()
		a.refused.Add(1)
		return false
	}
	if a.queue.Len() == 0 {
		a.queuedSince = time.Now()
	}
	admitted := make(chan struct{})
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
	case <-admitted:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-admitted:
		return true
	default:
	}
	a.queue.Remove(position)
	a.refused.Add(1)
	return false
}

// admit is called with mu held.
func (a *admission) admit() {
	a.active++
	a.peak = max(a.peak, a.active)
}

func (a *admission) leave() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.active--
	a.finished++
	a.admitQueued()
}

// admitQueued starts waiting requests up to the limit. With mu held.
func (a *admission) admitQueued() {
	for a.queue.Len() > 0 && a.active < int(a.limit) {
		a.admitFirst()
	}
}

// admitFirst is called with mu held.
func (a *admission) admitFirst() {
	a.admit()
	close(a.queue.Remove(a.queue.Front()).(chan struct{}))
}

// queueFull reports whether a new request is unlikely to start in time. Until a queue has lasted for a whole sample,
// the throughput shows the earlier load and not what the node can do. With mu held.
func (a *admission) queueFull() bool {
	n := a.queue.Len()
	switch {
	case a.timeout == 0 || n >= maxQueued:
		return true
	case n == 0 || a.rate.sampledFrom.Before(a.queuedSince):
		return false
	}
	return float64(n) >= a.rate.perSecond()*a.timeout.Seconds()/2
}

// adjust sets the limit after a round.
func (a *admission) adjust(r pressure.Round) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rate.add(time.Now(), a.finished)
	a.limit.Adjust(r, a.peak, a.finished)
	a.admitQueued()
	if a.finished == 0 && a.queue.Len() > 0 { // handlers that wait, such as long polls, must not block all others
		a.admitFirst()
	}
	a.finished = 0
	a.peak = a.active
	if a.queue.Len() > 0 {
		a.gauge.Measure()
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
