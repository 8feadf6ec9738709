// SPDX-License-Identifier: Apache-2.0

package pressure

import (
	"math"
	"time"
)

const (
	// MaxDelay is the delay above which less work is started. A lease survives about a second, and a heartbeat and its
	// acknowledgement wait three times, or five with TLS. Half of MaxDelay must exceed the 100 ms for which a CPU quota
	// stalls a node that has little to do.
	MaxDelay = 240 * time.Millisecond

	// Burst is how much work a node starts before it has measured anything.
	Burst = 64
	// Least is the lowest limit, so that nothing starves.
	Least = 8

	// A node is saturated while the probe spends more than saturatedShare of its time waiting, on average over
	// averageTime.
	saturatedShare = 0.5
	averageTime    = 300 * time.Millisecond
	// The pressure stays high for lingerFactor times as long as the node was saturated, up to maxLinger. That bridges
	// the moments in which it is idle only because it waits for another node.
	lingerFactor = 3
	maxLinger    = 5 * time.Second
	// For recoveryTime after that, the load that caused it may still be there.
	recoveryTime = 30 * time.Second
)

// Round is one measurement.
type Round struct {
	Delay time.Duration
	High  bool // as of Gauge.High
	// Recovering means that the pressure has been high within recoveryTime.
	Recovering bool
}

// Limit is an amount of work that follows the rounds.
type Limit float64

// Adjust changes the limit after a round. used is how much of it was in use, and finished how much work has completed.
//
// With CPU to spare it doubles, so that work that only waits for I/O is hardly delayed. Under pressure it grows only as
// work completes, because work in progress shows its cost late: its replies may all arrive at once. The same holds, at
// a faster rate, for a node that is recovering: it may be idle only because another node has stalled under that load.
func (l *Limit) Adjust(r Round, used, finished int) {
	inUse := Limit(used)
	switch {
	case r.Delay > MaxDelay && inUse > *l*5/4: // the last cut has yet to take effect
	case r.Delay > MaxDelay:
		*l = max(min(*l, inUse)/2, Least)
	case r.Delay > MaxDelay/2:
	case !r.High && r.Recovering:
		*l = max(min(*l+Limit(finished), 2*inUse), Burst)
	case !r.High:
		*l = max(2*inUse, Burst)
	case inUse+1 > *l:
		*l += Limit(finished) / 64
	}
}

// history turns delays into rounds. It has no clock.
type history struct {
	at            time.Time // of the last round
	waited, total float64   // exponential moving sums, in seconds
	rounds        float64   // likewise
	linger        time.Duration
	recoveredAt   time.Time
}

func (h *history) meanDelay() time.Duration {
	return time.Duration(h.waited / h.rounds * float64(time.Second))
}

func (h *history) add(now time.Time, delay time.Duration) Round {
	counted := min(delay, MaxDelay/2) // a single pause does not make a node saturated for long
	took := counted + probeInterval
	weight := math.Exp(-now.Sub(h.at).Seconds() / averageTime.Seconds())
	h.at = now
	h.waited = weight*h.waited + counted.Seconds()
	h.rounds = weight*h.rounds + 1
	h.total = weight*h.total + took.Seconds()
	if h.waited > saturatedShare*h.total {
		h.linger = min(h.linger+lingerFactor*took, maxLinger)
	} else {
		h.linger = max(h.linger-took, 0)
	}
	if h.linger > 0 {
		h.recoveredAt = now.Add(recoveryTime)
	}
	return Round{Delay: delay, High: h.linger > 0, Recovering: now.Before(h.recoveredAt)}
}
