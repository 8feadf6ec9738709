// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"runtime"
	"strconv"
	"strings"
	"text/tabwriter"
)

// printScalingTable prints a line for each point, and then the warnings.
func printScalingTable(out io.Writer, cfg config, results scalingResults) {
	if len(results) == 0 {
		return
	}
	quota := cfg.scaling.quotaPercent
	fmt.Fprintf(out, "\n%s, %s/%s, %d CPUs", runtime.Version(), runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
	if quota > 0 {
		fmt.Fprintf(out, ", %v %% of a core for each node", quota)
	}
	fmt.Fprintf(out, "\nMedians over %d rounds of %v. The reference is %d nodes, measured in the same rounds.\n\n",
		cfg.rounds, cfg.duration, results[0].referenceNodes)

	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "row\tside\tnodes\treq/s\treference\tratio\tmin-max\tof linear\tp99 ms\tCPU µs/req\t"+
		"quota used %, mean/max\terrors")
	for _, p := range results {
		fmt.Fprintln(table, strings.Join(p.cells(quota), "\t"))
	}
	table.Flush()

	separator := "\n"
	for _, p := range results {
		if warnings := p.warnings(quota); len(warnings) > 0 {
			fmt.Fprintf(out, "%swarning: %s: %s\n", separator, p.label(), strings.Join(warnings, "; "))
			separator = ""
		}
	}
}

func (p scalingPoint) cells(quotaPercent float64) []string {
	cells := []string{p.row, p.side, strconv.Itoa(p.nodes), formatNumber(p.rate(), 0)}
	ratios := p.sorted(scalingRound.ratio)
	if p.isReference || len(ratios) == 0 {
		cells = append(cells, "-", "-", "-", "-")
	} else {
		cells = append(cells,
			formatNumber(p.median(func(r scalingRound) float64 { return r.referenceRate }), 0),
			formatNumber(p.ratio(), 2),
			formatNumber(ratios[0], 2)+"-"+formatNumber(ratios[len(ratios)-1], 2),
			formatNumber(p.shareOfLinear(), 2))
	}
	used := "-"
	if quotaPercent > 0 {
		mean, busiest := p.quotaUse(quotaPercent)
		used = fmt.Sprintf("%.0f/%.0f", 100*mean, 100*busiest)
	}
	return append(cells,
		formatNumber(p.median(func(r scalingRound) float64 { return r.p99 }), 0),
		formatNumber(p.median(func(r scalingRound) float64 { return r.cpuMicros }), 0),
		used,
		strconv.Itoa(p.errors))
}
