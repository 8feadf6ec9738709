// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"maps"
	"math"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The pause between attempts doubles from FirstRetry to LastRetry.
const (
	FirstRetry = 100 * time.Millisecond
	LastRetry  = time.Minute
)

// Setback is the error of an attempt, in a form that crosses nodes.
type Setback struct {
	Text      string
	Permanent bool
	After     time.Duration // if not 0, it is no failure
	Asked     bool          // the program has asked for After, which is otherwise back pressure
}

// IsBackPressure reports whether the attempt has met a full queue or an incomplete unique index.
func (s Setback) IsBackPressure() bool { return s.After > 0 && !s.Asked }

// Repeats reports whether s is the same back pressure as the item's last attempt has met.
func (s Setback) Repeats(i store.Item) bool { return s.IsBackPressure() && s.Text == i.Error }

// LongerPause returns the pause after back pressure that has outlasted the previous pause. A queue can stay full for
// days, and each attempt costs a turn. The pause is about a tenth of the time so far, so it adds little delay.
func LongerPause(previous time.Duration) time.Duration { return min(previous+previous/10, LastRetry) }

// PauseAfter returns a pause like that of LongerPause, given the total time that the work has waited.
func PauseAfter(waited time.Duration) time.Duration { return min(waited/10, LastRetry) }

// RetryPolicy is the one policy of posts, jobs and reminders. Zero is no limit.
type RetryPolicy struct {
	Attempts int
	Period   time.Duration
}

// Failures is the history of an item or a reminder.
type Failures struct {
	Count int
	First int64
}

// Next adds a setback to the history of the item with the given id, and returns when to try again.
func (r RetryPolicy) Next(id string, f *Failures, s Setback, now time.Time) (wait time.Duration, giveUp bool) {
	if s.After > 0 {
		return s.After, false
	}
	f.Count++
	if f.First == 0 {
		f.First = now.UnixMicro()
	}
	left := time.Duration(math.MaxInt64)
	if r.Period > 0 {
		left = r.Period - now.Sub(time.UnixMicro(f.First))
	}
	longest := min(max(r.Period/100, LastRetry), time.Hour)
	wait = Jitter(min(FirstRetry<<min(f.Count-1, 20), longest), id, f.Count)
	return max(min(wait, left), 1), s.Permanent || left <= 0 || r.Attempts > 0 && f.Count >= r.Attempts
}

// Jitter returns 75 to 125 % of d, depending on id and n.
func Jitter(d time.Duration, id string, n int) time.Duration {
	return d*3/4 + time.Duration(store.Mix(planner.Hash(id, banyan.Atom(""))+uint64(n))%uint64(d/2+1))
}

// Failing has the items and reminders of a node that keep failing.
type Failing struct {
	mu    sync.Mutex
	until map[string]time.Time // by id: when it stops counting, since it may have moved to another node
}

const (
	failingAttempts = 8 // after about 13 seconds
	maxFailing      = 1000
)

// Note records a failure that is retried after wait.
func (f *Failing) Note(id string, attempts int, wait time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, known := f.until[id]; attempts >= failingAttempts && (known || len(f.until) < maxFailing) {
		f.until[id] = time.Now().Add(wait + time.Minute)
	}
}

// Forget removes an id.
func (f *Failing) Forget(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.until, id)
}

// Count returns the number of ids.
func (f *Failing) Count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.until, func(_ string, t time.Time) bool { return t.Before(now) })
	return len(f.until)
}

// NewFailing returns an empty set.
func NewFailing() *Failing { return &Failing{until: map[string]time.Time{}} }
