// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var (
	searchTime   = flag.Duration("for", 0, "TestSearch tries new seeds for this long")
	firstSeed    = flag.Uint64("seed", 0, "the seed of TestOne, or the first one of TestSearch, which is otherwise random")
	scenarioFile = flag.String("scenario", "", "the file that TestOne runs instead of a seed")
	traced       = flag.Bool("trace", false, "TestOne prints what happens")
	shrinkTime   = flag.Duration("shrink", 3*time.Minute, "the time for shrinking each failure")
	symptom      = flag.String("symptom", "", "a regular expression for the violation that TestShrink keeps")
	outputDir    = flag.String("out", os.TempDir(), "the directory for the scenarios that fail")
	onlyActions  = flag.String("doing", "", "TestSearch skips the seeds that have none of these actions or verbs, separated by commas")
	onlyEngine   = flag.Bool("engine", false, "TestSearch skips the seeds that use the built-in database")
	workers      = flag.Int("workers", runtime.GOMAXPROCS(0), "the number of scenarios that run at a time")
)

var self = Runner{Binary: os.Args[0]}

func TestChild(t *testing.T) { RunChild(t) }

func mustRun(t *testing.T, r Runner, s *Scenario) Report {
	report, err := r.Run(t.Context(), s)
	if err != nil {
		t.Error(err)
	}
	return report
}

// describe lists the first violation of each sort.
func describe(violations []Violation) string {
	var b strings.Builder
	seen := map[string]bool{}
	for _, v := range violations {
		if sort := fmt.Sprint(v.Symptom, v.Facts); !seen[sort] && len(seen) < 6 {
			seen[sort] = true
			fmt.Fprintf(&b, "\t%.900v\n", v)
		}
	}
	return b.String()
}

// TestSearch runs new seeds, and shrinks the first failure of each symptom.
func TestSearch(t *testing.T) {
	if *searchTime == 0 {
		t.Skip("needs -for")
	}
	applyReplayFlag(t)
	for name := range strings.SplitSeq(*onlyActions, ",") {
		if name != "" && commands[name] == nil && faults[name] == nil && !slices.Contains(slices.Concat(turnVerbs, flowVerbs), Verb(name)) {
			t.Fatalf("-doing: unknown action or verb %q", name)
		}
	}
	var next atomic.Uint64
	next.Store(*firstSeed)
	if *firstSeed == 0 {
		next.Store(1000 * rand.Uint64N(1e9))
	}
	s := &search{t: t, failures: map[Symptom]*Scenario{}}
	first, end := next.Load(), time.Now().Add(*searchTime)
	var all sync.WaitGroup
	for range *workers {
		all.Go(func() {
			for time.Now().Before(end) {
				s.try(next.Add(1) - 1)
			}
		})
	}
	all.Wait()
	fmt.Printf("seeds %d to %d: %d programs in %v of CPU time, %.0f per CPU-minute\n", first, next.Load()-1,
		s.programs, s.cpu.Round(time.Second), float64(s.programs)/s.cpu.Minutes())
	for _, symptom := range slices.Sorted(maps.Keys(s.failures)) {
		shrink(t, s.failures[symptom], func(v Violation) bool { return v.Symptom == symptom })
	}
}

type search struct {
	t *testing.T

	mu       sync.Mutex
	programs int
	cpu      time.Duration
	failures map[Symptom]*Scenario
}

func (s *search) try(seed uint64) {
	scenario := Generate(seed)
	has := func(name string) bool {
		return scenario.does(name) || having(1, func(_ *plan, op *Op) bool { return op.Do == Verb(name) })(scenario)
	}
	if *onlyEngine && !scenario.Engine {
		return
	}
	if *onlyActions != "" && !slices.ContainsFunc(strings.Split(*onlyActions, ","), has) {
		return
	}
	report := mustRun(s.t, self, scenario)
	found := report.Violations
	s.mu.Lock()
	defer s.mu.Unlock()
	s.programs += scenario.Programs()
	s.cpu += report.CPU
	fmt.Printf("seed %d: %d executions in %v, CPU %v\n", seed, report.Executions,
		report.Elapsed.std().Round(time.Second), report.CPU.Round(100*time.Millisecond))
	if len(found) == 0 {
		return
	}
	s.t.Fail()
	fmt.Printf("FAILED with %s -seed %d\n%s", rerunFlags(), seed, describe(found))
	if s.failures[found[0].Symptom] == nil {
		s.failures[found[0].Symptom] = scenario
	}
	if report.Output != "" && slices.ContainsFunc(found, func(v Violation) bool { return v.Symptom == crashed || v.Symptom == wedged }) {
		save(s.t, fmt.Sprint("seed-", seed, ".log"), []byte(report.Output))
	}
}

func save(t *testing.T, name string, data []byte) {
	path := filepath.Join(*outputDir, name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Error(err)
	}
	fmt.Println("saved as", path)
}

// shrink prints and saves a short scenario with a violation that matches.
func shrink(t *testing.T, s *Scenario, matches func(Violation) bool) {
	if *shrinkTime == 0 {
		return
	}
	var last []Violation
	fails := func(s *Scenario) bool {
		found := slices.DeleteFunc(mustRun(t, self, s).Violations, func(v Violation) bool { return !matches(v) })
		if len(found) > 0 {
			last = found
		}
		return len(found) > 0
	}
	end := time.Now().Add(*shrinkTime)
	repeats := fails(s)
	if !repeats {
		repeats = fails(s) // the failure may depend on the schedule
	}
	if !repeats {
		t.Errorf("seed %d has not failed again in two runs", s.Seed)
		return
	}
	short := Shrink(s, last[0].Text, fails, func() bool { return time.Now().Before(end) })
	fmt.Printf("\nseed %d shrinks from %d to %d steps:\n\n%v\n%s", s.Seed, len(s.Steps), len(short.Steps), short, describe(last))
	name := regexp.MustCompile(`\W+`).ReplaceAllString(string(last[0].Symptom), "-")
	save(t, fmt.Sprint("seed-", s.Seed, "-", name, ".json"), short.JSON())
}

func chosenScenario(t *testing.T) *Scenario {
	if *scenarioFile == "" && *firstSeed == 0 {
		t.Skip("needs -seed or -scenario")
	}
	if *scenarioFile == "" {
		return Generate(*firstSeed)
	}
	s, err := ReadScenario(*scenarioFile)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestOne runs one scenario in this process.
func TestOne(t *testing.T) {
	s := chosenScenario(t)
	check := func(result Result) {
		fmt.Printf("%d executions in %v\n", result.Executions, result.Elapsed)
		if len(result.Violations) > 0 {
			t.Errorf("%d violations:\n%s", len(result.Violations), describe(result.Violations))
		}
	}
	if *traced {
		fmt.Println(s)
		Run(t, s, os.Stdout, check)
	} else {
		Run(t, s, nil, check)
	}
}

// TestShrink shrinks one scenario.
func TestShrink(t *testing.T) {
	applyReplayFlag(t)
	wanted := regexp.MustCompile(*symptom)
	var first Symptom
	shrink(t, chosenScenario(t), func(v Violation) bool {
		if !wanted.MatchString(v.String()) {
			return false
		}
		if first == "" {
			first = v.Symptom
		}
		return v.Symptom == first
	})
}
