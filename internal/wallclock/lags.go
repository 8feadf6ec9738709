// SPDX-License-Identifier: Apache-2.0

package wallclock

import (
	"cmp"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// Lag says that stored times may have been written by a clock that was behind this node's time. Such data looks older
// than it is, so its expiry is delayed by as much. Once its whole lifetime has passed, the lag no longer matters.
type Lag struct {
	By    time.Duration
	Until time.Time // by time.Now: when that clock last wrote
}

// Lags are ordered from the oldest and largest to the latest and smallest. They are never modified in place.
type Lags []Lag

const (
	minLag  = time.Second
	maxLags = 8
)

// Within returns the largest lag of a clock that wrote less than lifetime before now.
func (l Lags) Within(now time.Time, lifetime time.Duration) time.Duration {
	for _, lag := range l {
		if now.Sub(lag.Until) < lifetime {
			return lag.By
		}
	}
	return 0
}

// With returns the union of l and others.
func (l Lags) With(others ...Lag) Lags {
	all := slices.Concat(l, others)
	coldsort.Sort(all, func(a, b Lag) int { return cmp.Or(cmp.Compare(b.By, a.By), b.Until.Compare(a.Until)) })
	var union Lags
	for _, lag := range all {
		switch last := len(union) - 1; {
		case lag.By < minLag, last >= 0 && !lag.Until.After(union[last].Until):
		case last >= 0 && (union[last].By-lag.By < minLag || len(union) == maxLags):
			union[last].Until = lag.Until
		default:
			union = append(union, lag)
		}
	}
	return union
}

// Shift returns the lags as seen from a time that is later by d.
func (l Lags) Shift(d time.Duration) Lags {
	shifted := slices.Clone(l)
	for i := range shifted {
		shifted[i].By = bounded(shifted[i].By + d)
	}
	return shifted
}
