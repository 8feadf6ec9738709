// SPDX-License-Identifier: Apache-2.0

package service

import (
	"testing"
	"time"
)

func TestDiskSpeed(t *testing.T) {
	const fast, slow = time.Millisecond, 600 * time.Millisecond
	var d diskSpeed
	now := time.Now()
	for i, phase := range []struct {
		typical    time.Duration
		shortOfCPU bool
		seconds    int
		want       bool
	}{
		{slow, false, 4, false}, // a hiccup
		{fast, false, 1, false},
		{200 * time.Millisecond, true, 60, false}, // throttled
		{slow, true, 6, true},
		{70 * time.Millisecond, false, 60, true}, // better, but not recovered
		{fast, false, 11, false},
		{slow, false, 6, true}, // a relapse
		{fast, false, 11, true},
		{fast, false, 10, false},
		{fast, false, 200, false},
		{slow, false, 6, true},
		{fast, false, 11, false},
	} {
		for range phase.seconds {
			now = now.Add(time.Second)
			d.observe(now, phase.typical, phase.shortOfCPU)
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
