// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// Each request in progress delays new work by a millisecond. The limit settles below maxDelay, and is lifted when the
// requests are cheap again.
func TestAdmissionFollowsSchedulingDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &admission{busy: make(chan struct{}, 1)}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		cost := make(chan time.Duration, 1)
		cost <- time.Millisecond
		go a.regulate(ctx, func() {
			each := <-cost
			cost <- each
			select {
			case <-time.After(time.Duration(a.active.Load()) * each):
			case <-ctx.Done():
			}
		})
		offer := func(d time.Duration) (admitted int) {
			for end := time.Now().Add(d); time.Now().Before(end); <-time.After(7 * time.Millisecond) {
				a.active.Store(0)
				for admitted = 0; admitted < 1000 && a.enter(); {
					admitted++
				}
			}
			return admitted
		}
		if n := offer(10 * time.Second); n < minAdmitted || n > 120 {
			t.Errorf("%d of 1000 expensive requests are admitted", n)
		}
		<-cost
		cost <- time.Microsecond
		if n := offer(5 * time.Second); n != 1000 || a.limit.Load() != 0 {
			t.Errorf("%d of 1000 cheap requests are admitted, and the limit is %d", n, a.limit.Load())
		}
	})
}
