// SPDX-License-Identifier: Apache-2.0

package lease

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/db/internal/proof/planted"
	"github.com/banyan-go/banyan/internal/test/inject"
	"github.com/banyan-go/banyan/internal/test/needs"
)

var (
	schedules = flag.Int("schedules", map[bool]int{true: 2000, false: 600}[needs.All()], "how many random schedules TestSchedules runs")
	firstSeed = flag.Uint64("seed", 1, "the first of them")
)

// sizes are the voters, and the nodes besides.
func sizes(seed uint64) (voters, others int) {
	if seed%3 == 0 {
		return 5, int(seed/3) % 2
	}
	return 3, int(seed/3) % 3
}

func runSchedule(seed uint64, text *strings.Builder) *world {
	voters, others := sizes(seed)
	w := newWorld(seed, voters, others)
	w.text = text
	w.schedule()
	w.run()
	return w
}

// TestSchedules looks for a life that is declared over and holds a lease.
func TestSchedules(t *testing.T) {
	needs.Time(t)
	var next, downs, cancels, moves, bad atomic.Int64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for {
				i := next.Add(1) - 1
				if i >= int64(*schedules) || bad.Load() > 3 {
					return
				}
				seed := *firstSeed + uint64(i)
				w := runSchedule(seed, nil)
				downs.Add(int64(w.downs))
				cancels.Add(int64(w.cancels))
				moves.Add(int64(w.moves))
				if w.broken != "" {
					bad.Add(1)
					t.Error(w.broken)
				}
			}
		})
	}
	wg.Wait()
	t.Logf("%d schedules: %d lives declared over, %d rounds cancelled, %d steps of voters, %d overlaps", *schedules, downs.Load(), cancels.Load(), moves.Load(), bad.Load())
	if n := int64(*schedules); downs.Load() < n/5 || cancels.Load() < n/40 || moves.Load() < n/20 {
		t.Error("the schedules are too calm to show anything")
	}
}

// bugs are what TestFlaws plants, by what they do.
var bugs = []struct {
	name, does string
	from       int // a little before a schedule that is known, for those that are rare
}{
	{"AcrossRounds", "grants count across rounds", 8530},
	{"ForgetGrant", "grants are not durable", 1000},
	{"NoWait", "no wait after a start", 580},
	{"FromAck", "the lease counts from the acknowledgement", 0},
	{"NoDrift", "no margin for clocks", 1050},
	{"SupportGranted", "who was granted away is supported", 0},
	{"GrantEarly", "a grant while the support lasts", 0},
	{"Minority", "half is enough", 0},
	{"StraightMove", "voters are replaced in one step", 0},
	{"OldVoters", "heartbeats of past voters are taken", 8900},
	{"HastyMove", "old voters are dropped at once", 0},
}

// TestFlaws plants bugs, and expects that random schedules find each.
func TestFlaws(t *testing.T) {
	needs.Time(t)
	p := planted.Build(t)
	for _, b := range bugs {
		t.Run(b.does, func(t *testing.T) {
			t.Parallel()
			p.Run(t, b.name, "TestBug", "-seed", fmt.Sprint(b.from+1))
		})
	}
}

// TestBug looks for the bug that TestFlaws has planted.
func TestBug(t *testing.T) {
	if inject.Active() == "" {
		t.Skip("there is none: see TestFlaws")
	}
	for seed := *firstSeed; seed <= 40000; seed++ {
		if w := runSchedule(seed, nil); w.broken != "" {
			t.Fatalf("%s by schedule %d", planted.Caught, seed)
		}
	}
}

// TestReplay: a seed is one story.
func TestReplay(t *testing.T) {
	var a, b strings.Builder
	runSchedule(*firstSeed+7, &a)
	runSchedule(*firstSeed+7, &b)
	if a.String() != b.String() || a.Len() == 0 {
		t.Error("two runs of one seed differ")
	}
}
