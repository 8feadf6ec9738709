// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"testing"
	"time"
)

// Conflicts now and then are no alarm. A series is one, until it has ended.
func TestConflictReadings(t *testing.T) {
	var w Conflicts
	for _, c := range []struct {
		second int64
		count  uint64
		alarm  bool
	}{{0, 0, false}, {1, 4, false}, {20, 8, false}, {30, 9, true}, {44, 9, true}, {45, 9, false}, {46, 10, false}} {
		if got := w.Readings(time.Unix(c.second, 0), c.count); (len(got) > 0) != c.alarm {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
