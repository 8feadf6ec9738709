// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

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
	d, stop, err := deploy(ctx, cfg, s)
	defer func() { err = errors.Join(err, stop()) }()
	if err != nil {
		return err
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

// deploy starts a side with empty storage, and prepares it for the rows of cfg. Call stop also after an error.
func deploy(ctx context.Context, cfg config, s side) (d *deployment, stop func() error, err error) {
	d, err = newDeployment(s.name)
	if err != nil {
		return nil, func() error { return nil }, err
	}
	var limited machines
	stop = func() error { return errors.Join(limited.lift(), d.Close(), limited.remove()) }
	d.program = s.program
	if cfg.workloads[0].op == opWorkflow {
		d.env = []string{workflowsVariable + "=1"}
	}
	if err := s.start(ctx, d); err != nil {
		return d, stop, fmt.Errorf("start: %w%s", err, d.Logs(logTailLines))
	}
	if cfg.quota > 0 {
		for _, node := range d.Running() {
			if err := limited.add(node); err != nil {
				return d, stop, err
			}
		}
		if err := limited.limit(cfg.quota); err != nil {
			return d, stop, err
		}
	}
	if s.name == "banyan" && cfg.leadIn > 0 && cfg.workloads[0].op != opWorkflow {
		light := workload{name: "lead-in", op: opIncrement, keys: 1000, clients: 15, perSecond: 300}
		m, err := measure(ctx, d, light, cfg.leadIn, "")
		if err := errors.Join(err, m.failures.first); err != nil {
			return d, stop, fmt.Errorf("%s: %w%s", light.name, err, d.Logs(logTailLines))
		}
	}
	return d, stop, nil
}

// runAlternating keeps all sides running, and lets them take turns at each row. Short turns cancel the changes in the
// speed of a shared machine, but one side's background work may fall into another's turn.
func runAlternating(ctx context.Context, cfg config) (all results, err error) {
	all = results{}
	var deployments []*deployment
	for _, s := range cfg.sides {
		d, stop, startErr := deploy(ctx, cfg, s)
		defer func() { err = errors.Join(err, stop()) }()
		if startErr != nil {
			return all, fmt.Errorf("%s: %w", s.name, startErr)
		}
		deployments = append(deployments, d)
	}
	for _, w := range cfg.workloads {
		if err := alternate(ctx, cfg, deployments, w, all); err != nil {
			return all, fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return all, nil
}

func alternate(ctx context.Context, cfg config, deployments []*deployment, w workload, all results) error {
	var rows []*row
	for _, d := range deployments {
		r := newRow(d, w)
		defer r.close()
		if err := r.prepare(ctx, cfg.duration); err != nil {
			return err
		}
		rows = append(rows, r)
	}
	for round := range cfg.rounds {
		for turn := range rows {
			i := (round + turn) % len(rows)
			m, err := rows[i].measure(ctx, cfg.duration, "")
			if err == nil && round == cfg.rounds-1 {
				err = rows[i].audit(ctx, &m)
			} else {
				m.failures = new(failures) // the last round has those of all
			}
			if err := errors.Join(err, rows[i].d.Crashed(), ctx.Err()); err != nil {
				return fmt.Errorf("%s: %w%s", cfg.sides[i].name, err, rows[i].d.Logs(logTailLines))
			}
			at := cell{w.name, cfg.sides[i].name}
			all[at] = append(all[at], m)
		}
	}
	return nil
}
