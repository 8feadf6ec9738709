// SPDX-License-Identifier: Apache-2.0

package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
)

func TestPercentFor(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct {
		headroom, live uint64
		want           int
	}{
		{64 * mb, 0, 800},
		{64 * mb, 10 * mb, 600},
		{64 * mb, 32 * mb, 200},
		{64 * mb, 33 * mb, 100},
		{64 * mb, 1 << 40, 100},
		{8 * mb, mb, 200}, // in a container of 128 MB
		{0, mb, 100},      // the capacity is unknown
	} {
		if got := newPacer(c.headroom).percentFor(c.live); got != c.want {
			t.Errorf("headroom %d, live %d: got %d, want %d", c.headroom, c.live, got, c.want)
		}
	}
}

func percent() uint64 {
	s := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// collectUntil returns once GOGC has the value. Otherwise the test times out.
func collectUntil(want uint64) {
	for percent() != want {
		runtime.GC()
	}
}

func TestPercentFollowsTheHeapUnlessTheProgramSetsIt(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(defaultPercent))
	t.Setenv("GOGC", "100")
	KeepHeadroom()
	if got := percent(); got != defaultPercent {
		t.Fatalf("GOGC is %d, though the environment has set it", got)
	}

	newPacer(maxHeadroom).afterCollection()
	collectUntil(maxPercent)
	large := make([]byte, maxHeadroom)
	collectUntil(defaultPercent)
	runtime.KeepAlive(large)
	collectUntil(maxPercent)

	raised := debug.SetGCPercent(50)
	for range 20 {
		runtime.GC()
		if got := percent(); got != 50 {
			t.Fatalf("GOGC is %d, though the program has set it", got)
		}
	}

	// The program restores the value, and one of its cleanups blocks.
	debug.SetGCPercent(raised)
	release := make(chan struct{})
	defer close(release)
	for range runtime.GOMAXPROCS(0) {
		runtime.AddCleanup(new(*byte), func(c chan struct{}) { <-c }, release)
		runtime.GC()
	}
	large = make([]byte, maxHeadroom)
	collectUntil(defaultPercent)
	runtime.KeepAlive(large)
}
