// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"errors"
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
)

var (
	first      = flag.Uint64("seed", 0, "the first seed")
	count      = flag.Uint64("seeds", uint64(moods), "how many seeds")
	text       = flag.Bool("text", false, "tell what happens")
	single     = flag.Bool("single", false, "let every second group have one voter only")
	boundaries = flag.Int("boundaries", 16, "how many crash points")
	rots       = flag.Int("rots", 3, "how many times a bit flips in each kind of file")
	fulls      = flag.Int("fulls", 3, "how many times a disk is full")
	cuts       = flag.Int("cuts", 30, "how many power cuts")
	replay     = flag.Bool("replay", false, "run each seed twice, and compare")
	most       = flag.Uint64("most", 0, "how many seeds a soak has at most; 0: as many as its time allows")
	soak       = flag.Duration("soak", 0, "how long to soak")
)

// again is the command that runs a test again. flags are those with which it begins with the run that is meant.
func again(test, flags string) string {
	race := ""
	if raceDetector { // runs are shorter then, and so are others
		race = "-race "
	}
	return fmt.Sprintf("\n\tAgain: go test %s./db/internal/proof/sim -run '^%s$' -args %s -text", race, test, flags)
}

// seed runs one seed and fails with what happened. flags are for again.
func seed(t *testing.T, o Options, flags string) *Sim {
	t.Helper()
	o.Log = o.Log || *text
	if raceDetector && o.Length == 0 {
		o.Length, o.Heal = 5*time.Second, 8*time.Second
	}
	s := New(o)
	err := s.Run()
	if *text {
		t.Log(s.Text())
	}
	if err != nil {
		t.Errorf("%v%s", err, again(t.Name(), flags))
	}
	return s
}

// TestCalm: without faults every operation comes through.
func TestCalm(t *testing.T) {
	s := seed(t, Options{Seed: 1, Calm: true, Length: 2 * time.Second}, "")
	if st := s.Stats(); st.Unknown > 0 || st.Crashes > 0 {
		t.Errorf("in calm: %+v", st)
	}
}

// TestSeeds: the nemesis in each of its moods.
func TestSeeds(t *testing.T) {
	needs.Time(t)
	var sum Stats
	for i := *first; i < *first+*count; i++ {
		s := seed(t, Options{Seed: i, Single: *single}, fmt.Sprintf("-seed %d -seeds 1 -single=%t", i, *single))
		sum.add(s.Stats())
	}
	t.Logf("%+v", sum)
}

func (s *Stats) add(o Stats) {
	s.Steps += o.Steps
	s.Crashes += o.Crashes
	s.TornCrashes += o.TornCrashes
	s.PowerCuts += o.PowerCuts
	s.Failures += o.Failures
	s.Damages += o.Damages
	s.Found += o.Found
	s.Refused += o.Refused
	s.Full += o.Full
	s.Jumps += o.Jumps
	s.Losses += o.Losses
	s.Partitions += o.Partitions
	s.Pauses += o.Pauses
	s.Moves += o.Moves
	s.Snapshots += o.Snapshots
	s.Elections += o.Elections
	s.Done += o.Done
	s.Unknown += o.Unknown
	s.Learned += o.Learned
	s.Held += o.Held
	s.Expelled += o.Expelled
	s.Renewed += o.Renewed
	s.Broken += o.Broken
	s.Arrived += o.Arrived
	s.Twins += o.Twins
	s.Confirmed += o.Confirmed
	s.Current += o.Current
}

// TestQuorumReads: whatever the nemesis does, no replica is confirmed that lacks a commit.
func TestQuorumReads(t *testing.T) {
	needs.Time(t)
	var sum Stats
	for i := *first; i < *first+*count; i++ {
		o := troubled(Options{Seed: i, Single: *single, Length: 10 * time.Second, Heal: 5 * time.Second})
		sum.add(seed(t, o, fmt.Sprintf("-seed %d -seeds 1 -single=%t", i, *single)).Stats())
	}
	if sum.Confirmed < 100*int(*count) {
		t.Errorf("quorum reads have confirmed only %d groups", sum.Confirmed)
	}
	t.Logf("%+v", sum)
}

// TestReplay: one seed is one run, to the last byte of the last message.
func TestReplay(t *testing.T) {
	needs.Time(t)
	for i := *first + 1; i <= *first+3; i++ {
		o, flags := Options{Seed: i, Log: true}, fmt.Sprintf("-seed %d", i-1)
		a, b := seed(t, o, flags), seed(t, o, flags)
		if a.Hash() == b.Hash() {
			continue
		}
		for j := range a.text {
			if j >= len(b.text) || a.text[j] != b.text[j] {
				t.Fatalf("seed %d, line %d:\n%s\n\n%s%s", i, j, strings.Join(a.text[max(0, j-15):j+1], "\n"), b.text[min(j, len(b.text)-1)], again(t.Name(), flags))
			}
		}
	}
}

