// SPDX-License-Identifier: Apache-2.0

package align

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

func TestFrom(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		period := time.Duration(1 + r.Int64N(int64(time.Minute)))
		now := time.Unix(0, r.Int64N(1<<61)-1<<60) // also before 1970
		wait := From(now, period)
		if next := now.Add(wait); wait <= 0 || wait > period || next.UnixNano()%int64(period) != 0 {
			t.Fatalf("From(%v, %v) = %v", now, period, wait)
		} else if again := From(next, period); again != period {
			t.Fatalf("at a multiple of %v the wait is %v", period, again)
		}
	}
}

func TestTimersExpireTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := After(Heartbeat)
		<-time.After(Heartbeat / 7)
		if a, b := <-After(Heartbeat), <-first; !a.Equal(b) {
			t.Errorf("one timer expired at %v, the other at %v", a, b)
		}
	})
}
