// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/banyan-go/banyan/bench/internal/mixed"
)

const (
	mixedKeys            = 1000
	mixedClients         = 1000
	mixedWarmUp          = 5 * time.Second // long enough for the pacer to find its rate
	defaultMixedDuration = 10 * time.Second
)

// mixedConfig is the part of the command line that only -mixed has.
type mixedConfig struct {
	enabled    bool
	cpuPercent float64 // of the machine; 0 with a fixed rate, or without pacing
	perSecond  int     // 0 unless the rate is fixed
}

func (m *mixedConfig) addFlags(flags *flag.FlagSet) {
	flags.BoolVar(&m.enabled, "mixed", false, "measure entities that compute and wait for I/O, and count lost leases")
	flags.Float64Var(&m.cpuPercent, "cpu", 90, "with -mixed: adjust the rate to use this `percent` of the machine; "+
		"0 runs 1,000 clients without pacing")
	flags.IntVar(&m.perSecond, "rate", 0, "with -mixed: offer so many `requests` per second, instead of -cpu")
}

// check validates the flags. given has the names of those that are set.
func (m *mixedConfig) check(given map[string]bool) error {
	if !m.enabled {
		if given["cpu"] || given["rate"] {
			return errors.New("-cpu and -rate need -mixed")
		}
		return nil
	}
	for _, name := range []string{"scaling", "nodes", "stored", "copies", "on-postgres", "only", "sides"} {
		if given[name] {
			return fmt.Errorf("-%s cannot be combined with -mixed", name)
		}
	}
	switch {
	case given["rate"] && (given["cpu"] || m.perSecond < 1):
		return errors.New("-rate takes a positive number, and cannot be combined with -cpu")
	case given["rate"]:
		m.cpuPercent = 0
	case !(m.cpuPercent >= 0 && m.cpuPercent < 100): // also rejects NaN
		return fmt.Errorf("invalid -cpu %v: want at least 0 and less than 100", m.cpuPercent)
	case m.cpuPercent > 0 && readHostTime().total == 0:
		return errors.New("-cpu needs /proc/stat: use -rate, or -cpu 0")
	}
	return nil
}

func (m mixedConfig) String() string {
	switch {
	case m.perSecond > 0:
		return fmt.Sprintf("%d requests per second offered", m.perSecond)
	case m.cpuPercent > 0:
		return fmt.Sprintf("paced to %g %% CPU", m.cpuPercent)
	}
	return "without pacing"
}

// A mixedRound is the result of one round of -mixed.
type mixedRound struct {
	measurement
	hostBusy   float64 // the fraction of the machine's CPU time that all programs together have used
	lostLeases int     // on all nodes, since they started
}

// runMixed runs the mixed handler in entities on three nodes. It fails if a request fails or a node loses its lease.
func runMixed(ctx context.Context, cfg config) error {
	queries, err := startQueryServer()
	if err != nil {
		return err
	}
	defer queries.Close()
	var rounds []mixedRound
	var errs []error
	for round := 1; round <= cfg.rounds; round++ {
		r, err := runMixedRound(ctx, cfg, queries.Addr().String(), round)
		if err != nil {
			errs = append(errs, fmt.Errorf("round %d: %w", round, err))
			break
		}
		fmt.Fprintf(os.Stderr, "round %d/%d  mixed  %v  machine %.0f %% CPU  %d lost leases\n",
			round, cfg.rounds, r.measurement, 100*r.hostBusy, r.lostLeases)
		rounds = append(rounds, r)
		if r.lostLeases > 0 {
			errs = append(errs, fmt.Errorf("round %d: %d lost leases", round, r.lostLeases))
		}
		if f := r.failures; f.count > 0 {
			errs = append(errs, fmt.Errorf("round %d: %d errors, the first: %w", round, f.count, f.first))
		}
	}
	printMixedTable(os.Stdout, cfg, rounds)
	return errors.Join(errs...)
}

func startQueryServer() (net.Listener, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start the query server: %w", err)
	}
	go func() {
		defer l.Close() // so that queries fail instead of hanging
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go mixed.Serve(conn)
		}
	}()
	return l, nil
}

