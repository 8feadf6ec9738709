// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"math"
	"time"
)

// A target that answers with errors at once looks idle and fast. The error itself often cannot tell a broken target
// from a refused request, but a comparison can: healthy targets that get the same requests refuse the same share of
// them. So wherever load decides, a target takes part in a choice the less often, the further its success rate is
// below the mean.

const (
	// errorWeight is the weight of the latest call in an error rate.
	errorWeight = 1.0 / 16
	// negligibleErrors is the error rate that counts as none.
	negligibleErrors = 0.01
	// minStanding is the share of choices in which any target takes part, so that its recovery is noticed.
	minStanding = 0.015
	// successOffset keeps success rates near zero comparable.
	successOffset = 0.02
)

// noteResult updates the error rate of a target.
func (g *Group[K]) noteResult(t *Target[K], succeeded bool) {
	t.errorRate *= 1 - errorWeight
	if !succeeded {
		t.errorRate += errorWeight
		g.erring = true
	}
	if t.errorRate < negligibleErrors {
		t.errorRate = 0
	}
}

// meanErrorRate is that of the targets that may be chosen.
func (g *Group[K]) meanErrorRate() float64 {
	sum := 0.0
	for _, t := range g.tiers[Anywhere] {
		sum += t.errorRate
	}
	return sum / float64(max(len(g.tiers[Anywhere]), 1))
}

// standing is the probability with which a target takes part in a choice. It falls faster than the success rate, to
// outweigh the capacity that fast errors free.
func standing(errorRate, mean float64) float64 {
	ratio := (1 - errorRate + successOffset) / (1 - mean + successOffset)
	return max(math.Pow(ratio, 4), minStanding)
}

// eligible returns the targets among which the policy chooses for one request.
func (g *Group[K]) eligible(now time.Duration, r Request[K]) []*Target[K] {
	near := g.candidates(now)
	mean := 0.0
	if g.erring && !r.Keyed && g.followsLoad() {
		mean = g.meanErrorRate()
		g.erring = mean > 0
	}
	if mean == 0 && r.Skip == nil {
		return near
	}
	tried := func(t *Target[K]) bool { return r.Skip != nil && r.Skip(t.ID) }
	passedOver := func(t *Target[K]) bool {
		return tried(t) || mean > 0 && t.errorRate > mean && g.rand.Float64() > standing(t.errorRate, mean)
	}
	in := g.without(near, passedOver)
	if len(in) == 0 {
		in = g.without(g.tiers[Anywhere], passedOver)
	}
	if len(in) == 0 {
		in = g.without(g.tiers[Anywhere], tried)
	}
	return in
}

// followsLoad reports whether a target that looks idle attracts messages.
func (g *Group[K]) followsLoad() bool {
	switch g.opts.Policy {
	case RoundRobin, Random, Weighted:
		return g.opts.Near != Anywhere
	}
	return true
}
