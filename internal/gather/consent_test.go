// SPDX-License-Identifier: Apache-2.0

package gather

import (
	"math/rand/v2"
	"testing"
	"time"
)

// light is a second of a node with 100 cheap writes.
var light = Sample{
	Period: time.Second, Nodes: 3, Commits: 100, Runs: 100, RunTime: 2 * time.Millisecond, CPU: 0.1, Memory: 0.02,
	Awake: 1000,
}

// timeToConsent returns how long a node takes to agree, or 0 if it does not within a day.
func timeToConsent(c *Consent, s Sample) time.Duration {
	for t := s.Period; t < 24*time.Hour; t += s.Period {
		c.Look(s)
		if c.Given() {
			return t
		}
	}
	return 0
}

func TestWhatKeepsAClusterSpread(t *testing.T) {
	if got := timeToConsent(new(Consent), light); got != calmTime {
		t.Errorf("with a light load it agrees after %v", got)
	}
	for name, edit := range map[string]func(*Sample){
		"few writes":           func(s *Sample) { s.Commits = 20 },
		"costly handlers":      func(s *Sample) { s.RunTime = 100 * time.Millisecond },
		"slow commits":         func(s *Sample) { s.Rounds, s.RoundTime = 50, time.Second },
		"lasting work":         func(s *Sample) { s.Lasting = true },
		"busy":                 func(s *Sample) { s.CPU = 0.4 },
		"pressed":              func(s *Sample) { s.Pressed = true },
		"thrice the memory":    func(s *Sample) { s.Memory = 0.11 },
		"thrice the entities":  func(s *Sample) { s.Awake = 3000 },
		"five times as many":   func(s *Sample) { s.Nodes, s.Awake = 5, 2000 },
		"nodes that are other": func(s *Sample) { s.Nodes = 0 },
	} {
		s := light
		edit(&s)
		if got := timeToConsent(new(Consent), s); got != 0 {
			t.Errorf("%s: it agrees after %v", name, got)
		}
	}
}

func TestOneSlowSecondDoesNotDelayConsent(t *testing.T) {
	var c Consent
	for second := range int(calmTime / time.Second) {
		s := light
		if second%7 == 0 {
			s.Commits, s.RunTime = 10, 50*time.Millisecond
		}
		c.Look(s)
	}
	if !c.Given() {
		t.Error("it does not agree")
	}
}

func TestLastingWorkIsNotForgotten(t *testing.T) {
	var c Consent
	c.Look(Sample{Period: time.Second, Lasting: true})
	if got := timeToConsent(&c, light); got != 0 {
		t.Errorf("it agrees after %v", got)
	}
}

func TestOnlyALimitEndsAGathering(t *testing.T) {
	for want, edit := range map[string]func(*Sample){
		"":                                 func(s *Sample) { s.Commits, s.CPU = 0, 0.5 },
		"entities or jobs do lasting work": func(s *Sample) { s.Lasting = true },
		"handlers or jobs are slow":        func(s *Sample) { s.Period, s.RunTime = calmTime, time.Second },
		"commits are slow":                 func(s *Sample) { s.Period, s.Rounds, s.RoundTime = calmTime, 50, time.Second },
		"a node joins, leaves or fails":    func(s *Sample) { s.Nodes = 0 },
		"this node needs more CPU":         func(s *Sample) { s.CPU = 0.7 },
		"this node needs more memory":      func(s *Sample) { s.Memory = 0.4 },
		"many entities are awake":          func(s *Sample) { s.Awake = 11_000 },
	} {
		var c Consent
		timeToConsent(&c, light)
		s := light
		s.Gathered = true
		edit(&s)
		if got := c.Look(s); got != want || c.Given() != (want == "") {
			t.Errorf("the reason is %q, want %q; it agrees: %v", got, want, c.Given())
		}
	}
}

// Whatever the load does, the pauses between gatherings double up to maxRest.
func TestNoFlapping(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		var (
			nodes      [3]Consent
			gathered   bool
			spreadAt   time.Duration
			pause      time.Duration
			gatherings int
		)
		for now := time.Duration(0); now < 24*time.Hour; now += time.Second {
			all := true
			for i := range nodes {
				s := light
				s.Gathered = gathered
				if random.IntN(200) == 0 {
					s.CPU = random.Float64()
				}
				nodes[i].Look(s)
				all = all && nodes[i].Given()
			}
			switch {
			case all && !gathered:
				gatherings++
				if now-spreadAt < pause {
					t.Fatalf("seed %d: gathering %d begins after a pause of %v, want %v", seed, gatherings, now-spreadAt, pause)
				}
			case gathered && !all:
				spreadAt, pause = now, min(max(2*pause, minRest), maxRest)
			}
			gathered = all
		}
		if gatherings < 3 || gatherings > 9 {
			t.Errorf("seed %d: %d gatherings in a day", seed, gatherings)
		}
	}
}
