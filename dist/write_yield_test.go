// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"testing"
	"time"
)

// yieldsIn returns how many of some writes are preceded by a yield that has the given result.
func yieldsIn(y *yielder, writes int, gains bool, takes time.Duration) (yields int) {
	for range writes {
		if y.active() {
			yields++
			y.yielded(gains, takes)
		}
		y.wrote()
	}
	return yields
}

func TestWriterYieldsOnlyWhileItGains(t *testing.T) {
	const writes = 10_000
	var y yielder
	if n := yieldsIn(&y, writes, false, 0); n == 0 || n > writes/50 {
		t.Errorf("an idle node has yielded %d times", n)
	}
	if n := yieldsIn(&y, writes, true, time.Millisecond); n < writes-yieldProbe {
		t.Errorf("a saturated node has yielded only %d times", n)
	}
	if n := yieldsIn(&y, yieldProbe, false, 0); n != yieldCredit {
		t.Errorf("it has yielded %d times after the load", n)
	}
}

func TestLongYieldPausesYielding(t *testing.T) {
	var y yielder
	y.wrote()
	y.yielded(true, maxYield+1)
	y.yielded(true, 0) // of another connection
	if n := yieldsIn(&y, yieldPause, true, 0); n > 0 {
		t.Errorf("it has yielded %d times in the pause", n)
	}
	if yieldsIn(&y, yieldProbe, true, 0) == 0 {
		t.Error("it has not tried again")
	}
}
