// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	replayed = flag.Bool("replay", false, "TestSearch and TestShrink use the patched runtime, so that failures repeat")
	schedule = flag.Uint64("schedule", 0, "the schedule of a replay, or the first that TestReplay -for tries")
)

func withVariable(r Runner, name, value string) Runner {
	r.Env = append(slices.Clone(r.Env), name+"="+value)
	return r
}

func withSchedule(r Runner, number uint64) Runner {
	return withVariable(r, scheduleVariable, fmt.Sprint(number))
}

// applyReplayFlag makes the test use the patched runtime if -replay is set.
func applyReplayFlag(t *testing.T) {
	if *replayed {
		stock := self
		self = withSchedule(replayRunner(t), *schedule)
		t.Cleanup(func() { self = stock })
	}
}

// rerunFlags returns the flags that, with -seed, run a seed of TestSearch again.
func rerunFlags() string {
	if *replayed {
		return fmt.Sprint("-run TestReplay -schedule ", *schedule)
	}
	return "-run TestOne"
}

// TestModuleEditsApply notices a change to Banyan that would break replay, which other tests do not build.
func TestModuleEditsApply(t *testing.T) { patchedModule(t) }

// TestReplay runs one scenario twice on the patched runtime, and fails if the runs differ. With -for, it first
// searches for a schedule with which the scenario fails.
func TestReplay(t *testing.T) {
	s := chosenScenario(t)
	r := replayRunner(t)
	number := *schedule
	if *searchTime > 0 {
		number = failingSchedule(t, r, s)
	}
	r = withSchedule(r, number)
	first, report := replayOnce(t, r, s)
	second, _ := replayOnce(t, r, s)
	if *traced {
		fmt.Printf("%v\n%s", s, first)
	}
	fmt.Printf("%d violations with -schedule %d\n%s", len(report.Violations), number, describe(report.Violations))
	if first != second {
		t.Errorf("the runs differ %s", firstDifference(first, second))
	}
}

// replayOnce runs a scenario, prints a digest, and returns the trace followed by the violations.
func replayOnce(t *testing.T, r Runner, s *Scenario) (string, Report) {
	path := filepath.Join(t.TempDir(), "trace")
	report := mustRun(t, withVariable(r, traceVariable, path), s)
	trace, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v\n%s", err, report.Output)
	}
	for _, v := range report.Violations {
		trace = fmt.Appendln(trace, v)
		if v.Symptom == crashed || v.Symptom == wedged {
			save(t, fmt.Sprint("seed-", s.Seed, ".log"), []byte(report.Output))
		}
	}
	fmt.Printf("digest %.8x: %d executions in %v, CPU %v\n", sha256.Sum256(trace), report.Executions, report.Elapsed,
		report.CPU.Round(100*time.Millisecond))
	return string(trace), report
}

func firstDifference(first, second string) string {
	a, b := strings.Split(first, "\n"), strings.Split(second, "\n")
	i := 0
	for i < min(len(a), len(b))-1 && a[i] == b[i] {
		i++
	}
	return fmt.Sprintf("at line %d of the trace (the first column is a network checksum):\n%s\n%s", i+1, a[i], b[i])
}

// failingSchedule returns the first schedule that has a violation matching -symptom.
func failingSchedule(t *testing.T, r Runner, s *Scenario) uint64 {
	wanted := regexp.MustCompile(*symptom)
	matches := func(v Violation) bool { return wanted.MatchString(v.String()) }
	number := *schedule
	for end := time.Now().Add(*searchTime); time.Now().Before(end); number++ {
		if slices.ContainsFunc(mustRun(t, withSchedule(r, number), s).Violations, matches) {
			return number
		}
	}
	t.Fatalf("none of the schedules %d to %d fails", *schedule, number-1)
	return 0
}
