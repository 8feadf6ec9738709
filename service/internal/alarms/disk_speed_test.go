// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"testing"
	"time"
)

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
