// SPDX-License-Identifier: Apache-2.0

package calltrail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrTooOld is the refusal of a call.
var ErrTooOld = errors.New("the call is too old to be repeated safely: an earlier attempt may have made it, and its " +
	"receipt has expired; check whether it has taken effect, and finish the work by other means")

const (
	// Retention is how long the calls of a first attempt are remembered. Nearly all work ends with that attempt, and
	// leaves its receipts behind, so only a retry gets RetryRetention.
	Retention      = 7 * 24 * time.Hour
	RetryRetention = 30 * 24 * time.Hour

	// maxMargin is how long a receipt outlives its entry in a trail. A callee renews a receipt only once an hour, or
	// after a quarter of its lifetime.
	maxMargin = 2 * time.Hour
)

// Lifetime returns the lifetime of a receipt for a call that must be remembered for so long.
func Lifetime(retention time.Duration) time.Duration {
	const longest = 100 * 365 * 24 * time.Hour // so that the sum cannot overflow
	const turn = time.Minute                   // between the start of an attempt and its call
	return min(retention, longest) + min(retention/2, maxMargin) + turn
}

func rememberedUntil(now time.Time, lifetime time.Duration) int64 {
	return now.Add(lifetime - min(lifetime/3, maxMargin)).UnixMicro()
}

// Save stores a trail with its work, and returns when that is durable.
type Save func(ctx context.Context, trail []byte) error

// Attempt follows the calls of one attempt. It is safe for concurrent use.
type Attempt struct {
	lifetime time.Duration
	save     Save
	first    bool

	mu      sync.Mutex // a leaf
	trail   trail
	opened  int64 // until when the calls of this attempt are remembered at least; 0 before the first
	saved   bool  // the open trail is stored
	closed  bool  // a later attempt may own the stored trail
	pending int   // calls under way
	edited  bool  // trail differs from the stored one in more than its calls
	// ofRound has the listed calls whose ids the next round does not use.
	ofRound []uint64
}

// Resume begins an attempt. stored is empty for the first. lifetime is that of most of its receipts.
func Resume(stored []byte, lifetime time.Duration, save Save) *Attempt {
	return &Attempt{lifetime: lifetime, save: save, trail: decode(stored), first: len(stored) == 0}
}

// Expired returns an attempt that refuses every call.
func Expired() *Attempt { return &Attempt{trail: trail{others: 1}} }

// IsFirst reports whether no earlier attempt has made a call.
func (a *Attempt) IsFirst() bool { return a.first }

// Lifetime returns the argument of Resume.
func (a *Attempt) Lifetime() time.Duration { return a.lifetime }

// Open returns the trail that must be stored before the first call.
func (a *Attempt) Open(now time.Time) []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.opened = cmp.Or(a.opened, rememberedUntil(now, a.lifetime))
	open := a.trail
	open.open(a.opened)
	open.used = true
	return open.encode()
}

// Delivery is what a caller knows about a call that has ended.
type Delivery uint8

const (
	// Unsent is a call that has not reached its callee.
	Unsent Delivery = iota
	// Unanswered is a call that may have.
	Unanswered
	// Answered is a call whose callee has looked for its receipt, and has stored or renewed it if it needs one.
	Answered
)

// Call admits a call whose receipt will have the given lifetime, or returns ErrTooOld or the error of Save. The caller
// must call end once.
func (a *Attempt) Call(ctx context.Context, id string, now time.Time, lifetime time.Duration) (end func(Delivery), _ error) {
	hash := hashOf(id)
	a.mu.Lock()
	before := a.trail.until(hash)
	if before != 0 && before < now.UnixMicro() {
		a.mu.Unlock()
		return nil, ErrTooOld
	}
	a.pending++
	until := rememberedUntil(now, lifetime)
	a.opened = cmp.Or(a.opened, rememberedUntil(now, a.lifetime))
	if until < a.opened-time.Second.Microseconds() { // the open trail promises more than this receipt can keep
		a.opened = until
		a.saved = false
	}
	saved := a.saved || a.closed
	a.mu.Unlock()

	end = func(d Delivery) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.pending--
		switch d {
		case Unanswered: // an earlier receipt may not have been renewed
			a.trail.set(hash, min(cmp.Or(before, until), until))
		case Answered:
			a.trail.set(hash, until)
		}
	}
	if saved {
		return end, nil
	}
	if err := a.save(ctx, a.Open(now)); err != nil {
		end(Unsent)
		return nil, fmt.Errorf("record the call for a retry: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.saved = true
	return end, nil
}

// Close returns the trail to store with the failure of the attempt, or nil if the stored one is still right.
func (a *Attempt) Close() []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	wasClosed := a.closed
	a.closed = true
	if wasClosed || a.opened == 0 && !a.edited {
		return nil
	}
	if a.pending > 0 {
		a.trail.open(a.opened)
		a.trail.used = true
	}
	return a.trail.encode()
}
