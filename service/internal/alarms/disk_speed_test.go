// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"testing"
	"time"
)

func TestDiskSpeed(t *testing.T) {
	const fast, slow = time.Millisecond, 600 * time.Millisecond
	const throttled = 90 * time.Millisecond
	var d diskSpeed
	now := time.Now()
	for i, phase := range []struct {
		typical time.Duration
		delay   time.Duration
		seconds int
		want    bool
	}{
		{slow, 0, 4, false}, // a hiccup
		{fast, 0, 1, false},
		{200 * time.Millisecond, throttled, 60, false}, // throttled
		{slow, throttled, 6, true},
		{200 * time.Millisecond, throttled, 60, true}, // the CPU does not heal it
		{80 * time.Millisecond, 0, 60, true},          // better, but not recovered
		{fast, 0, 11, false},
		{slow, 0, 6, true}, // a relapse
		{fast, 0, 11, true},
		{fast, 0, 10, false},
		{fast, 0, 200, false},
		{slow, 0, 6, true},
		{fast, 0, 11, false},
	} {
		for range phase.seconds {
			now = now.Add(time.Second)
			d.observe(now, phase.typical, phase.delay)
		}
		if d.slow != phase.want {
			t.Fatalf("after phase %d, %+v: slow = %v", i, phase, d.slow)
		}
	}
}

func TestOnlyAMinorityOfSlowDisksDrains(t *testing.T) {
	const own, fast = 600 * time.Millisecond, time.Millisecond
	for _, c := range []struct {
		others []time.Duration
		peers  int
		want   bool
	}{
		{nil, 0, false},
		{[]time.Duration{fast}, 1, false},
		{[]time.Duration{fast, fast}, 2, true},
		{[]time.Duration{fast}, 2, false}, // one is away
		{[]time.Duration{fast, own / 2}, 2, false},
		{[]time.Duration{fast, fast, fast, own}, 4, true},
		{[]time.Duration{fast, fast, own, own}, 4, false},
	} {
		if got := othersAreFaster(own, c.others, c.peers); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
