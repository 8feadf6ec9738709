// SPDX-License-Identifier: Apache-2.0

package goid

import (
	"context"
	"runtime"
	"runtime/pprof"
	"sync"
	"testing"
)

func TestLocked(t *testing.T) {
	Prepare()
	check := func(when string, want bool) {
		if got, inTrace := Locked(), lockedInTrace(); got != want || inTrace != want {
			t.Errorf("%s: Locked is %v, and the trace says %v", when, got, inTrace)
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels("name", "locked to thread")))
		check("at first", false)
		runtime.LockOSThread()
		runtime.LockOSThread()
		check("locked twice", true)
		runtime.UnlockOSThread()
		check("unlocked once", true)
		runtime.UnlockOSThread()
		check("unlocked twice", false)
	})
	wg.Wait()
}
