// SPDX-License-Identifier: Apache-2.0

package backoff

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelaysDoubleUpToTheirLimit(t *testing.T) {
	for _, limit := range []time.Duration{0, 3, 1000, time.Hour, math.MaxInt64} {
		last, want := time.Duration(0), min(3, limit)
		for n := range 200 {
			last = Next(last, 3, limit)
			if got := Nth(n, 3, limit); got != want || last != want {
				t.Fatalf("delay %d up to %d: Nth is %d and Next %d, want %d", n, limit, got, last, want)
			}
			want += min(want, limit-want)
		}
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		if !Sleep(ctx, time.Second) || Sleep(ctx, time.Hour) || time.Since(began) != time.Minute {
			t.Errorf("slept for %v", time.Since(began))
		}
	})
}
