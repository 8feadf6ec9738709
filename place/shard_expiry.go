// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"time"

	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/store"
)

// While a clock is wrong, and for a while after one has been corrected, a record may outlive the time of its due row.
// Waking it again would change nothing, so it is held back: a second cursor follows the clock's horizon through the
// index. That needs no memory per key, except for its next reminder, which has no row of its own.

// heldRetry is the earliest that a key which was held back is woken for a reminder.
const heldRetry = time.Second

// holdBack takes over a key whose wake-up time has passed, if that may be for an expiry that must wait.
func (w *wakeups) holdBack(key string, at int64) bool {
	clock, expire := w.s.p.clock, w.s.kind.d.expire
	if at == 0 || expire <= 0 || w.s.tenure.store == nil || clock.Until(at) > 0 || clock.Expired(at, expire) {
		return false
	}
	w.mu.Lock()
	delete(w.times, key)
	w.held, w.heldFrom = append(w.held, key), store.Earlier(w.heldFrom, at)
	w.mu.Unlock()
	w.poke()
	return true
}

// wakeHeld wakes the keys that were held back and have expired now, and returns when to call it again.
func (w *wakeups) wakeHeld(ctx context.Context) (next int64) {
	clock := w.s.p.clock
	w.mu.Lock()
	keys, from := w.held, w.heldFrom
	w.held, w.heldFrom = nil, 0
	w.mu.Unlock()
	for _, key := range keys {
		if at, err := w.s.tenure.store.FirstReminder(ctx, key); err != nil || at != 0 {
			w.add(key, max(at, clock.Now().Add(heldRetry).UnixMicro()))
		}
	}
	if clock.Expired(from, w.s.kind.d.expire) {
		from = w.wakeExpired(ctx, from)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.heldFrom = store.Earlier(w.heldFrom, from)
	if w.heldFrom == 0 {
		return 0
	}
	return clock.Now().Add(wallclock.Recheck).UnixMicro()
}

// wakeExpired wakes the keys with due rows between from and the horizon. It returns the time of the next row that is
// not in the future, or 0.
func (w *wakeups) wakeExpired(ctx context.Context, from int64) (rest int64) {
	clock := w.s.p.clock
	for cursor := (store.Wake{At: from}); ; {
		page, err := w.s.tenure.store.Due(ctx, cursor, maxDuePage)
		if err != nil {
			return cursor.At
		}
		for _, row := range page {
			switch {
			case clock.Until(row.At) > 0:
				return 0
			case !clock.Expired(row.At, w.s.kind.d.expire):
				return row.At
			}
			w.wake(ctx, []string{row.Key})
			cursor = row.Next()
		}
		if len(page) == 0 {
			return 0
		}
	}
}
