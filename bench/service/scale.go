// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// A scale is a cluster size and an amount of data. Scales are compared with each other, not with PostgreSQL.
type scale struct{ nodes, stored int }

// scaleResult is one round of one scale.
type scaleResult struct {
	idle    float64 // CPU per node, in percent of a core
	load    measurement
	rss     float64 // MiB per node after the load
	restart time.Duration
}

const (
	clientsPerNode = 64
	idleWindow     = 15 * time.Second
	// startupWork covers the first scan for expired receipts, a minute after a shard has started. The next is an hour
	// later.
	startupWork = 75 * time.Second
)

// runScales measures all scales in turns, and prints the medians.
func runScales(ctx context.Context, cfg config) error {
	all := make([][]scaleResult, len(cfg.scales))
	for round := 1; round <= cfg.rounds; round++ {
		for i, s := range cfg.scales {
			r, err := s.run(ctx, cfg)
			if err != nil {
				return fmt.Errorf("%d nodes: %w", s.nodes, err)
			}
			fmt.Fprintf(os.Stderr, "round %d/%d  %d nodes  idle %.2f %%  %v\n", round, cfg.rounds, s.nodes, r.idle, r.load)
			all[i] = append(all[i], r)
		}
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "nodes\tstored\tidle CPU % per node\treq/s\tCPU µs/req\tRSS MiB per node\trestart of all, s")
	for i, s := range cfg.scales {
		middle := func(of func(scaleResult) float64) float64 {
			var values []float64
			for _, r := range all[i] {
				values = append(values, of(r))
			}
			slices.Sort(values)
			return values[len(values)/2]
		}
		fmt.Fprintf(out, "%d\t%d\t%.2f\t%.0f\t%.0f\t%.0f\t%.1f\n", s.nodes, s.stored,
			middle(func(r scaleResult) float64 { return r.idle }),
			middle(func(r scaleResult) float64 { return r.load.rate }),
			middle(func(r scaleResult) float64 { return r.load.cpuMicros }),
			middle(func(r scaleResult) float64 { return r.rss }),
			middle(func(r scaleResult) float64 { return r.restart.Seconds() }))
	}
	return out.Flush()
}

func (s scale) run(ctx context.Context, cfg config) (r scaleResult, err error) {
	d, err := newDeployment("scale")
	if err != nil {
		return r, err
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w%s", err, d.Logs(logTailLines))
		}
		err = errors.Join(err, d.Close())
	}()
	if err := startNodes(ctx, d, s.nodes, cfg.copies); err != nil {
		return r, err
	}
	if err := pause(ctx, startupWork); err != nil {
		return r, err
	}
	if err := settle(ctx, d); err != nil {
		return r, err
	}
	before := d.cpuTime()
	if err := pause(ctx, idleWindow); err != nil {
		return r, err
	}
	r.idle = 100 * (d.cpuTime() - before).Seconds() / idleWindow.Seconds() / float64(s.nodes)
	if cfg.profileDir != "" {
		if err := profileIdle(ctx, d, fmt.Sprintf("%s/idle%d", cfg.profileDir, s.nodes)); err != nil {
			return r, err
		}
	}

	w := workload{name: "scale", op: opIncrement, keys: 1000, clients: clientsPerNode * s.nodes}
	if s.stored > 0 {
		w.keys, w.filled = s.stored, true
		if err := fill(ctx, d, w); err != nil {
			return r, err
		}
		if _, err := d.restart(ctx); err != nil { // the load begins with cold caches, and no entity awake
			return r, err
		}
		if err := settle(ctx, d); err != nil {
			return r, err
		}
	}
	var profile string
	if cfg.profileDir != "" {
		profile = fmt.Sprintf("%s/nodes%d", cfg.profileDir, s.nodes)
	}
	r.load, err = measure(ctx, d, w, cfg.duration, profile)
	if err != nil || r.load.failures.count > 0 {
		return r, errors.Join(err, r.load.failures.first)
	}
	for _, p := range d.Running() {
		r.rss += residentMiB(p.PID()) / float64(s.nodes)
	}
	r.restart, err = d.restart(ctx)
	return r, err
}

