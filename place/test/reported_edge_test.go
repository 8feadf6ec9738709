// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// A daily reminder fires once on the day on which its hour repeats; the two day fields are alternatives, as in cron.
func TestCronAtClockChanges(t *testing.T) {
	needs.Time(t)
	for _, c := range []repCronCase{
		{"daily, repeated hour", "CRON_TZ=America/New_York 30 1 * * *", "2025-11-02T01:30:00-04:00", "2025-11-03T01:30:00-05:00"},
		{"daily, repeated hour, Berlin", "CRON_TZ=Europe/Berlin 30 2 * * *", "2025-10-26T02:30:00+02:00", "2025-10-27T02:30:00+01:00"},
		{"day of month or week", "0 9 1 * MON", "2025-09-01T09:00:00Z", "2025-09-08T09:00:00Z"},
		{"skipped midnight", "CRON_TZ=America/Santiago 0 0 * * *", "2025-09-06T00:00:00-04:00", "2025-09-07T01:00:00-03:00"},
		{"half hour shift", "CRON_TZ=Australia/Lord_Howe 0 9 * * *", "2025-10-04T09:00:00+10:30", "2025-10-05T09:00:00+11:00"},
		{"half hour back", "CRON_TZ=Australia/Lord_Howe 0 9 * * *", "2025-04-05T09:00:00+11:00", "2025-04-06T09:00:00+10:30"},
	} {
		t.Run(c.name, c.run)
	}
}

// A timer that fires during the deleting turn does not bring the entity back.
func TestTimerDoesNotUndoDelete(t *testing.T) {
	for name, construct := range map[string]repFunc{
		"CastEvery": func(_ *repState, self *banyan.Self) error {
			banyan.CastEvery[*repState](self, time.Second, repRing{"timer"})
			return nil
		},
		"CastAfter": func(_ *repState, self *banyan.Self) error {
			banyan.CastAfter[*repState](self, time.Second, repRing{"timer"})
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			repRun(t, repHooks{construct: construct}, func(w *repWorld) {
				w.do("a", repAdd)
				w.do("a", repAll(repTake(1200*time.Millisecond), repDelete))
				pass(3 * time.Second)
				w.want("a", 0)
			})
		})
	}
}

// A constructor that calls Delete does not restart in a tight loop while a caller waits.
func TestDeleteInConstructor(t *testing.T) {
	construct := func(e *repState, self *banyan.Self) error {
		if e.w.starts.Load() > 500 {
			return nil
		}
		return place.Delete(self)
	}
	repRun(t, repHooks{construct: construct}, func(w *repWorld) {
		began := time.Now()
		_, err := w.try("a", nil)
		if n := w.starts.Load(); n > 50 || err == nil {
			w.t.Errorf("%d starts in %v; call: %v", n, time.Since(began), err)
		}
	})
}

// What Terminate changes during the stop for expiry does not revive the expired state.
func TestTerminateDoesNotUndoExpiry(t *testing.T) {
	repRun(t, repHooks{terminate: repAdd}, func(w *repWorld) {
		w.do("a", repAdd)
		for range 4 {
			pass(3 * time.Second)
			w.want("a", 0)
		}
	}, place.ExpireAfter(2*time.Second))
}

// An awake entity expires in every mode of saving.
func TestAwakeEntityExpires(t *testing.T) {
	for name, mode := range map[string]place.Option{
		"SavedOnMove": place.SavedOnMove(), "SavedEvery": place.SavedEvery(time.Second), "Saved": place.Saved(),
	} {
		t.Run(name, func(t *testing.T) {
			newRepWorld(repHooks{}, mode, place.ExpireAfter(2*time.Second)).run(t, func(w *repWorld) {
				w.do("a", repAdd)
				pass(10 * time.Second)
				w.want("a", 0)
			})
		})
	}
}

// A timer that the constructor starts during Prune does not wake a sleeping entity.
func TestPruneLeavesNoTimers(t *testing.T) {
	construct := func(_ *repState, self *banyan.Self) error {
		banyan.CastAfter[*repState](self, 2*time.Second, repRing{"timer"})
		return nil
	}
	repRun(t, repHooks{construct: construct}, func(w *repWorld) {
		w.do("a", repAdd)
		pass(6 * time.Second)
		_, err := w.kind.Prune(w.ctx())
		w.must(err)
		w.staysAsleep(8 * time.Second)
	}, place.Idle(2500*time.Millisecond))
}

// A constructor's Remind does not postpone a stored reminder, also if that one repeats.
func TestConstructorKeepsRepeatingReminder(t *testing.T) {
	repRun(t, repHooks{construct: repIn("r", time.Hour)}, func(w *repWorld) {
		w.do("a", repEvery("r", 3*time.Second))
		pass(7 * time.Second)
		w.want("a", 0, "r", "r")
	}, place.Idle(time.Second))
}

// A constructor's RemindEvery does not swallow a due reminder of the same name that a handler has brought forward.
func TestConstructorKeepsDueReminder(t *testing.T) {
	repRun(t, repHooks{construct: repEvery("r", time.Hour)}, func(w *repWorld) {
		w.do("a", repIn("r", 3*time.Second))
		pass(5 * time.Second)
		w.want("a", 0, "r")
	}, place.Idle(time.Second))
}
