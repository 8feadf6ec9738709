// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// A measurement is the result of one row on one side in one round. A value that could not be measured is NaN.
type measurement struct {
	jobs      int     // per request; if it is positive, rate, cpuMicros and counts refer to jobs instead of requests
	rate      float64 // successful requests per second
	p50, p99  float64 // latency in milliseconds
	cpuMicros float64 // CPU time of all server processes per successful request
	counts    counts  // likewise

	failures              *failures
	acknowledged, counted int64 // increments that succeeded, and the final sum of the counters
}

// units returns the number of jobs in so many requests of a job row, and otherwise the number of requests.
func (m measurement) units(requests int) int { return requests * max(m.jobs, 1) }

// summarize fills in the statistics. cpu is 0 on systems that do not report it.
func (m *measurement) summarize(latencies []time.Duration, elapsed, cpu time.Duration) {
	m.rate = float64(m.units(len(latencies))) / elapsed.Seconds()
	m.p50, m.p99, m.cpuMicros = math.NaN(), math.NaN(), math.NaN()
	if len(latencies) == 0 {
		return
	}
	slices.Sort(latencies)
	percentile := func(p int) float64 { return latencies[(len(latencies)*p+99)/100-1].Seconds() * 1e3 } // nearest rank
	m.p50, m.p99 = percentile(50), percentile(99)
	if cpu > 0 {
		m.cpuMicros = cpu.Seconds() * 1e6 / float64(m.units(len(latencies)))
	}
}

func (m measurement) String() string {
	unit := "req"
	if m.jobs > 0 {
		unit = "job"
	}
	return fmt.Sprintf("%6.0f %s/s  p50 %6.2f ms  p99 %7.2f ms  CPU %5.0f µs/%s  %d errors",
		m.rate, unit, m.p50, m.p99, m.cpuMicros, unit, m.failures.count)
}

// A cell identifies one row on one side.
type cell struct{ row, side string }

// results holds the measurements of each cell, one per round.
type results map[cell]series

// A series is the measurements of one cell.
type series []measurement

func (s series) sorted(value func(measurement) float64) []float64 { return sortedValues(s, value) }

func (s series) median(value func(measurement) float64) float64 { return median(s.sorted(value)) }

// sortedValues returns one value of every round, in ascending order. It omits NaN.
func sortedValues[Round any](rounds []Round, value func(Round) float64) []float64 {
	var values []float64
	for _, round := range rounds {
		if v := value(round); !math.IsNaN(v) {
			values = append(values, v)
		}
	}
	slices.Sort(values)
	return values
}

// median returns NaN if there are no values.
func median(sorted []float64) float64 {
	if len(sorted) == 0 {
		return math.NaN()
	}
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// errors returns the number of errors in all rounds, and the first of them.
func (s series) errors() (count int, first error) {
	for _, m := range s {
		count += m.failures.count
		if first == nil {
			first = m.failures.first
		}
	}
	return count, first
}

// err describes every cell that had errors.
func (r results) err(cfg config) error {
	var errs []error
	for _, w := range cfg.workloads {
		for _, s := range cfg.sides {
			if count, first := r[cell{w.name, s.name}].errors(); count > 0 {
				errs = append(errs, fmt.Errorf("%s, %s: %d errors, the first: %w", s.name, w.name, count, first))
			}
		}
	}
	return errors.Join(errs...)
}