// profileIdle profiles a window of its own, because the profiler costs more than an idle node.
func profileIdle(ctx context.Context, d *deployment, prefix string) error {
	if err := startProfiles(ctx, d.addrs); err != nil {
		return err
	}
	if err := pause(ctx, 2*idleWindow); err != nil {
		return err
	}
	return saveProfiles(ctx, d.addrs, prefix)
}

// settle waits until replicas and shards have stopped moving, which shows in the CPU time.
func settle(ctx context.Context, d *deployment) error {
	const window = 3 * time.Second
	for last, began := time.Duration(0), time.Now(); time.Since(began) < harness.Timeout; {
		before := d.cpuTime()
		if err := pause(ctx, window); err != nil {
			return err
		}
		used := d.cpuTime() - before
		if used >= last*9/10 && last > 0 && used < time.Duration(len(d.Running()))*window/12 && time.Since(began) > 5*window {
			return nil
		}
		last = used
	}
	return errors.New("the cluster does not become idle")
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// fill has each node create those keys of a workload that it holds. It repeats a step during which shards have moved.
func fill(ctx context.Context, d *deployment, w workload) (err error) {
	const step, attempts = 10_000, 5
	for from := 0; from < w.keys && err == nil; from += step {
		for range attempts {
			err = fillRange(ctx, d, w, from, min(from+step, w.keys))
			if err == nil {
				break
			}
			fmt.Fprintln(os.Stderr, "fill:", err)
			err = errors.Join(err, pause(ctx, 3*time.Second))
		}
	}
	return err
}

func fillRange(ctx context.Context, d *deployment, w workload, from, to int) error {
	errs := make([]error, len(d.addrs))
	var created atomic.Int64
	var nodes sync.WaitGroup
	for i, addr := range d.addrs {
		nodes.Go(func() {
			var body []byte
			body, errs[i] = control(ctx, http.MethodPost, addr, fmt.Sprintf("/fill/%s/%d/%d", w.name, from, to))
			n, _ := strconv.ParseInt(strings.TrimSpace(string(body)), 10, 64) // 0 after an error
			created.Add(n)
		})
	}
	nodes.Wait()
	if err := errors.Join(errs...); err != nil || int(created.Load()) == to-from {
		return err
	}
	return fmt.Errorf("%d of %d keys were created", created.Load(), to-from)
}

// restart kills all servers, starts them again, and returns how long they took to be ready and to have their shards.
func (d *deployment) restart(ctx context.Context) (time.Duration, error) {
	stopped := d.Running()
	d.KillAll()
	began := time.Now()
	for _, p := range stopped {
		if _, err := d.Start(p.Command); err != nil {
			return 0, err
		}
	}
	if err := d.waitReady(ctx); err != nil {
		return 0, err
	}
	err := d.Await(ctx, "a reply for every shard", func(ctx context.Context) error {
		_, err := control(ctx, http.MethodGet, d.addrs[0], "/probe")
		return err
	})
	return time.Since(began), err
}

// residentMiB returns 0 where the system does not report it.
func residentMiB(pid int) float64 {
	statm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if fields := strings.Fields(string(statm)); len(fields) > 1 {
		pages, _ := strconv.Atoi(fields[1])
		return float64(pages*os.Getpagesize()) / (1 << 20)
	}
	return 0
}

// parseScales returns every combination of two lists of numbers with commas.
func parseScales(nodes, stored string) (list []scale, err error) {
	for n := range strings.SplitSeq(nodes, ",") {
		for s := range strings.SplitSeq(stored, ",") {
			size, bad := strconv.Atoi(n)
			keys, worse := strconv.Atoi(s)
			if bad != nil || worse != nil || size < 1 || keys < 0 {
				return nil, fmt.Errorf("invalid -nodes %q or -stored %q: want numbers with commas", nodes, stored)
			}
			list = append(list, scale{size, keys})
		}
	}
	return list, nil
}
