// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/cpu"
)

// A client that ignores Retry-After sends its next request as soon as it is refused, and enough such clients would use
// all of the CPU. So refusals have a rate. Above it a refusal is still sent at once, but its connection is not read
// again until the rate allows another, and the listener accepts new connections at that rate. Meanwhile they wait in
// the kernel, which costs nothing. The held connections also have a budget of the gauge: during a garbage collection,
// a refusal costs several times as much, and the rate alone would let them delay the lease.

const (
	// refusalsPerCore keeps refusals, at 100 to 300 µs each, to about a tenth of the CPU.
	refusalsPerCore = 500
	minRefusalRate  = 25 // per second
	// refusalBurst is how far refusals may run ahead of their rate.
	refusalBurst = 250 * time.Millisecond
	// maxHold bounds the time for which the rate keeps a connection from being read.
	maxHold = 3 * time.Second
)

// AfterRefusal returns when the connection of a refused request may be read again, or done is closed. If that takes
// time, it first calls flush.
func (a *Control) AfterRefusal(done <-chan struct{}, flush func()) {
	hold := a.pace.refused(time.Now())
	if hold == 0 {
		return
	}
	flush()
	sleep(done, hold)
	granted := make(chan struct{})
	var left atomic.Bool
	defer left.Store(true)
	grant := func() {
		close(granted)
		if left.Load() {
			a.gauge.Retries.Pass()
		}
	}
	if a.gauge.Retries.Take(grant) {
		return
	}
	select {
	case <-granted:
	case <-done:
	case <-time.After(DefaultQueueTimeout):
	}
}

// refusalPace is safe for concurrent use. The zero value is ready.
type refusalPace struct {
	mu       sync.Mutex
	paidAt   time.Time // when the rate has made up for all refusals so far
	interval time.Duration
	// These measure the cores that the program gets.
	measuredAt time.Time
	used       time.Duration
}

// refused records a refusal, and returns for how long its connection must not be read.
func (p *refusalPace) refused(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.measuredAt) >= time.Second {
		p.measure(now)
	}
	debt := max(p.paidAt.Sub(now), -refusalBurst) + p.interval
	debt = min(debt, maxHold)
	p.paidAt = now.Add(debt)
	return max(debt, 0)
}

// measure sets the rate. A node that refuses requests uses all the CPU time that it can get. With mu held.
func (p *refusalPace) measure(now time.Time) {
	cores := float64(runtime.GOMAXPROCS(0))
	used, known := cpu.Used()
	if took := now.Sub(p.measuredAt); known && took < 2*maxHold {
		cores = min(cores, (used-p.used).Seconds()/took.Seconds())
	} else if quota := cpu.ReadQuota(); quota.Cores > 0 {
		cores = min(cores, quota.Cores)
	}
	p.measuredAt = now
	p.used = used
	p.interval = time.Duration(float64(time.Second) / max(cores*refusalsPerCore, minRefusalRate))
}

// acceptDelay returns the pause before the next connection is accepted.
func (p *refusalPace) acceptDelay(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.paidAt.After(now) {
		return 0
	}
	return p.interval
}

func sleep(done <-chan struct{}, d time.Duration) {
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-done:
	}
}
