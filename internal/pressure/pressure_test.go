// SPDX-License-Identifier: Apache-2.0

package pressure

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestGaugeRestsWhenNothingIsWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var probes atomic.Int64
		g := New(t.Context().Done(), func() { probes.Add(1) })
		g.Inject(100 * time.Millisecond)
		<-time.After(time.Minute)
		if !g.High() {
			t.Error("a delay of 100 ms is not high")
		}
		g.Inject(0)
		<-time.After(maxLinger / 2)
		if !g.High() {
			t.Error("the pressure fell at the first idle moment")
		}
		<-time.After(maxLinger)
		before := probes.Load()
		<-time.After(time.Hour)
		if g.High() || probes.Load() != before {
			t.Errorf("high: %v, %d further probes", g.High(), probes.Load()-before)
		}
	})
}

// starts takes so many starts from a budget, and returns their order and the time until the last.
func starts(b *Budget, n int) (order []int, took time.Duration) {
	var mu sync.Mutex
	var all sync.WaitGroup
	began := time.Now()
	for i := range n {
		all.Add(1)
		start := func() {
			mu.Lock()
			defer mu.Unlock()
			order = append(order, i)
			all.Done()
		}
		if b.Take(start) {
			start()
		}
	}
	all.Wait()
	return order, time.Since(began)
}

func TestBudgetFollowsDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(t.Context().Done(), func() {})
		order, took := starts(&g.WakeUps, 10_000)
		if !slices.IsSorted(order) || took > 100*time.Millisecond {
			t.Errorf("with CPU to spare: in order: %v, within %v", slices.IsSorted(order), took)
		}

		const round = time.Second
		g.Inject(round - probeInterval)
		<-time.After(5 * round)
		_, took = starts(&g.WakeUps, 10*Least)
		if took < 8*round || took > 10*round {
			t.Errorf("under pressure, ten times the least budget took %v", took)
		}
	})
}

func TestLimitOfRecoveringNodeGrowsOnlyAsWorkFinishes(t *testing.T) {
	var h history
	now := time.Unix(0, 0)
	pass := func(d, delay time.Duration) (last Round) {
		for end := now.Add(d); now.Before(end); now = now.Add(probeInterval + delay) {
			last = h.add(now, delay)
		}
		return last
	}
	pass(10*time.Second, MaxDelay)
	recovering := pass(2*maxLinger, 0)
	calm := pass(recoveryTime, 0)

	for name, test := range map[string]struct {
		round    Round
		finished int
		want     Limit
	}{
		"a peer has stalled": {recovering, 0, 100},
		"work finishes":      {recovering, 30, 130},
		"long afterwards":    {calm, 0, 200},
	} {
		limit := Limit(100)
		limit.Adjust(test.round, 100, test.finished)
		if limit != test.want {
			t.Errorf("%s: the limit is %v, want %v", name, limit, test.want)
		}
	}
}
