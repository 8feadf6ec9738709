// SPDX-License-Identifier: Apache-2.0

package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// maxOperations bounds the records of a load and of its workload. A load that reaches it stops with an error.
const maxOperations = 20_000_000

// Pace is how fast a load sends.
type Pace struct {
	Clients int           // each runs one operation at a time
	Pause   time.Duration // the mean time between two operations of a client
	Rate    int           // if set, so many operations are due per second, and latency counts from when one was due
}

// Load is a set of running clients.
type Load struct {
	began   time.Time
	stop    context.CancelFunc
	clients sync.WaitGroup

	mu      sync.Mutex
	samples []sample // only appended to
}

type sample struct {
	finished, took time.Duration
	err            error
}

// Start calls operate in a loop for each client. Operations that finish after ctx is done are not recorded. The caller
// must stop the load.
func Start(ctx context.Context, pace Pace, operate func(client int) error) *Load {
	running, stop := context.WithCancel(ctx)
	l := &Load{began: time.Now(), stop: stop}
	var scheduled atomic.Int64
	next := func() time.Duration {
		if pace.Rate > 0 {
			return time.Duration(scheduled.Add(1)) * time.Second / time.Duration(pace.Rate)
		}
		return l.Elapsed() + rand.N(2*pace.Pause+1)
	}
	for client := range pace.Clients {
		l.clients.Go(func() {
			for due := next(); Sleep(running, due-l.Elapsed()); due = next() {
				if err := operate(client); ctx.Err() == nil {
					l.record(due, err)
				}
			}
		})
	}
	return l
}

func (l *Load) record(due time.Duration, err error) {
	now := l.Elapsed()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.samples) == maxOperations {
		err = errors.New("too many operations: shorten the run")
		l.stop()
	}
	l.samples = append(l.samples, sample{now, now - due, err})
}

// Stop waits for the operations in progress.
func (l *Load) Stop() {
	l.stop()
	l.clients.Wait()
}

// Elapsed returns the time since the start.
func (l *Load) Elapsed() time.Duration { return time.Since(l.began) }

// Result describes the operations that have finished in a period.
type Result struct {
	Succeeded     int
	PerSecond     float64       // of those
	P50, P99, Max time.Duration // likewise
	Failures      map[int]int   // by the status of their Response, or 0
	Err           error         // the first few failures
}

// Since returns the result from a value of Elapsed until now.
func (l *Load) Since(from time.Duration) Result { return l.Between(from, l.Elapsed()) }

// Between returns the result of the operations that finished between two values of Elapsed.
func (l *Load) Between(from, to time.Duration) Result { return l.result(0, from, to) }

// Within is like Between, but omits the operations that started before from.
func (l *Load) Within(from, to time.Duration) Result { return l.result(from, from, to) }

func (l *Load) result(earliestStart, from, to time.Duration) Result {
	l.mu.Lock()
	samples := l.samples
	l.mu.Unlock()
	r := Result{Failures: map[int]int{}}
	var times []time.Duration
	var problems Problems
	for _, s := range samples {
		switch {
		case s.finished < from || s.finished > to || s.finished-s.took < earliestStart:
		case s.err == nil:
			times = append(times, s.took)
		default:
			response, _ := errors.AsType[Response](s.err)
			r.Failures[response.Status]++
			problems.Add(s.err)
		}
	}
	r.Err = problems.Err()
	if n := len(times); n > 0 {
		slices.Sort(times)
		r.Succeeded = n
		r.PerSecond = float64(n) / (to - from).Seconds()
		r.P50, r.P99, r.Max = times[n/2], times[n*99/100], times[n-1]
	}
	return r
}

func (r Result) String() string {
	const unit = 100 * time.Microsecond
	return fmt.Sprintf("%d operations, %.0f/s, p50 %v, p99 %v, max %v, failures by status %v",
		r.Succeeded, r.PerSecond, r.P50.Round(unit), r.P99.Round(unit), r.Max.Round(unit), r.Failures)
}

// Sleep waits for d, and reports whether ctx is still live.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	}
	return ctx.Err() == nil
}
