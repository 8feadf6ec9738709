// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

func TestRemindersFireInDueOrder(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		now := time.Now()
		times := []time.Time{time.Unix(math.MinInt64/2, 0), {}, time.Unix(0, 0), now.Add(-time.Second),
			now.Add(2 * time.Second), now.Add(3 * time.Second), time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), time.Unix(1<<62, 0)}
		s.must(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) (err error) {
			for i, at := range slices.Backward(times) {
				err = errors.Join(err, place.Remind(self, fmt.Sprint(len(times)-i), at, logLine(fmt.Sprint(i))))
			}
			return err
		}))
		for _, name := range three { // two more become due while no node runs the entity
			s.node(name).Placer.Close()
		}
		pass(time.Minute)
		s.redeclare(purses)
		if got, want := s.must(purses.Of("ann"), peek).Log, strings.Split("012345", ""); !slices.Equal(got, want) {
			t.Errorf("fired %q, want %q", got, want)
		}
	}, purses)
}

func TestRemindersFromConstructor(t *testing.T) {
	needs.Time(t)
	for _, mode := range []place.Option{place.Transactional(), place.Saved()} {
		once, every := logLine("once"), addCents(1)
		purses := place.Entities("purse", func(_ context.Context, self *banyan.Self) (*purse, error) {
			return &purse{}, errors.Join(place.Remind(self, "once", time.Now().Add(50*time.Second), once),
				place.RemindEvery(self, "every", 20*time.Second, every))
		}, mode, place.Shards(1), place.Idle(time.Second))
		withShop(t, 3, func(s *shop) {
			s.must(purses.Of("ann"), do(func(p *purse, _ *banyan.Self) error {
				p.Owner = &purseOwner{Name: "ann"}
				return nil
			}))
			pass(70 * time.Second) // the wake-ups at 20 and 40 s must not postpone the first reminder
			if got := s.must(purses.Of("ann"), peek); got.Cents != 3 || len(got.Log) != 1 {
				t.Errorf("after 70 s: %+v, want 3 cents and one line", got)
			}
		}, purses)
	}
}

func TestRepeatingReminders(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1), place.Idle(time.Second))
	withShop(t, 3, func(s *shop) {
		stamp := do(func(p *purse, _ *banyan.Self) error {
			p.Log = append(p.Log, time.Now().UTC().Format("15:04:05"))
			return nil
		})
		_, err := s.try(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
			for _, bad := range []string{"", "* * *", "61 * * * *", "0 0 30 2 *", "CRON_TZ=Nowhere/Else * * * * *", "TZ=", "CRON_TZ=UTC"} {
				if err := place.RemindCron(self, "bad", bad, stamp); err == nil || !strings.Contains(err.Error(), "cron schedule") {
					t.Errorf("schedule %q: %v", bad, err)
				}
			}
			if place.RemindEvery(self, "bad", 0, stamp) == nil {
				t.Error("an interval of 0 was accepted")
			}
			return nil
		}))
		if err == nil {
			t.Error("a turn with invalid reminders has committed")
		}
		s.must(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
			return errors.Join(place.RemindCron(self, "cron", "* * * * *", stamp),
				place.RemindEvery(self, "every", 25*time.Second, addCents(1)))
		}))
		pass(60 * time.Second)
		holder := string(s.must(purses.Of("ann"), peek).Node)
		s.Sim.Kill(holder)
		s.names = slices.DeleteFunc(slices.Clone(three), func(n string) bool { return n == holder })
		pass(70 * time.Second)
		got := s.must(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
			return errors.Join(place.Remind(self, "cron", time.Time{}, nil), place.Remind(self, "every", time.Time{}, nil))
		}))
		if got.Cents != 5 || !slices.Equal(got.Log, []string{"00:01:00", "00:02:00"}) {
			t.Errorf("after 130 s: %+v", got)
		}
		pass(time.Minute)
		if after := s.must(purses.Of("ann"), peek); after.Cents != got.Cents || len(after.Log) != len(got.Log) {
			t.Errorf("canceled reminders fired: %+v", after)
		}
	}, purses)
}

func TestFailingReminderDoesNotBlockEntity(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		var attempts atomic.Int64
		s.must(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
			failing := do(func(p *purse, _ *banyan.Self) error {
				p.Cents += 1000
				if attempts.Add(1) < 8 {
					panic("injected")
				}
				return nil
			})
			return errors.Join(place.Remind(self, "failing", time.Now(), failing),
				place.Remind(self, "next", time.Now().Add(time.Second), logLine("next")))
		}))
		for range 100 {
			pass(100 * time.Millisecond)
			if _, err := banyan.Call(s.ctx("n0@sim"), purses.Of("ann"), addCents(1), banyan.Timeout(time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		if got := s.must(purses.Of("ann"), peek); got.Cents != 100 || len(got.Log) != 1 || attempts.Load() > 7 {
			t.Errorf("after 10 s: %+v and %d attempts", got, attempts.Load())
		}
		pass(time.Minute)
		if s.must(purses.Of("ann"), peek).Cents != 1100 {
			t.Error("the reminder did not take effect exactly once")
		}
	}, purses)
}

func TestHangingConstructorsDelayOnlyTheirKeys(t *testing.T) {
	needs.Time(t)
	var hang atomic.Bool
	purses := place.Entities("purse", func(ctx context.Context, self *banyan.Self) (*purse, error) {
		if hang.Load() && place.Key(self) != "healthy" {
			<-ctx.Done()
		}
		return newPurse(ctx, self)
	}, place.Transactional(), place.Shards(1), place.Idle(time.Second))
	withShop(t, 3, func(s *shop) {
		var fired atomic.Int64
		fire, due := do(func(*purse, *banyan.Self) error { fired.Add(1); return nil }), time.Now().Add(20*time.Second)
		const hanging = 200
		for i := range hanging {
			s.must(purses.Of(fmt.Sprint(i)), withReminder(0, time.Until(due), fire))
		}
		s.must(purses.Of("healthy"), withReminder(0, time.Until(due)+time.Second, fire))
		hang.Store(true)
		pass(time.Until(due) + 2*time.Second)
		if fired.Load() != 1 {
			t.Errorf("%d reminders fired, want that of the healthy key", fired.Load())
		}
		hang.Store(false)
		pass(35 * time.Second)
		if fired.Load() != hanging+1 {
			t.Errorf("%d reminders fired after the constructors timed out, want %d", fired.Load(), hanging+1)
		}
	}, purses)
}
