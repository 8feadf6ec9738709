// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// cell is one row at one size, on one side.
type cell struct {
	row  string
	size int
	side side
}

// report collects the results of all rounds, and prints their medians.
type report struct {
	costs, allocs map[cell][]float64 // for one operation
	ratios        []float64          // of the rows that measure CPU time
	missed        []string           // cells above their bar, for which no difference is listed
}

const columns = "%-24s %8s %10s %10s %7s %7s %8s %9s  %s"

func printLine(row, size, ours, theirs, ratio, growth, theirGrowth, allocs, note string) {
	fmt.Println(strings.TrimRight(fmt.Sprintf(columns, row, size, ours, theirs, ratio, growth, theirGrowth, allocs, note), " "))
}

func newReport() *report {
	printLine("row", "size", "Banyan", "Erlang", "ratio", "growth", "(Erlang)", "allocs", "")
	return &report{costs: map[cell][]float64{}, allocs: map[cell][]float64{}}
}

func (r *report) add(results map[string]result, size int, side side) {
	for row, result := range results {
		c := cell{row, size, side}
		r.costs[c] = append(r.costs[c], result.cost/result.ops)
		r.allocs[c] = append(r.allocs[c], result.allocs/result.ops)
	}
}

// median returns NaN if there are no values.
func median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

func (r *report) printRow(row string, sizes [2]int) {
	cost := func(size int, side side) float64 { return median(r.costs[cell{row, size, side}]) }
	for i, size := range sizes {
		ours, theirs := cost(size, banyanSide), cost(size, otpSide)
		var growth, theirGrowth, note string
		if i == 0 {
			note = differenceOf(row)
		} else {
			growth, theirGrowth = number(ours/cost(sizes[0], banyanSide)), number(theirs/cost(sizes[0], otpSide))
		}
		allocs := strconv.FormatFloat(median(r.allocs[cell{row, size, banyanSide}]), 'f', 1, 64)
		printLine(row, strconv.Itoa(size), amount(row, ours), amount(row, theirs), number(ours/theirs), growth, theirGrowth, allocs, note)
		r.judge(row, size, ours/theirs)
	}
}

func (r *report) judge(row string, size int, ratio float64) {
	if math.IsNaN(ratio) {
		return
	}
	if !strings.HasPrefix(row, "memory-") && !strings.HasPrefix(row, "latency-") {
		r.ratios = append(r.ratios, ratio)
	}
	bar := 3.0
	if strings.HasSuffix(row, "-json") {
		bar = 10
	}
	if ratio > bar && differenceOf(row) == "" {
		r.missed = append(r.missed, fmt.Sprintf("%s at %d", row, size))
	}
}

func (r *report) printSummary() {
	if len(r.ratios) == 0 {
		return
	}
	logs := 0.0
	for _, ratio := range r.ratios {
		logs += math.Log(ratio)
	}
	fmt.Printf("\nGeometric mean of %d ratios of CPU time: %.2f\n", len(r.ratios), math.Exp(logs/float64(len(r.ratios))))
	if len(r.missed) > 0 {
		fmt.Println("Above their bar:", strings.Join(r.missed, ", "))
	}
}

func number(v float64) string {
	if math.IsNaN(v) {
		return "-"
	}
	return fmt.Sprintf("%.2f", v)
}

func amount(row string, v float64) string {
	switch {
	case math.IsNaN(v):
		return "-"
	case strings.HasPrefix(row, "memory-"):
		return fmt.Sprintf("%.0f B ", v)
	case v < 1e3:
		return fmt.Sprintf("%.0f ns", v)
	case v < 1e6:
		return fmt.Sprintf("%.2f µs", v/1e3)
	}
	return fmt.Sprintf("%.2f ms", v/1e6)
}