// runMixedRound starts the nodes with empty storage, measures, checks the final counts, and stops the nodes.
func runMixedRound(ctx context.Context, cfg config, queryAddr string, round int) (r mixedRound, err error) {
	d, err := newDeployment("mixed")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	d.env = []string{queryAddrVariable + "=" + queryAddr}
	if err := startBanyan(ctx, d); err != nil {
		return r, fmt.Errorf("start: %w%s", err, d.Logs(logTailLines))
	}

	r.failures = new(failures)
	keys := newLedger(workload{name: "mixed", op: opMixed, keys: mixedKeys})
	bulk := newLoad(d.addrs, bulkClients, r.failures)
	defer bulk.close()
	bulk.each(ctx, mixedKeys, func(c *client, key int) error { return keys.request(c, opIncrement, key) })

	clients := newLoad(d.addrs, mixedClients, r.failures)
	defer clients.close()
	load := startPacedLoad(ctx, clients, cfg.mixed, func(c *client) error {
		return keys.request(c, opMixed, keys.pick())
	})
	err = r.measure(ctx, cfg, d, load, round)
	load.stop()
	r.acknowledged, r.counted = keys.audit(ctx, bulk)
	r.lostLeases = lostLeases(d)
	if err := errors.Join(err, d.Crashed(), ctx.Err()); err != nil {
		return r, fmt.Errorf("%w%s", err, d.Logs(logTailLines))
	}
	return r, nil
}

// measure warms up and then measures a load that runs throughout, so that neither its start nor its stop counts.
func (r *mixedRound) measure(ctx context.Context, cfg config, d *deployment, load *pacedLoad, round int) error {
	sleep := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	sleep(mixedWarmUp)
	if cfg.profileDir != "" {
		if err := startProfiles(ctx, d.addrs); err != nil {
			return err
		}
	}
	cpuBefore := d.cpuTime()
	hostBefore := readHostTime()
	start := time.Now()
	load.latencies.take()
	sleep(cfg.duration)
	latencies := load.latencies.take()
	elapsed := time.Since(start)
	r.hostBusy = readHostTime().busySince(hostBefore)
	r.summarize(latencies, elapsed, d.cpuTime()-cpuBefore)
	if cfg.profileDir == "" {
		return nil
	}
	return saveProfiles(ctx, d.addrs, filepath.Join(cfg.profileDir, fmt.Sprintf("mixed.round%d", round)))
}

// lostLeases counts the lost leases in the logs of all nodes.
func lostLeases(d *deployment) (lost int) {
	for _, p := range d.Running() {
		log := p.Log()
		// One loss may be logged in both ways.
		lost += max(strings.Count(log, "db: lease expired"), strings.Count(log, "has lost its leases"))
	}
	return lost
}

func printMixedTable(out io.Writer, cfg config, rounds []mixedRound) {
	if len(rounds) == 0 {
		return
	}
	var all series
	var lost int
	for _, r := range rounds {
		all = append(all, r.measurement)
		lost += r.lostLeases
	}
	rates := all.sorted(rateMetric.value)
	busy := median(sortedValues(rounds, func(r mixedRound) float64 { return r.hostBusy }))
	failed, _ := all.errors()

	fmt.Fprintf(out, "\n%s, %s/%s, %d CPUs\n", runtime.Version(), runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	fmt.Fprintf(out, "Medians over rounds of %v, %v. Errors and lost leases are totals.\n\n", cfg.duration, cfg.mixed)
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "row\trounds\treq/s\tmin-max\tp50 ms\tp99 ms\tCPU µs/req\tmachine CPU %\terrors\tlost leases")
	fmt.Fprintf(table, "mixed\t%d\t%s\t%.0f-%.0f\t%s\t%s\t%s\t%s\t%d\t%d\n", len(rounds), rateMetric.median(all),
		rates[0], rates[len(rates)-1], p50Metric.median(all), p99Metric.median(all), cpuMetric.median(all),
		formatNumber(100*busy, 0), failed, lost)
	table.Flush()
}
