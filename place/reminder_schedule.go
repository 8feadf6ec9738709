// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/recurrence"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Only a constructor knows the cron schedules of a build. So a shard that starts wakes a sample of its entities that
// have one. When any constructor replaces a schedule, the shard wakes all entities that have a reminder of that name.

const (
	sampleDelay = 2 * time.Second // after the calls that have waited for the shard
	maxSamples  = 4
)

func (w *wakeups) sampleSchedules(ctx context.Context) {
	for backoff.Sleep(ctx, sampleDelay) {
		seen := map[string]bool{}
		keys, err := w.s.tenure.store.Sample(ctx, func(r store.Record, _ int64) bool {
			before := len(seen)
			for _, reminder := range r.Reminders {
				if name, spec := splitReminder(reminder); recurrence.IsCron(spec) && len(seen) < maxSamples {
					seen[name] = true
				}
			}
			return len(seen) > before
		})
		if err == nil {
			w.start(ctx, keys, true)
			return
		}
	}
}

// reportChangedSchedules compares what the constructor has set with the stored reminders.
func (s *reminderSet) reportChangedSchedules() {
	a := s.a
	for _, r := range s.list {
		name, spec := splitReminder(r)
		if i := indexOfReminder(s.loaded, name); i >= 0 && a.wakeups != nil && a.tenure.outbox != nil {
			if _, was := splitReminder(s.loaded[i]); was != spec && recurrence.IsCron(was) {
				a.wakeups.reschedule(a.tenure.outbox.Context(), name, spec)
			}
		}
	}
}

// reschedule wakes the entities whose reminder of a name has another cron schedule than spec. It does so once.
func (w *wakeups) reschedule(ctx context.Context, name, spec string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.rescheduled[name] || len(w.rescheduled) >= maxReminders {
		return
	}
	w.rescheduled[name] = true
	outdated := func(r store.Record, _ int64) bool {
		return slices.ContainsFunc(r.Reminders, func(r store.Reminder) bool {
			n, stored := splitReminder(r)
			return n == name && stored != spec && recurrence.IsCron(stored)
		})
	}
	w.s.p.office.spawn(func() {
		for after := ""; ctx.Err() == nil; {
			keys, last, err := w.s.tenure.store.Keys(ctx, after, outdated)
			if err != nil {
				backoff.Sleep(ctx, pace.ScanRetry)
				continue
			}
			w.start(ctx, keys, true)
			if last == "" {
				return
			}
			after = last
		}
	})
}
