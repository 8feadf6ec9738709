// SPDX-License-Identifier: Apache-2.0

package service

import (
	"container/list"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/sysmon"
)

// A node that is short of CPU answers its lease's heartbeats late, because they wait behind the requests. So while many
// requests are in progress, the service measures how long a new process waits for its first turn. If that approaches
// what a lease can bear, it limits the number of requests in progress.
//
// The other requests wait in a queue, in order of arrival. They use no CPU there, so a fixed number of clients only
// sees longer response times. If requests keep arriving faster than they finish, the queue fills, and a request that
// would wait for half of the queue timeout is refused on arrival. The other half absorbs stalls.

const (
	// minAdmitted requests are always admitted, and need no measurements.
	minAdmitted = 8
	// A delay above maxDelay halves the limit, and one below half of that raises it by an eighth. A lease survives
	// about a second, which four such delays in a row must not add up to.
	maxDelay      = 100 * time.Millisecond
	probeInterval = 10 * time.Millisecond

	// defaultQueueTimeout is the default timeout of a call.
	defaultQueueTimeout = 5 * time.Second
	// maxQueued bounds the memory of waiting requests.
	maxQueued = 4096
	// Throughput is the best of rateSamples samples, so that a short stall does not shrink the queue.
	rateWindow  = 250 * time.Millisecond
	rateSamples = 20

	overloaded sysmon.Kind = "overloaded"
)

// errOverloaded: the request was not handled, and may be sent again.
var errOverloaded = fmt.Errorf("the node is overloaded: %w", banyan.ErrNotDelivered)

// admission limits the requests in progress. The zero value admits all.
type admission struct {
	timeout time.Duration // in the queue; 0: there is no queue
	busy    chan struct{} // more than minAdmitted are active; has capacity 1
	active  atomic.Int64  // written with mu held
	refused atomic.Uint64

	mu    sync.Mutex
	limit int64 // 0: none
	// queue has a chan struct{} for each waiting request, which is closed to admit it. It is empty below the limit.
	queue       list.List
	queuedSince time.Time // when the queue was last empty
	rate        throughput
}

// enter reports whether a request may begin, and waits in the queue if necessary. If so, call leave afterwards.
func (a *admission) enter(ctx context.Context) bool {
	a.mu.Lock()
	if a.hasCapacity() {
		active := a.active.Add(1)
		a.mu.Unlock()
		if active > minAdmitted {
			select {
			case a.busy <- struct{}{}:
			default:
			}
		}
		return true
	}
	now := time.Now()
	if a.queueFull(now) {
		a.mu.Unlock()
		a.refused.Add(1)
		return false
	}
	if a.queue.Len() == 0 {
		a.queuedSince = now
	}
	admitted := make(chan struct{})
	position := a.queue.PushBack(admitted)
	a.mu.Unlock()

	timer := time.NewTimer(a.timeout)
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
	if ctx.Err() == nil {
		a.refused.Add(1)
	}
	return false
}

func (a *admission) leave() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.active.Add(-1)
	a.rate.finished++
	a.admitQueued()
}

// hasCapacity reports whether another request may be in progress. With mu held.
func (a *admission) hasCapacity() bool { return a.limit == 0 || a.active.Load() < a.limit }

// admitQueued starts waiting requests up to the limit. With mu held.
func (a *admission) admitQueued() {
	for a.queue.Len() > 0 && a.hasCapacity() {
		a.active.Add(1)
		close(a.queue.Remove(a.queue.Front()).(chan struct{}))
	}
}

// queueFull reports whether a new request is unlikely to start in time. Until a queue has lasted for a while, the
// throughput shows the earlier load and not what the node can do. With mu held.
func (a *admission) queueFull(now time.Time) bool {
	n := a.queue.Len()
	switch {
	case a.timeout == 0 || n >= maxQueued:
		return true
	case n == 0 || now.Sub(a.queuedSince) < min(a.timeout/4, 2*rateWindow):
		return false
	}
	return float64(n) >= a.rate.perSecond()*a.timeout.Seconds()/2
}

// throughput measures how many requests finish per second.
type throughput struct {
	since    time.Time // of the open window
	finished int       // in it
	samples  [rateSamples]float64
}

func (t *throughput) sample(now time.Time) {
	if took := now.Sub(t.since); took >= rateWindow {
		copy(t.samples[1:], t.samples[:])
		t.samples[0] = float64(t.finished) / took.Seconds()
		t.since, t.finished = now, 0
	}
}

func (t *throughput) perSecond() float64 { return slices.Max(t.samples[:]) }

// nextLimit returns the limit after a delay was measured.
func nextLimit(limit, active int64, delay time.Duration) int64 {
	switch {
	case delay > maxDelay && limit == 0:
		return max(active/2, minAdmitted)
	case delay > maxDelay:
		return max(min(limit, active)/2, minAdmitted)
	case limit == 0 || delay > maxDelay/2:
		return limit
	case limit > 4*active: // the load has gone
		return 0
	}
	return limit + limit/8
}

// regulate sets the limit until ctx is done. probe returns when new work has had its turn.
func (a *admission) regulate(ctx context.Context, probe func()) {
	timer := time.NewTimer(probeInterval)
	defer timer.Stop()
	for limited := false; ; {
		if !limited {
			select {
			case <-a.busy:
			case <-ctx.Done():
				return
			}
			a.mu.Lock()
			a.rate.sample(time.Now()) // the next sample must not include the idle time
			a.mu.Unlock()
		}
		began := time.Now()
		timer.Reset(probeInterval)
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		probe()
		limited = a.adjust(time.Since(began) - probeInterval)
	}
}

// adjust takes in a measured delay, and reports whether there is a limit now.
func (a *admission) adjust(delay time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rate.sample(time.Now())
	a.limit = nextLimit(a.limit, a.active.Load(), delay)
	a.admitQueued()
	return a.limit != 0
}

// watchLoad starts admission control, and an alarm for refused requests. Call it before requests are served.
func (s *Service) watchLoad(ctx context.Context, m *sysmon.Monitor, queueTimeout time.Duration) {
	a := &s.admission
	a.busy, a.timeout = make(chan struct{}, 1), queueTimeout
	go a.regulate(ctx, func() { // exits with ctx
		ran := make(chan struct{})
		if _, err := banyan.Go(s.Node, func(*banyan.Self) error { close(ran); return nil }); err == nil {
			select {
			case <-ran:
			case <-ctx.Done():
			}
		}
	})
	var before uint64
	var last time.Time
	m.AddSource(func(now time.Time) []sysmon.Reading {
		if refused := a.refused.Load(); refused != before {
			before, last = refused, now
		}
		if now.Sub(last) > 10*time.Second {
			return nil
		}
		return []sysmon.Reading{{Kind: overloaded, On: "http", Over: true,
			Text:   fmt.Sprintf("the node is short of CPU, and has refused %d requests with status 503 since it started", before),
			Advice: "Add nodes or CPU, or reduce the load."}}
	})
}
