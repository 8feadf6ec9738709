// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"
)

// maxWarmUp is how long a row runs before it is measured, unless the measured time is shorter.
const maxWarmUp = 500 * time.Millisecond

// A side is one implementation of the service.
type side struct {
	name     string
	version  string // of third-party servers, for the report
	program  string // of the HTTP servers; empty for this one
	profiled bool   // -cpuprofile applies to it
	// start launches the servers in an empty deployment and returns when they are ready for load.
	start func(context.Context, *deployment) error
}

// runRounds runs all rounds. On error it also returns the results collected so far.
//
// Only one side is running at a time, so that its background work (heartbeats, compaction, vacuum) cannot slow down
// the other. The order of the sides alternates between rounds.
func runRounds(ctx context.Context, cfg config) (results, error) {
	all := results{}
	order := slices.Clone(cfg.sides)
	for round := 1; round <= cfg.rounds; round++ {
		for _, s := range order {
			if err := runSide(ctx, cfg, s, round, all); err != nil {
				return all, fmt.Errorf("%s, round %d: %w", s.name, round, err)
			}
		}
		slices.Reverse(order)
	}
	return all, nil
}

// runSide runs every row once. Each workflow row has its own deployment, so that no other row pays for the engine or
// for the runs that it leaves behind.
func runSide(ctx context.Context, cfg config, s side, round int, all results) error {
	for rows := cfg.workloads; len(rows) > 0; {
		n := slices.IndexFunc(rows, func(w workload) bool { return w.op == opWorkflow })
		if n < 0 {
			n = len(rows)
		}
		n = max(n, 1)
		cfg.workloads, rows = rows[:n], rows[n:]
		if err := runDeployment(ctx, cfg, s, round, all); err != nil {
			return err
		}
	}
	return nil
}

// runDeployment starts a side with empty storage, runs the rows of cfg on it, and stops it.
func runDeployment(ctx context.Context, cfg config, s side, round int, all results) (err error) {
	d, err := newDeployment(s.name)
	if err != nil {
		return err
	}
	var limited machines
	defer func() { err = errors.Join(err, limited.lift(), d.Close(), limited.remove()) }()
	d.program = s.program
	if cfg.workloads[0].op == opWorkflow {
		d.env = []string{workflowsVariable + "=1"}
	}
	if err := s.start(ctx, d); err != nil {
		return fmt.Errorf("start: %w%s", err, d.Logs(logTailLines))
	}
	if cfg.quota > 0 {
		for _, node := range d.Running() {
			if err := limited.add(node); err != nil {
				return err
			}
		}
		if err := limited.limit(cfg.quota); err != nil {
			return err
		}
	}
	if s.name == "banyan" && cfg.leadIn > 0 && cfg.workloads[0].op != opWorkflow {
		light := workload{name: "lead-in", op: opIncrement, keys: 1000, clients: 15, perSecond: 300}
		m, err := measure(ctx, d, light, cfg.leadIn, "")
		if err := errors.Join(err, m.failures.first); err != nil {
			return fmt.Errorf("%s: %w%s", light.name, err, d.Logs(logTailLines))
		}
	}
	for _, w := range cfg.workloads {
		var profilePrefix string
		if s.profiled && cfg.profileDir != "" {
			profilePrefix = filepath.Join(cfg.profileDir, fmt.Sprintf("%s.round%d", w.name, round))
		}
		m, err := measure(ctx, d, w, cfg.duration, profilePrefix)
		if err := errors.Join(err, d.Crashed(), ctx.Err()); err != nil {
			return fmt.Errorf("%s: %w%s", w.name, err, d.Logs(logTailLines))
		}
		fmt.Fprintf(os.Stderr, "round %d/%d  %-8s  %-13s  %v\n", round, cfg.rounds, s.name, w.name, m)
		at := cell{w.name, s.name}
		all[at] = append(all[at], m)
	}
	return nil
}

// measure runs one row: it creates the keys, warms up, measures, and checks the final counts. Errors of all four
// phases count against the row.
func measure(
	ctx context.Context, d *deployment, w workload, duration time.Duration, profilePrefix string,
) (measurement, error) {
	m := measurement{failures: new(failures), jobs: w.op.jobs()}
	keys := newLedger(w)
	load := newLoad(d.addrs, w.clients, m.failures)
	defer load.close()
	load.perSecond = w.perSecond
	bulk := newLoad(d.addrs, bulkClients, m.failures)
	defer bulk.close()
	next := func(c *client) error { return keys.request(c, w.op, keys.pick()) }

	if !w.filled {
		bulk.each(ctx, w.keys, func(c *client, key int) error { return keys.request(c, opIncrement, key) })
	}
	settle := func() {}
	if w.op == opTransfer {
		bulk.each(ctx, receivers, func(c *client, i int) error { _, err := c.do(opIncrement, receiverKey(i)); return err })
		settle = func() {
			for _, c := range bulk.clients[:len(d.addrs)] {
				if _, err := c.do(opSettle, "all"); err != nil {
					m.failures.add(err)
				}
			}
		}
	}
	if w.op.jobs() > 0 {
		if err := controlJobs(ctx, d.addrs, "start"); err != nil {
			return m, err
		}
		settle = func() {
			if err := waitForJobs(ctx, d.addrs, keys.jobs.load(), jobStallTimeout); err != nil {
				m.failures.add(err)
			}
		}
	}
	if w.snapshot {
		release, err := holdSnapshot(ctx, d.databaseURL)
		if err != nil {
			return m, fmt.Errorf("hold a snapshot: %w", err)
		}
		defer release()
	}
	load.runFor(ctx, min(duration, maxWarmUp), next)
	settle()

	if profilePrefix != "" {
		if err := startProfiles(ctx, d.addrs); err != nil {
			return m, err
		}
	}
	countsBefore, err := d.counts(ctx)
	if err != nil {
		return m, err
	}
	cpuBefore, start := d.cpuTime(), time.Now()
	latencies := load.runFor(ctx, duration, next)
	settle() // a transfer counts when both sides have been applied, and a job when it has run
	elapsed, cpu := time.Since(start), d.cpuTime()-cpuBefore
	countsAfter, err := d.counts(ctx)
	if err != nil {
		return m, err
	}
	m.counts = counts{}.plus(1/float64(m.units(len(latencies))), countsAfter.plus(-1, countsBefore))
	if profilePrefix != "" {
		if err := saveProfiles(ctx, d.addrs, profilePrefix); err != nil {
			return m, err
		}
	}
	m.summarize(latencies, elapsed, cpu)

	if w.op.jobs() > 0 {
		if err := controlJobs(ctx, d.addrs, "stop"); err != nil {
			return m, err
		}
	}
	if w.op == opWorkflow {
		bulk.each(ctx, int(keys.nextKey.Load()), func(c *client, key int) error {
			return keys.request(c, opWorkflowResult, key)
		})
	}
	m.acknowledged, m.counted = keys.audit(ctx, bulk)
	if w.op == opTransfer {
		var received atomic.Int64
		bulk.each(ctx, receivers, func(c *client, i int) error {
			value, err := c.do(opRead, receiverKey(i))
			received.Add(value - 1)
			return err
		})
		if sent := m.counted - int64(w.keys); received.Load() != sent {
			m.failures.add(fmt.Errorf("%d transfers were sent, and %d received", sent, received.Load()))
		}
	}
	return m, nil
}
