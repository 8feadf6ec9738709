// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"sync"
	"time"
)

// steadyWarmUp lets the queues of the servers adapt to the quota.
const steadyWarmUp = time.Second

// measureSteady keeps the load running through all rounds, and counts the replies that arrive in each. If the clients
// stopped after each round, the wait for the slowest reply would count against the cluster with more clients.
func (t *trial) measureSteady(ctx context.Context, rounds int, duration time.Duration) error {
	var recorded latencyLog
	loadCtx, stopLoad := context.WithCancel(ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stopLoad()
	clients.Go(func() {
		const untilStopped = 365 * 24 * time.Hour
		t.load.runFor(loadCtx, untilStopped, func(c *client) error { return recorded.time(c, t.request) })
	})

	// The edges of the rounds are fixed in advance, so that those of two clusters do not drift apart.
	edge := time.Now().Add(steadyWarmUp)
	var before usage
	for round := 0; round <= rounds; round++ { // round 0 is the warm-up
		if err := pause(ctx, time.Until(edge)); err != nil {
			return err
		}
		latencies := recorded.take()
		after, err := t.readUsage(ctx)
		if err != nil {
			return err
		}
		if round > 0 {
			t.rounds = append(t.rounds, newScalingRound(latencies, before, after))
		}
		before = after
		edge = edge.Add(duration)
	}
	return nil
}

// measureBurst measures one round of a row that has a backlog. The clock stops when that has drained, so that work
// which is only deferred does not count as done.
func (t *trial) measureBurst(ctx context.Context, duration time.Duration) error {
	before, err := t.readUsage(ctx)
	if err != nil {
		return err
	}
	latencies := t.load.runFor(ctx, duration, t.request)
	if err := t.drain(ctx); err != nil {
		return err
	}
	after, err := t.readUsage(ctx)
	if err != nil {
		return err
	}
	t.rounds = append(t.rounds, newScalingRound(latencies, before, after))
	return nil
}

// A latencyLog collects the latencies of successful requests. It is safe for concurrent use.
type latencyLog struct {
	mu        sync.Mutex
	latencies []time.Duration
}

func (l *latencyLog) time(c *client, request func(*client) error) error {
	start := time.Now()
	if err := request(c); err != nil {
		return err
	}
	latency := time.Since(start)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latencies = append(l.latencies, latency)
	return nil
}

// take returns the latencies since the last call.
func (l *latencyLog) take() []time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	taken := l.latencies
	l.latencies = nil
	return taken
}

// usage is the CPU time used up to a moment.
type usage struct {
	at       time.Time
	machines []time.Duration
	host     hostTime
}

// hostTime is the time of all CPUs of the benchmark's own host. It is zero where the system does not report it.
type hostTime struct{ busy, total time.Duration }

func (t *trial) readUsage(ctx context.Context) (u usage, err error) {
	u.at = time.Now()
	u.host = readHostTime()
	u.machines, err = t.cpuTimes(ctx)
	return u, err
}

func newScalingRound(latencies []time.Duration, before, after usage) scalingRound {
	elapsed := after.at.Sub(before.at)
	used := make([]time.Duration, len(after.machines))
	var total time.Duration
	for i := range used {
		used[i] = after.machines[i] - before.machines[i]
		total += used[i]
	}
	var r scalingRound
	r.summarize(latencies, elapsed, total)
	r.meanCores = total.Seconds() / elapsed.Seconds() / float64(len(used))
	r.maxCores = slices.Max(used).Seconds() / elapsed.Seconds()
	r.hostBusy = (after.host.busy - before.host.busy).Seconds() / (after.host.total - before.host.total).Seconds()
	return r
}
