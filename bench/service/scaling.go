// SPDX-License-Identifier: Apache-2.0

package main

// The scaling benchmark compares clusters of several sizes with a reference cluster. For each side:
//
//  1. Start the reference cluster, which runs until the side is done.
//  2. For each size, start a cluster and wait until its placement is stable.
//  3. For each row, apply the CPU quotas and load both clusters at the same time.
//  4. Lift the quotas and check the data.
//
// The speed of a shared host varies severalfold within minutes. Two clusters that run at the same time see the same
// speed, so only the ratio of their rates in one round is comparable between rounds and sizes.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// A scalingRow is one kind of request.
type scalingRow struct {
	name       string
	op         operation
	banyanOnly bool
}

var scalingRows = []scalingRow{
	{name: "write", op: opIncrement},
	{name: "read", op: opRead},
	{name: "transfer", op: opPairTransfer},
	{name: "jobs", op: opJob},
	{name: "router", op: opRouted, banyanOnly: true},
}

// A scalingSide is an implementation of the service, with the clusters to compare.
type scalingSide struct {
	name     string
	rows     []scalingRow
	profiled bool           // -cpuprofile applies to it
	clusters []clusterStart // the first is the reference
}

// A clusterStart fills in an empty cluster, and returns when that is ready for load.
type clusterStart func(context.Context, *cluster) error

// runScaling runs the benchmark. After an error it still prints the results collected so far.
func runScaling(ctx context.Context, cfg config) error {
	var results scalingResults
	var err error
	for _, side := range cfg.scaling.sides {
		err = side.run(ctx, cfg, &results)
		if err != nil {
			err = fmt.Errorf("%s: %w", side.name, err)
			break
		}
	}
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	printScalingTable(os.Stdout, cfg, results)
	if err == nil && cfg.scaling.svgFile != "" {
		err = os.WriteFile(cfg.scaling.svgFile, drawChart(results.curves()), 0o644)
	}
	return errors.Join(err, results.err())
}

func (s scalingSide) run(ctx context.Context, cfg config, results *scalingResults) (err error) {
	reference, err := newCluster(s.name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, reference.close()) }()
	// A start is mostly waiting, so the reference starts alongside the first cluster that is compared with it.
	startReference := sync.OnceValue(func() error { return reference.start(ctx, s.clusters[0]) })
	if len(s.clusters) == 1 {
		if err := startReference(); err != nil {
			return err
		}
		return s.runRows(ctx, cfg, []*cluster{reference}, results)
	}
	compare := func(start clusterStart) (err error) {
		c, err := newCluster(s.name)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, c.close()) }()
		starts := []func() error{startReference, func() error { return c.start(ctx, start) }}
		if err := concurrently(len(starts), func(i int) error { return starts[i]() }); err != nil {
			return err
		}
		return s.runRows(ctx, cfg, []*cluster{reference, c}, results)
	}
	for _, start := range s.clusters[1:] {
		if err := compare(start); err != nil {
			return err
		}
	}
	return nil
}

// runRows measures every row on all clusters at once. The first cluster is the reference.
func (s scalingSide) runRows(ctx context.Context, cfg config, clusters []*cluster, results *scalingResults) error {
	for _, row := range s.rows {
		var trials []*trial
		for _, c := range clusters {
			t := &trial{cluster: c, op: row.op}
			if s.profiled && cfg.profileDir != "" {
				t.profilePrefix = filepath.Join(cfg.profileDir, fmt.Sprintf("%s.nodes%d", row.name, c.size))
			}
			trials = append(trials, t)
		}
		err := runTrials(ctx, cfg, trials)
		for _, c := range clusters {
			err = errors.Join(err, c.Crashed())
		}
		if err != nil {
			largest := clusters[len(clusters)-1]
			return fmt.Errorf("%s on %d nodes: %w%s", row.name, largest.size, err, largest.Logs(logTailLines))
		}
		for _, t := range slices.Backward(trials) {
			p := t.point(s.name, row.name, trials[0])
			fmt.Fprintln(os.Stderr, p)
			results.add(p)
		}
	}
	return nil
}
