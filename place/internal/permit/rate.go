// SPDX-License-Identifier: Apache-2.0

package permit

import "time"

// A start counts toward a rate from its permit until one period after its node has reported it. No period then has too
// many, however long messages take. Permits are also paced, so that a job which comes later need not wait a period.

// Starts is a number of starts that happened from From until To, or shortly before.
type Starts struct {
	From, To int64
	N        int
}

// resolution is the fraction of a period by which a start may count too long. It bounds Ledger.Recent.
const resolution = 128

func (b *Ledger) started(limits Limits, n int, now time.Time) {
	switch last, at := len(b.Recent)-1, now.UnixNano(); {
	case n == 0 || limits.Starts == 0:
	case last >= 0 && at-b.Recent[last].From < int64(limits.Period/resolution):
		b.Recent[last].To, b.Recent[last].N = at, b.Recent[last].N+n
	default:
		b.Recent = append(b.Recent, Starts{at, at, n})
	}
}

func (b *Ledger) refund(limits Limits, n int) {
	if limits.Starts > 0 {
		b.Paced -= int64(n) * int64(limits.Period) / int64(limits.Starts)
	}
}

// take takes one start from the rate, or returns how long it is until that may be possible. starting is the number of
// permits whose start has not been reported.
func (b *Ledger) take(limits Limits, starting int, now time.Time) (wait time.Duration) {
	if limits.Starts == 0 {
		return 0
	}
	at, period := now.UnixNano(), limits.Period+limits.Period/resolution
	for len(b.Recent) > 0 && at-b.Recent[0].To >= int64(period) {
		b.Recent = b.Recent[1:]
	}
	for i := range b.Recent {
		s := &b.Recent[i]
		s.From, s.To, starting = min(s.From, at), min(s.To, at), starting+s.N // the clock may have been set back
	}
	if starting >= limits.Starts && len(b.Recent) == 0 {
		return period
	} else if starting >= limits.Starts {
		return period - time.Duration(at-b.Recent[0].To)
	}
	burst, interval := time.Duration(max(2, limits.Starts/16)), limits.Period/time.Duration(limits.Starts)
	ahead := min(max(time.Duration(b.Paced-at), 0), burst*interval)
	wait = ahead - (burst-1)*interval
	if wait <= 0 {
		ahead += interval
	}
	b.Paced = at + int64(ahead)
	return wait
}
