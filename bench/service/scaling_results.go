// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

const (
	// minQuotaUse is the share of its quota below which a machine was not limited by it.
	minQuotaUse = 0.9
	// maxHostBusy is the share of the host's CPU time above which the machines compete for it.
	maxHostBusy = 0.95
)

// A scalingRound is one round of one row on one cluster.
type scalingRound struct {
	measurement
	referenceRate       float64 // in the same round
	meanCores, maxCores float64 // CPU use of the average machine and of the busiest
	hostBusy            float64 // share of the host's CPU time that was not idle
}

func (r scalingRound) ratio() float64 { return r.rate / r.referenceRate }

// A scalingPoint is all rounds of one row on one cluster.
type scalingPoint struct {
	side, row             string
	nodes, referenceNodes int
	isReference           bool
	rounds                []scalingRound
	moved                 bool // the placement changed during the row
	errors                int
	firstError            error
}

func (p scalingPoint) sorted(value func(scalingRound) float64) []float64 {
	return sortedValues(p.rounds, value)
}

func (p scalingPoint) median(value func(scalingRound) float64) float64 {
	return median(p.sorted(value))
}

func (p scalingPoint) rate() float64 { return p.median(func(r scalingRound) float64 { return r.rate }) }

// ratio is the median of the ratios. A ratio of medians would compare rounds that ran at different speeds of the host.
func (p scalingPoint) ratio() float64 { return p.median(scalingRound.ratio) }

// shareOfLinear is 1 if the rate has grown in proportion to the nodes.
func (p scalingPoint) shareOfLinear() float64 {
	return p.ratio() * float64(p.referenceNodes) / float64(p.nodes)
}

// quotaUse returns the share of its quota that the average machine has used, and that of the busiest.
func (p scalingPoint) quotaUse(quotaPercent float64) (mean, busiest float64) {
	cores := quotaPercent / 100
	mean = p.median(func(r scalingRound) float64 { return r.meanCores }) / cores
	busiest = p.median(func(r scalingRound) float64 { return r.maxCores }) / cores
	return mean, busiest
}

// warnings returns the reasons to doubt the result. quotaPercent is 0 if there are no quotas.
func (p scalingPoint) warnings(quotaPercent float64) (list []string) {
	mean, busiest := p.quotaUse(quotaPercent)
	switch {
	case quotaPercent == 0:
	case busiest < minQuotaUse:
		list = append(list, fmt.Sprintf("no node reached its quota (at most %.0f %%)", 100*busiest))
	case mean < minQuotaUse && p.side == "banyan": // PostgreSQL's other machines are expected to wait for the primary
		list = append(list, fmt.Sprintf("the nodes used only %.0f %% of their quota", 100*mean))
	}
	if busy := p.median(func(r scalingRound) float64 { return r.hostBusy }); busy > maxHostBusy {
		list = append(list, fmt.Sprintf("the host was saturated (%.0f %% busy)", 100*busy))
	}
	if p.moved {
		list = append(list, "replicas, leaders or shards moved")
	}
	return list
}

func (p scalingPoint) label() string { return fmt.Sprintf("%s, %s, %d nodes", p.side, p.row, p.nodes) }

func (p scalingPoint) String() string {
	return fmt.Sprintf("%-8s  %-8s  %2d nodes  %6.0f req/s  ratio %.2f  %d errors",
		p.side, p.row, p.nodes, p.rate(), p.ratio(), p.errors)
}

// scalingResults is the points in the order of the table: by row, side and size.
type scalingResults []scalingPoint

// add adds a point. The reference runs alongside every other cluster, and all its rounds of a row form one point.
func (r *scalingResults) add(p scalingPoint) {
	for i := range *r {
		known := &(*r)[i]
		if p.isReference && known.isReference && known.side == p.side && known.row == p.row {
			known.rounds = append(known.rounds, p.rounds...)
			known.moved = known.moved || p.moved
			known.errors += p.errors
			known.firstError = cmp.Or(known.firstError, p.firstError)
			return
		}
	}
	*r = append(*r, p)
	slices.SortStableFunc(*r, func(a, b scalingPoint) int {
		return cmp.Or(rowIndex(a.row)-rowIndex(b.row), cmp.Compare(a.side, b.side), a.nodes-b.nodes)
	})
}

func rowIndex(name string) int {
	return slices.IndexFunc(scalingRows, func(row scalingRow) bool { return row.name == name })
}

// err describes every point that had errors.
func (r scalingResults) err() error {
	var errs []error
	for _, p := range r {
		if p.errors > 0 {
			errs = append(errs, fmt.Errorf("%s: %d errors, the first: %w", p.label(), p.errors, p.firstError))
		}
	}
	return errors.Join(errs...)
}
