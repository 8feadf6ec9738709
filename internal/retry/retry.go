// SPDX-License-Identifier: Apache-2.0

package retry

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
)

const (
	// The pause after a failure doubles from FirstPause to LastPause.
	FirstPause = 100 * time.Millisecond
	LastPause  = time.Minute

	// FirstBlockedPause is the shortest pause of work that is blocked.
	FirstBlockedPause = time.Second

	// DefaultAttempts take about ten minutes.
	DefaultAttempts = 20
	// UndoAttempts take about three and a half days. A Period of that length would have pauses of up to an hour.
	UndoAttempts = 5000

	// MaxCrashes is the count at which work is given up.
	MaxCrashes = len(crashWindows) + 1
)

// crashWindows are the longest pauses after each counted crash.
var crashWindows = [...]time.Duration{30 * time.Second, 2 * time.Minute, 8 * time.Minute}

// Policy limits the failures of some work. Zero is no limit.
type Policy struct {
	Attempts int
	Period   time.Duration // from the first failure, not counting waits
}

// OrDefault returns p, with DefaultAttempts if it limits neither the attempts nor the period.
func (p Policy) OrDefault() Policy {
	if p.Attempts == 0 && p.Period == 0 {
		p.Attempts = DefaultAttempts
	}
	return p
}

// History is what work stores about its attempts. Times are Unix microseconds, or 0 for none.
type History struct {
	Failures     int
	FirstFailed  int64 // moved forward by each wait since then, so that only backoff uses up the Period
	BlockedSince int64 // all attempts since then were blocked
	Crashes      int   // since the last attempt that had a result
}

// exclude keeps a wait from counting toward the Period.
func (h *History) exclude(wait time.Duration) {
	if h.FirstFailed != 0 {
		h.FirstFailed += max(wait, 0).Microseconds()
	}
}

// Setback is how an attempt has ended. Workers send it to nodes of other releases, so its fields keep their names.
type Setback struct {
	Text      string
	Permanent bool
	// After, if it is not 0, is the least time until the next attempt. The attempt is then not a failure.
	After time.Duration
	// Pause is the least time until the next attempt after a failure.
	Pause time.Duration
	// Asked says that After is from the work's own Continue or NotNow, and not from an error that it has passed on.
	Asked bool
	// Blocked says that the work waits for something that may take days: a full queue, an index, or with OtherBuild a
	// deploy. After is set.
	Blocked, OtherBuild bool
	// NotNow says that the work has asked to be Blocked for just After. Full says that a full queue blocks it.
	NotNow, Full bool
	Crashed      bool
	// Unattempted says that the attempt has not reached its function. Any other may have taken effect.
	Unattempted bool
}

// Polls reports whether the work has asked for another round.
func (s Setback) Polls() bool { return s.Asked && !s.Blocked }

// Waits reports whether the same round is retried without a limit.
func (s Setback) Waits() bool { return s.After > 0 && !s.Polls() }

// Crash is the setback of an attempt during which its node died. Its text is that of work that is given up for it.
var Crash = Setback{
	Crashed: true,
	Text:    "its node died in each of its last attempts: look for a crash or a lack of memory in the log",
}

// Decision is what to do after a setback.
type Decision struct {
	History               // to be stored
	Failed  bool          // the attempt counts as a failure
	GiveUp  bool          // implies Failed
	Wait    time.Duration // until the next attempt; always positive
}

// Next decides on the work with the given id.
func (p Policy) Next(id string, h History, s Setback, now time.Time) Decision {
	if s.Crashed {
		h.Crashes++
	} else if !s.OtherBuild { // a node that lacks the work has not run it
		h.Crashes = 0
	}
	if !s.Blocked && h.BlockedSince != 0 { // blocked work may be woken early, so its wait is measured afterwards
		h.exclude(now.Sub(time.UnixMicro(h.BlockedSince)))
		h.BlockedSince = 0
	}
	switch {
	case s.Crashed && h.Crashes < MaxCrashes:
		pause := crashPause(id, h.Crashes)
		h.exclude(pause)
		return Decision{History: h, Wait: pause}
	case s.NotNow:
		h.BlockedSince = cmp.Or(h.BlockedSince, now.UnixMicro())
		return Decision{History: h, Wait: s.After}
	case s.Blocked:
		// A tenth of the time so far adds little delay, and keeps a long wait cheap.
		h.BlockedSince = cmp.Or(h.BlockedSince, now.UnixMicro())
		waited := now.Sub(time.UnixMicro(h.BlockedSince))
		return Decision{History: h, Wait: max(s.After, min(waited/10, LastPause))}
	case s.After > 0:
		h.exclude(s.After)
		return Decision{History: h, Wait: s.After}
	}

	h.Failures++
	h.FirstFailed = cmp.Or(h.FirstFailed, now.UnixMicro())
	left := time.Duration(math.MaxInt64)
	if p.Period > 0 {
		left = p.Period - now.Sub(time.UnixMicro(h.FirstFailed))
	}
	longest := min(max(p.Period/100, LastPause), time.Hour)
	wait := Jitter(backoff.Nth(h.Failures-1, FirstPause, longest), id, h.Failures)
	exhausted := left <= 0 || p.Attempts > 0 && h.Failures >= p.Attempts
	return Decision{
		History: h,
		Failed:  true,
		GiveUp:  s.Permanent || s.Crashed || exhausted,
		Wait:    max(min(wait, left), s.Pause, 1),
	}
}

// crashPause spreads the work that has crashed together over a window. The second window has the reverse order of the
// first, so even a bystander that runs for hours starts after the culprit once. The third has a new order, for those
// that were too close to the culprit in both.
func crashPause(id string, crashes int) time.Duration {
	position := fraction(id, crashes)
	if crashes == 2 {
		position = 1 - fraction(id, crashes-1)
	}
	return max(time.Duration(position*float64(crashWindows[crashes-1])), 1)
}

// Jitter returns 75 to 125 % of d, depending on id and n.
func Jitter(d time.Duration, id string, n int) time.Duration {
	return d*3/4 + time.Duration(fraction(id, n)*float64(d/2))
}

// fraction returns a number from 0 to 1 that is the same on all nodes.
func fraction(id string, n int) float64 {
	sum := sha256.Sum256(binary.AppendVarint([]byte(id), int64(n)))
	return float64(binary.BigEndian.Uint64(sum[:])) / math.MaxUint64
}
