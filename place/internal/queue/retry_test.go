// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

var epoch = time.Unix(1_700_000_000, 0)

func expectJittered(t *testing.T, got, base time.Duration) {
	t.Helper()
	if got < base*3/4 || got > base*5/4 {
		t.Fatalf("got %v, want 75 to 125 %% of %v", got, base)
	}
}

func TestBackoffDoublesUpToItsCap(t *testing.T) {
	for period, longest := range map[time.Duration]time.Duration{
		0:                    LastRetry,
		time.Hour:            LastRetry,
		10 * time.Hour:       6 * time.Minute,
		365 * 24 * time.Hour: time.Hour,
	} {
		t.Run(period.String(), func(t *testing.T) {
			var history Failures
			base := FirstRetry
			for range 100 { // more doublings than a Duration has bits
				wait, giveUp := RetryPolicy{Period: period}.Next("id", &history, Setback{}, epoch)
				expect(t, "gives up", giveUp, false)
				expectJittered(t, wait, base)
				base = min(2*base, longest)
			}
			expect(t, "history", history, Failures{Count: 100, First: epoch.UnixMicro()})
		})
	}
}

func TestRetryPolicyGivesUp(t *testing.T) {
	since := func(d time.Duration) Failures { return Failures{Count: 1, First: epoch.Add(-d).UnixMicro()} }
	for _, c := range []struct {
		name    string
		policy  RetryPolicy
		history Failures
		setback Setback
		want    bool
	}{
		{"before the last attempt", RetryPolicy{Attempts: 3}, Failures{Count: 1}, Setback{}, false},
		{"at the last attempt", RetryPolicy{Attempts: 3}, Failures{Count: 2}, Setback{}, true},
		{"within the period", RetryPolicy{Period: time.Hour}, since(time.Hour - time.Microsecond), Setback{}, false},
		{"at the end of the period", RetryPolicy{Period: time.Hour}, since(time.Hour), Setback{}, true},
		{"without a stored start", RetryPolicy{Period: time.Hour}, Failures{Count: 50}, Setback{}, false},
		{"without limits", RetryPolicy{}, since(1000 * time.Hour), Setback{}, false},
		{"permanent error", RetryPolicy{}, Failures{}, Setback{Permanent: true}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			wait, giveUp := c.policy.Next("id", &c.history, c.setback, epoch)
			expect(t, "gives up", giveUp, c.want)
			expect(t, "the wait is positive", wait > 0, true) // to a route, 0 means finished
		})
	}
}

func TestLastRetryIsAtEndOfPeriod(t *testing.T) {
	history := Failures{Count: 30, First: epoch.UnixMicro()}
	now := epoch.Add(time.Hour - time.Second)
	wait, _ := RetryPolicy{Period: time.Hour}.Next("id", &history, Setback{}, now)
	expect(t, "wait", wait, time.Second)
}

func TestRequestedPauseIsNotAFailure(t *testing.T) {
	before := Failures{Count: 5, First: 1}
	history := before
	wait, giveUp := RetryPolicy{Attempts: 1, Period: time.Second}.Next("id", &history, Setback{After: time.Hour}, epoch)
	expect(t, "wait", wait, time.Hour)
	expect(t, "gives up", giveUp, false)
	expect(t, "history", history, before)
}

func TestBackPressure(t *testing.T) {
	expect(t, "a full queue", Setback{After: time.Second}.IsBackPressure(), true)
	expect(t, "a pause of the program", Setback{After: time.Second, Asked: true}.IsBackPressure(), false)
	expect(t, "a failure", Setback{Text: "failed"}.IsBackPressure(), false)
	expect(t, "the next pause", LongerPause(10*time.Second), 11*time.Second)
	expect(t, "the longest pause", LongerPause(time.Hour), LastRetry)
}

func TestJitterSpreadsItemsAndAttempts(t *testing.T) {
	const n = 200
	waits := map[time.Duration]bool{}
	for i := range n {
		ofItem := Jitter(time.Hour, fmt.Sprint(i), 1)
		ofAttempt := Jitter(time.Hour, "id", i)
		expectJittered(t, ofItem, time.Hour)
		expectJittered(t, ofAttempt, time.Hour)
		waits[ofItem] = true
		waits[ofAttempt] = true
	}
	expect(t, "distinct waits", len(waits), 2*n)
	expect(t, "jitter of no wait", Jitter(0, "id", 1), 0)
}

func TestFailingCountsRepeatedFailuresUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFailing()
		f.Note("few", failingAttempts-1, time.Hour)
		f.Note("short", failingAttempts, time.Second)
		f.Note("long", failingAttempts, time.Hour)
		f.Note("fixed", failingAttempts, time.Hour)
		f.Forget("fixed")
		expect(t, "count", f.Count(), 2)
		pass(2 * time.Minute)
		expect(t, "count after a missed retry", f.Count(), 1)
	})
}

func TestFullFailingSetOnlyRenews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFailing()
		for i := range maxFailing + 10 {
			f.Note(fmt.Sprint(i), failingAttempts, time.Second)
		}
		expect(t, "count", f.Count(), maxFailing)
		f.Note("0", failingAttempts+1, time.Hour)
		pass(2 * time.Minute)
		expect(t, "count of the renewed", f.Count(), 1)
	})
}
