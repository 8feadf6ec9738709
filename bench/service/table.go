// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"math"
	"runtime"
	"slices"
	"strconv"
	"text/tabwriter"
)

// A metric is a column of the table.
type metric struct {
	value    func(measurement) float64
	decimals int
}

var (
	rateMetric = metric{func(m measurement) float64 { return m.rate }, 0}
	p50Metric  = metric{func(m measurement) float64 { return m.p50 }, 2}
	p99Metric  = metric{func(m measurement) float64 { return m.p99 }, 2}
	cpuMetric  = metric{func(m measurement) float64 { return m.cpuMicros }, 0}
)

func (m metric) median(s series) string { return formatNumber(s.median(m.value), m.decimals) }

func (m metric) ratio(a, b series) string {
	return formatNumber(a.median(m.value)/b.median(m.value), 2)
}

func formatNumber(v float64, decimals int) string {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return "-"
	}
	return strconv.FormatFloat(v, 'f', decimals, 64)
}

// printTable prints the medians of every cell that has measurements, and the ratios if several sides ran.
func printTable(out io.Writer, cfg config, r results) {
	if len(r) == 0 {
		return
	}
	fmt.Fprintf(out, "\n%s, %s/%s, %d CPUs", runtime.Version(), runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	for _, s := range cfg.sides {
		if s.version != "" {
			fmt.Fprintf(out, ", %s", s.version)
		}
	}
	fmt.Fprintf(out, "\nMedians over rounds of %v. Ratios are the first side over another.\n", cfg.duration)
	if slices.ContainsFunc(cfg.workloads, func(w workload) bool { return w.op.jobs() > 0 }) {
		fmt.Fprintln(out, "The jobs rows count jobs instead of requests, except in the latencies. On postgres, River runs them.")
	}
	if slices.ContainsFunc(cfg.workloads, func(w workload) bool { return w.op == opWorkflow }) {
		fmt.Fprintln(out, "A request of the workflow rows is one run of three steps. On postgres, DBOS runs it.")
	}
	fmt.Fprintln(out)

	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "row\tclients\tside\trounds\treq/s\tmin-max\tp50 ms\tp99 ms\tCPU µs/req\terrors")
	for _, w := range cfg.workloads {
		label := fmt.Sprintf("%s\t%d", w.name, w.clients)
		var measured []string
		for _, s := range cfg.sides {
			rounds := r[cell{w.name, s.name}]
			if len(rounds) == 0 {
				continue
			}
			rates := rounds.sorted(rateMetric.value)
			failed, _ := rounds.errors()
			fmt.Fprintf(table, "%s\t%s\t%d\t%s\t%.0f-%.0f\t%s\t%s\t%s\t%d\n", label, s.name, len(rounds),
				rateMetric.median(rounds), rates[0], rates[len(rates)-1],
				p50Metric.median(rounds), p99Metric.median(rounds), cpuMetric.median(rounds), failed)
			label, measured = "\t", append(measured, s.name)
		}
		for i := 1; i < len(measured); i++ {
			a, b := r[cell{w.name, measured[0]}], r[cell{w.name, measured[i]}]
			fmt.Fprintf(table, "\t\tover %s\t\t%s\t\t%s\t%s\t%s\t\n", measured[i],
				rateMetric.ratio(a, b), p50Metric.ratio(a, b), p99Metric.ratio(a, b), cpuMetric.ratio(a, b))
		}
	}
	table.Flush()
	printCounts(out, cfg, r)

	fmt.Fprintln(out)
	for _, s := range cfg.sides {
		var acknowledged, counted int64
		for _, w := range cfg.workloads {
			for _, m := range r[cell{w.name, s.name}] {
				acknowledged += m.acknowledged
				counted += m.counted
			}
		}
		fmt.Fprintf(out, "%s: %d increments acknowledged, counters sum to %d\n", s.name, acknowledged, counted)
	}
}

// countMetrics are the columns of printCounts.
var countMetrics = []metric{
	{func(m measurement) float64 { return m.counts.Syncs }, 2},
	{func(m measurement) float64 { return m.counts.Entries }, 2},
	{func(m measurement) float64 { return m.counts.Frames }, 2},
	{func(m measurement) float64 { return m.counts.Switches }, 1},
	{func(m measurement) float64 { return m.counts.Allocations }, 0},
}

// printCounts prints the median work per request.
func printCounts(out io.Writer, cfg config, r results) {
	fmt.Fprint(out, "\nPer request, on all servers together:\n\n")
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "row\tside\tsyncs\tRaft entries\tframes\tcontext switches\tallocations")
	for _, w := range cfg.workloads {
		for _, s := range cfg.sides {
			rounds := r[cell{w.name, s.name}]
			if len(rounds) == 0 {
				continue
			}
			fmt.Fprintf(table, "%s\t%s", w.name, s.name)
			for _, m := range countMetrics {
				text := m.median(rounds)
				if rounds.median(m.value) == 0 {
					text = "-"
				}
				fmt.Fprintf(table, "\t%s", text)
			}
			fmt.Fprintln(table)
		}
	}
	table.Flush()
}