// TestEveryBoundary: a node crashes at each of its first eight syncs under load, before and after it, with all, some or nothing kept of what
// was not synced; then the same with other seeds. The seed says which boundary it is.
func TestEveryBoundary(t *testing.T) {
	needs.Time(t)
	crashes := 0
	if raceDetector && *boundaries > 6 {
		*boundaries = 6
	}
	for i := *first; i < *first+uint64(*boundaries); i++ {
		s := seed(t, Options{Seed: i, Calm: true, Length: 2 * time.Second, Heal: 3 * time.Second, CrashAt: 1 + int(i/2%8), After: i%2 == 1},
			fmt.Sprintf("-seed %d -boundaries 1", i))
		crashes += s.Stats().Crashes
	}
	if crashes < *boundaries*9/10 {
		t.Errorf("%d crashes at %d boundaries", crashes, *boundaries)
	}
}

// TestPowerCuts: the power goes for all nodes at once, at a sync of one of them; nothing that was acknowledged is lost.
func TestPowerCuts(t *testing.T) {
	needs.Time(t)
	const each = 10
	var sum Stats
	for i := *first; sum.PowerCuts < *cuts && !t.Failed(); i++ {
		flags := fmt.Sprintf("-seed %d -cuts 1", i)
		s := seed(t, troubled(Options{Seed: i, Calm: true, Cuts: each, Length: each * 2500 * time.Millisecond, Heal: 5 * time.Second}), flags)
		if s.Stats().PowerCuts < each {
			t.Errorf("seed %d: the power went %d times%s", i, s.Stats().PowerCuts, again(t.Name(), flags))
		}
		sum.add(s.Stats())
	}
	t.Logf("%+v", sum)
}

// TestDamage: a bit flips in each kind of file that a node has, while the node is down. It is noticed, or nobody needed it: no answer is wrong, and the
// node's replicas are made good.
func TestDamage(t *testing.T) {
	needs.Time(t)
	for _, kind := range kinds {
		var sum Stats
		for i := *first; i < *first+uint64(*rots); i++ {
			s := seed(t, Options{Seed: i, Calm: true, Damage: kind, Length: 6 * time.Second, Heal: 10 * time.Second},
				fmt.Sprintf("-seed %d -rots 1", i)) // all kinds, this one among them
			sum.add(s.Stats())
		}
		t.Logf("%s: hit %d times; %d times the store noticed and the node was replaced, %d replicas were refused by the host", kind, sum.Damages, sum.Found, sum.Refused)
		if sum.Damages < *rots/2 {
			t.Errorf("%s: hit %d times in %d runs", kind, sum.Damages, *rots)
		}
	}
}

// TestFullDisk: a full disk stops its node and no other; with room again it comes back by itself.
func TestFullDisk(t *testing.T) {
	for i, n := *first, 0; n < *fulls; i++ {
		if i%10 == uint64(crashes) {
			continue // the node has no replica then, and writes nothing
		}
		n++
		flags := fmt.Sprintf("-seed %d -fulls 1", i)
		s := seed(t, Options{Seed: i, Calm: true, Full: true, Length: 9 * time.Second, Heal: 5 * time.Second}, flags)
		if st := s.Stats(); st.Full != 1 || st.Crashes == 0 || st.Losses > 0 || st.Done < 300 {
			t.Errorf("%+v%s", st, again(t.Name(), flags))
		}
	}
}

// TestSoak runs seeds until the time of -soak is up, or until there were as many as -most says.
func TestSoak(t *testing.T) {
	if *soak == 0 {
		t.Skip("no -soak; see internal/soak")
	}
	end := time.Now().Add(*soak)
	var next, bad atomic.Uint64
	next.Store(*first)
	var mu sync.Mutex
	var sum Stats
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for time.Now().Before(end) && bad.Load() == 0 {
				i := next.Add(1) - 1
				if *most > 0 && i >= *first+*most {
					next.Add(^uint64(0))
					return
				}
				s := New(troubled(Options{Seed: i, Log: *text}))
				err := s.Run()
				if *text {
					t.Log(s.Text())
				}
				if second := New(troubled(Options{Seed: i})); *replay && err == nil {
					if err = second.Run(); second.Hash() != s.Hash() {
						err = errors.Join(err, fmt.Errorf("seed %d did not replay", i))
					}
				}
				if err != nil {
					t.Errorf("%v%s", err, again(t.Name(), fmt.Sprintf("-seed %d -most 1 -soak 1h -replay=%t", i, *replay)))
					bad.Add(1)
				}
				mu.Lock()
				sum.add(s.Stats())
				if (i-*first)%100 == 99 {
					t.Logf("%d seeds: %+v", i-*first+1, sum)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	t.Logf("seeds %d to %d: %+v", *first, next.Load()-1, sum)
}
