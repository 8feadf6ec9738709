// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"
	"time"
)

func TestTypicalSyncTime(t *testing.T) {
	const fast, slow = time.Millisecond, 600 * time.Millisecond
	for name, c := range map[string]struct {
		pattern []time.Duration // it repeats, with a pause after each sync
		pause   time.Duration
		want    time.Duration
	}{
		"fast":               {[]time.Duration{fast}, time.Millisecond, fast},
		"slow and rare":      {[]time.Duration{slow}, time.Minute, slow},
		"one in four":        {[]time.Duration{fast, fast, fast, slow}, time.Millisecond, slow},
		"occasional hiccups": {[]time.Duration{fast, fast, fast, slow}, 2 * time.Second, fast},
	} {
		var s syncTimes
		now := time.Now()
		for i := range 100 {
			took := c.pattern[i%len(c.pattern)]
			now = now.Add(c.pause + took)
			s.add(now, took)
		}
		if typical, _ := s.read(now); typical != c.want {
			t.Errorf("%s: got %v, want %v", name, typical, c.want)
		}
	}
}
