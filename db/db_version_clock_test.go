// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/wallclock"
)

func TestWrongClockDoesNotUpgrade(t *testing.T) {
	reads := []int{2, 2, 2}
	waiting := versionRow{Now: 1, Next: 2, Since: time.Now().Unix()}
	var ahead wallclock.Clock
	ahead.SetOffset(2 * upgradeAfter)
	if got := waiting.byClock(reads, &ahead, false); got != waiting {
		t.Errorf("a node that has just started writes %+v", got)
	}
	now, _ := ahead.Read()
	ahead.Set(&wallclock.Setting{Snapshot: now})
	if got := waiting.byClock(reads, &ahead, true); got != waiting {
		t.Errorf("a clock that is not checked writes %+v", got)
	}
	ahead.Set(&wallclock.Setting{Snapshot: now, Checked: true})
	if got := waiting.byClock(reads, &ahead, true); got.Now != 2 {
		t.Errorf("a checked clock writes %+v after two days", got)
	}
}
