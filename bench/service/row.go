// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// maxWarmUp is how long a row runs before it is measured, unless the measured time is shorter.
const maxWarmUp = 500 * time.Millisecond

// measure runs one row: it creates the keys, warms up, measures, and checks the final counts. Errors of all four
// phases count against the row.
func measure(
	ctx context.Context, d *deployment, w workload, duration time.Duration, profilePrefix string,
) (measurement, error) {
	r := newRow(d, w)
	defer r.close()
	if err := r.prepare(ctx, duration); err != nil {
		return measurement{failures: r.failures}, err
	}
	m, err := r.measure(ctx, duration, profilePrefix)
	if err == nil {
		err = r.audit(ctx, &m)
	}
	return m, err
}

// A row is a workload on one deployment.
type row struct {
	d          *deployment
	w          workload
	keys       *ledger
	load, bulk *load
	failures   *failures
	release    func() // ends the snapshot; nil without one
}

func newRow(d *deployment, w workload) *row {
	r := &row{d: d, w: w, keys: newLedger(w), failures: new(failures)}
	r.load, r.bulk = newLoad(d.addrs, w.clients, r.failures), newLoad(d.addrs, bulkClients, r.failures)
	r.load.perSecond = w.perSecond
	return r
}

func (r *row) close() {
	if r.release != nil {
		r.release()
	}
	r.bulk.close()
	r.load.close()
}

func (r *row) next(c *client) error { return r.keys.request(c, r.w.op, r.keys.pick()) }

// prepare creates the keys, and warms up for a measurement of the given duration.
func (r *row) prepare(ctx context.Context, duration time.Duration) error {
	if !r.w.filled {
		r.bulk.each(ctx, r.w.keys, func(c *client, key int) error { return r.keys.request(c, opIncrement, key) })
	}
	if r.w.op == opTransfer {
		r.bulk.each(ctx, receivers, func(c *client, i int) error { _, err := c.do(opIncrement, receiverKey(i)); return err })
	}
	if r.w.op.jobs() > 0 {
		if err := controlJobs(ctx, r.d.addrs, "start"); err != nil {
			return err
		}
	}
	if r.w.snapshot {
		release, err := holdSnapshot(ctx, r.d.databaseURL)
		if err != nil {
			return fmt.Errorf("hold a snapshot: %w", err)
		}
		r.release = release
	}
	r.load.runFor(ctx, min(duration, maxWarmUp), r.next)
	r.settle(ctx)
	return nil
}

// settle waits for the work that follows the replies: a transfer counts when both sides have been applied, and a job
// when it has run.
func (r *row) settle(ctx context.Context) {
	switch {
	case r.w.op == opTransfer:
		for _, c := range r.bulk.clients[:len(r.d.addrs)] {
			if _, err := c.do(opSettle, "all"); err != nil {
				r.failures.add(err)
			}
		}
	case r.w.op.jobs() > 0:
		if err := waitForJobs(ctx, r.d.addrs, r.keys.jobs.load(), jobStallTimeout); err != nil {
			r.failures.add(err)
		}
	}
}

// measure may be called several times.
func (r *row) measure(ctx context.Context, duration time.Duration, profilePrefix string) (measurement, error) {
	m := measurement{failures: r.failures, jobs: r.w.op.jobs()}
	if profilePrefix != "" {
		if err := startProfiles(ctx, r.d.addrs); err != nil {
			return m, err
		}
	}
	countsBefore, err := r.d.counts(ctx)
	if err != nil {
		return m, err
	}
	cpuBefore, start := r.d.cpuTime(), time.Now()
	latencies := r.load.runFor(ctx, duration, r.next)
	r.settle(ctx)
	elapsed, cpu := time.Since(start), r.d.cpuTime()-cpuBefore
	countsAfter, err := r.d.counts(ctx)
	if err != nil {
		return m, err
	}
	m.counts = counts{}.plus(1/float64(m.units(len(latencies))), countsAfter.plus(-1, countsBefore))
	if profilePrefix != "" {
		if err := saveProfiles(ctx, r.d.addrs, profilePrefix); err != nil {
			return m, err
		}
	}
	m.summarize(latencies, elapsed, cpu)
	return m, nil
}

// audit ends the row, and puts the final counts into its last measurement.
func (r *row) audit(ctx context.Context, m *measurement) error {
	if r.w.op.jobs() > 0 {
		if err := controlJobs(ctx, r.d.addrs, "stop"); err != nil {
			return err
		}
	}
	if r.w.op == opWorkflow {
		r.bulk.each(ctx, int(r.keys.nextKey.Load()), func(c *client, key int) error {
			return r.keys.request(c, opWorkflowResult, key)
		})
	}
	m.acknowledged, m.counted = r.keys.audit(ctx, r.bulk)
	if r.w.op == opTransfer {
		var received atomic.Int64
		r.bulk.each(ctx, receivers, func(c *client, i int) error {
			value, err := c.do(opRead, receiverKey(i))
			received.Add(value - 1)
			return err
		})
		if sent := m.counted - int64(r.w.keys); received.Load() != sent {
			r.failures.add(fmt.Errorf("%d transfers were sent, and %d received", sent, received.Load()))
		}
	}
	return nil
}
