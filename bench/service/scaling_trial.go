// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
)

// A trial is one row on one cluster.
type trial struct {
	*cluster
	op            operation
	profilePrefix string // empty if profiling is off

	load     *load
	failures failures
	rounds   []scalingRound

	placedBefore []nodePlacement
	moved        bool  // the placement changed during the trial
	unpaired     int64 // for transfers: the sum of the keys minus that of their partners, before the trial
}

// runTrials prepares, measures and checks the trials in lockstep. The quotas apply only while they are measured.
func runTrials(ctx context.Context, cfg config, trials []*trial) error {
	for _, t := range trials {
		t.load = newLoad(t.addrs, t.clients, &t.failures)
		defer t.load.close()
	}
	steps := []func(*trial) error{
		func(t *trial) error { return t.prepare(ctx) },
		func(t *trial) error { return t.machines.limit(cfg.scaling.quotaPercent / 100) },
		func(t *trial) error { return t.startProfiles(ctx) },
	}
	if trials[0].op.hasBacklog() {
		for range cfg.rounds {
			steps = append(steps, func(t *trial) error { return t.measureBurst(ctx, cfg.duration) })
		}
	} else {
		steps = append(steps, func(t *trial) error { return t.measureSteady(ctx, cfg.rounds, cfg.duration) })
	}
	steps = append(steps,
		func(t *trial) error { return t.machines.lift() },
		func(t *trial) error { return t.saveProfiles(ctx) },
		func(t *trial) error { return t.check(ctx) },
	)
	for _, step := range steps {
		if err := concurrently(len(trials), func(i int) error { return step(trials[i]) }); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// prepare starts what the row needs, and opens the connections of the clients.
func (t *trial) prepare(ctx context.Context) (err error) {
	switch t.op {
	case opPairTransfer:
		t.unpaired = t.audit(ctx) - t.sumPartners(ctx, opIncrement) // which creates and wakes the partners
	case opJob:
		t.keys.jobs.reset()
		if err := controlJobs(ctx, t.addrs, "start"); err != nil {
			return err
		}
	}
	// PostgreSQL needs several executions on each connection before it caches the plan of a statement.
	const minWarmUpRequests = 10 * poolSize
	t.load.each(ctx, max(2*t.clients, minWarmUpRequests), func(c *client, _ int) error { return t.request(c) })
	if err := t.drain(ctx); err != nil {
		return err
	}
	t.placedBefore, err = t.placement(ctx)
	return err
}

// request sends one request of the row, and checks the reply.
func (t *trial) request(c *client) error {
	key := t.keys.pick()
	if t.op != opRouted {
		return t.keys.request(c, t.op, key)
	}
	name := t.keys.name(key)
	got, err := c.do(opRouted, name)
	if err != nil {
		return fmt.Errorf("%s%s: %w", opRouted, name, err)
	}
	if want := checksumOf(name); got != want {
		return fmt.Errorf("%s%s: wrong reply %d, want %d", opRouted, name, got, want)
	}
	return nil
}

// drain waits for the work that acknowledged requests have left behind.
func (t *trial) drain(ctx context.Context) error {
	switch t.op {
	case opPairTransfer:
		_, err := askAll[int64](ctx, t.addrs, "/settle/all")
		return err
	case opJob:
		return waitForJobs(ctx, t.addrs, t.keys.jobs.load(), jobStallTimeout)
	}
	return nil
}

// check compares the stored data with the replies.
func (t *trial) check(ctx context.Context) error {
	placed, err := t.placement(ctx)
	if err != nil {
		return err
	}
	t.moved = !slices.Equal(placed, t.placedBefore)
	switch t.op {
	case opRouted: // it stores nothing
		return nil
	case opJob:
		if err := controlJobs(ctx, t.addrs, "stop"); err != nil {
			return err
		}
	}
	sum := t.audit(ctx)
	if t.op == opPairTransfer {
		if missing := sum - t.sumPartners(ctx, opRead) - t.unpaired; missing != 0 {
			t.failures.add(fmt.Errorf("transfers sent minus transfers received is %d", missing))
		}
	}
	return nil
}

// audit checks every key, and returns their sum.
func (t *trial) audit(ctx context.Context) int64 {
	_, sum := t.keys.audit(ctx, t.load)
	return sum
}

// sumPartners sends op to the partner of every key, and returns the sum of the replies.
func (t *trial) sumPartners(ctx context.Context, op operation) int64 {
	var sum atomic.Int64
	t.eachKey(ctx, &t.failures, func(c *client, key int) error {
		value, err := c.do(op, partnerKey(t.keys.name(key)))
		sum.Add(value)
		return err
	})
	return sum.Load()
}

func (t *trial) startProfiles(ctx context.Context) error {
	if t.profilePrefix == "" {
		return nil
	}
	return startProfiles(ctx, t.addrs)
}

func (t *trial) saveProfiles(ctx context.Context) error {
	if t.profilePrefix == "" {
		return nil
	}
	return saveProfiles(ctx, t.addrs, t.profilePrefix)
}

// point returns the results, relative to those of the reference in the same rounds.
func (t *trial) point(side, row string, reference *trial) scalingPoint {
	p := scalingPoint{side: side, row: row, nodes: t.size, referenceNodes: reference.size}
	p.isReference = t == reference
	p.moved = t.moved
	p.errors = t.failures.count
	p.firstError = t.failures.first
	for i, round := range t.rounds {
		round.referenceRate = reference.rounds[i].rate
		p.rounds = append(p.rounds, round)
	}
	return p
}
