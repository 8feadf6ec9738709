// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"math"
	"time"

	hashing "github.com/banyan-go/banyan/internal/rendezvous"
)

// Hash is the same on all nodes and in all versions.
func Hash(s string) uint64 { return hashing.Hash(s) }

// rendezvous chooses for a key the target with the highest score that has room: no more than Bound times its share of the
// messages that are out. Keys of a target that leaves go to others, all other keys stay. One that is new takes its keys over little
// by little: its weight grows, and so a key that has moved to it stays there.
func rendezvous[K comparable](g *Group[K], now time.Duration, in []*Target[K], key uint64) *Target[K] {
	b := g.bound(in)
	var best, roomy *Target[K]
	var most, roomyMost float64
	for _, t := range in {
		s := g.score(now, t, key)
		if best == nil || s > most {
			best, most = t, s
		}
		if b.room(t) && (roomy == nil || s > roomyMost) {
			roomy, roomyMost = t, s
		}
	}
	if roomy != nil {
		return roomy
	}
	return best // cannot be: the bound is above the mean
}

// connectTime is how long a new slot keeps its keys although this node has no connection to it yet.
const connectTime = 5 * time.Second

// Home returns the slot of a request's key, where Pick would break the order of that key: a cast ignores the load, and
// a slot that is leaving keeps its keys for its successor. It returns nil if Pick should choose.
func (g *Group[K]) Home(now time.Duration, r Request[K]) *Target[K] {
	if !r.Keyed || g.opts.Near != Anywhere {
		return nil
	}
	var home *Target[K]
	var most float64
	for _, t := range g.all {
		if s := g.score(now, t, r.Key); home == nil || s > most {
			home, most = t, s
		}
	}
	switch {
	case home == nil, r.Skip != nil && r.Skip(home.ID):
		return nil
	case !home.Reachable && now-home.joined >= connectTime:
		return nil
	case r.Cast || home.Closed:
		return home
	}
	return nil
}

// score is a target's for a key, as the policy sees it now.
func (g *Group[K]) score(now time.Duration, t *Target[K], key uint64) float64 {
	if t.Slot {
		return hashing.Score(key, t.Hash, 1)
	}
	w := t.weight()
	if g.opts.SlowFor > 0 {
		w *= g.grown(now, t)
	}
	return hashing.Score(key, t.Hash, w)
}

// bound is how many messages a target of weight 1 may have out.
type bound[K comparable] float64

func (g *Group[K]) bound(in []*Target[K]) bound[K] {
	weights, out := 0.0, 1
	for _, t := range in {
		weights += t.weight()
		out += t.out
	}
	return bound[K](g.opts.Bound * float64(out) / weights)
}

func (b bound[K]) room(t *Target[K]) bool {
	return float64(t.out+1) <= math.Ceil(float64(b)*t.weight())
}
