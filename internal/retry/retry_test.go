// SPDX-License-Identifier: Apache-2.0

package retry

import (
	"cmp"
	"fmt"
	"testing"
	"time"
)

var epoch = time.Unix(1_700_000_000, 0)

func ago(d time.Duration) int64 { return epoch.Add(-d).UnixMicro() }

func TestNext(t *testing.T) {
	three, hour := Policy{Attempts: 3}, Policy{Period: time.Hour}
	failed := func(n int, since time.Duration) History { return History{Failures: n, FirstFailed: ago(since)} }
	blocked := Setback{After: time.Second, Blocked: true}
	for name, c := range map[string]struct {
		policy  Policy
		history History
		setback Setback
		want    Decision // a Wait of 0 is not compared
	}{
		"before the last attempt": {three, failed(1, 0), Setback{}, Decision{History: failed(2, 0), Failed: true}},
		"at the last attempt":     {three, failed(2, 0), Setback{}, Decision{History: failed(3, 0), Failed: true, GiveUp: true}},
		"near the end of the period": {hour, failed(30, time.Hour-time.Second), Setback{},
			Decision{History: failed(31, time.Hour-time.Second), Failed: true, Wait: time.Second}},
		"at the end of the period": {hour, failed(1, time.Hour), Setback{},
			Decision{History: failed(2, time.Hour), Failed: true, GiveUp: true}},
		"without a stored start": {hour, History{Failures: 50}, Setback{}, Decision{History: failed(51, 0), Failed: true}},
		"without limits":         {Policy{}, failed(99, 999*time.Hour), Setback{}, Decision{History: failed(100, 999*time.Hour), Failed: true}},
		"permanent":              {Policy{}, History{}, Setback{Permanent: true}, Decision{History: failed(1, 0), Failed: true, GiveUp: true}},
		"a pause is not a failure": {hour, failed(5, 2*time.Hour), Setback{After: time.Hour},
			Decision{History: failed(5, time.Hour), Wait: time.Hour}},
		"time spent blocked does not count": {hour,
			History{Failures: 1, FirstFailed: ago(3 * time.Hour), BlockedSince: ago(150 * time.Minute)}, Setback{},
			Decision{History: failed(2, 30*time.Minute), Failed: true}},
		"backoff before a wait counts": {hour,
			History{Failures: 1, FirstFailed: ago(3 * time.Hour), BlockedSince: ago(2 * time.Hour)}, Setback{},
			Decision{History: failed(2, time.Hour), Failed: true, GiveUp: true}},
		"a wait before the first failure": {hour, History{BlockedSince: ago(2 * time.Hour)}, Setback{},
			Decision{History: failed(1, 0), Failed: true}},
		"newly blocked": {three, History{}, blocked, Decision{History: History{BlockedSince: ago(0)}, Wait: time.Second}},
		"blocked for a minute": {three, History{BlockedSince: ago(time.Minute)}, blocked,
			Decision{History: History{BlockedSince: ago(time.Minute)}, Wait: 6 * time.Second}},
		"blocked for hours": {hour, History{BlockedSince: ago(9 * time.Hour)}, blocked,
			Decision{History: History{BlockedSince: ago(9 * time.Hour)}, Wait: LastPause}},
		"a result clears crashes": {three, History{Crashes: 3, BlockedSince: 1}, Setback{After: 1}, Decision{Wait: 1}},
		"another build does not": {three, History{Crashes: 3}, Setback{After: 1, Blocked: true, OtherBuild: true},
			Decision{History: History{Crashes: 3, BlockedSince: ago(0)}, Wait: 1}},
		"a crash is not a failure": {Policy{Attempts: 1}, History{Crashes: 2}, Crash, Decision{History: History{Crashes: 3}}},
		"the last crash": {Policy{}, History{Crashes: 3}, Crash,
			Decision{History: History{Failures: 1, FirstFailed: ago(0), Crashes: 4}, Failed: true, GiveUp: true}},
	} {
		got := c.policy.Next("id", c.history, c.setback, epoch)
		c.want.Wait = cmp.Or(c.want.Wait, got.Wait)
		if got != c.want || got.Wait <= 0 {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestBackoffDoublesUpToItsCap(t *testing.T) {
	for period, longest := range map[time.Duration]time.Duration{
		0:                    LastPause,
		time.Hour:            LastPause,
		10 * time.Hour:       6 * time.Minute,
		365 * 24 * time.Hour: time.Hour,
	} {
		var d Decision
		base := FirstPause
		for range 100 { // more doublings than a Duration has bits
			d = Policy{Period: period}.Next("id", d.History, Setback{}, epoch)
			if d.GiveUp || d.Wait < base*3/4 || d.Wait > base*5/4 {
				t.Fatalf("period %v: got %+v, want 75 to 125 %% of %v", period, d, base)
			}
			base = min(2*base, longest)
		}
	}
}

func TestJitterSpreadsItemsAndAttempts(t *testing.T) {
	const n = 200
	waits := map[time.Duration]bool{}
	for i := range n {
		waits[Jitter(time.Hour, fmt.Sprint(i), 1)] = true
		waits[Jitter(time.Hour, "id", i)] = true
	}
	if len(waits) != 2*n {
		t.Errorf("got %d distinct waits, want %d", len(waits), 2*n)
	}
}

// TestTimeSeparatesBystanders counts the bystanders that would be running in every crash that a culprit causes.
func TestTimeSeparatesBystanders(t *testing.T) {
	const pairs = 100_000
	for _, c := range []struct {
		killsAfter, bystanderRuns time.Duration
		atMost                    int
	}{
		{0, time.Hour, 0},
		{time.Second, 10 * time.Second, pairs / 1000},
		{time.Second, time.Hour, 3 * pairs / 100},
		{10 * time.Second, 40 * time.Second, 3 * pairs / 100},
	} {
		blamed := 0
		for i := range pairs {
			always := true
			for crashes := 1; crashes < MaxCrashes && always; crashes++ {
				crash := crashPause(fmt.Sprint("culprit", i), crashes) + c.killsAfter
				start := crashPause(fmt.Sprint("bystander", i), crashes)
				always = start < crash && crash < start+c.bystanderRuns
			}
			if always {
				blamed++
			}
		}
		t.Logf("%+v: %d", c, blamed)
		if blamed > c.atMost {
			t.Errorf("%+v: %d of %d bystanders are given up", c, blamed, pairs)
		}
	}
}
