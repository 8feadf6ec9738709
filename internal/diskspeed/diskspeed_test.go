// SPDX-License-Identifier: Apache-2.0

package diskspeed

import (
	"testing"
	"time"
)

func TestDiskSpeed(t *testing.T) {
	const fast, slow = time.Millisecond, 600 * time.Millisecond
	const throttled = 90 * time.Millisecond
	var d Judge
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
			d.Observe(now, phase.typical, phase.delay)
		}
		if d.slow != phase.want {
			t.Fatalf("after phase %d, %+v: slow = %v", i, phase, d.slow)
		}
	}
}
