// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// Each scenario runs in a process of its own, so that a search survives a panic or a deadlock, and so that nothing is
// left from one scenario for the next.

const (
	scenarioVariable = "BANYAN_SIMULATOR_SCENARIO"
	resultSuffix     = ".result"
	// wedgedAfter is the CPU-independent sign of a deadlock: virtual time has not advanced for that long in real time.
	wedgedAfter = 90 * time.Second
	// processTimeout also ends a scenario that keeps advancing.
	processTimeout = 20 * time.Minute
)

// Runner runs scenarios in child processes of a test binary whose test TestChild calls RunChild.
type Runner struct {
	Binary string
	Env    []string
}

// Report is a Result with what only the parent process knows.
type Report struct {
	Result
	CPU    time.Duration
	Output string
}

// Run runs a scenario once.
func (r Runner) Run(ctx context.Context, s *Scenario) (report Report, _ error) {
	dir, err := os.MkdirTemp("", "simulator")
	if err != nil {
		return report, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "scenario.json")
	if err := os.WriteFile(path, s.JSON(), 0o600); err != nil {
		return report, err
	}
	args := []string{"-test.run=^TestChild$", "-test.timeout=" + processTimeout.String()}
	if f := flag.Lookup("test.gocoverdir"); f != nil && f.Value.String() != "" { // go test merges the counters there
		args = append(args, "-test.gocoverdir="+f.Value.String())
	}
	child := exec.CommandContext(ctx, r.Binary, args...)
	// One thread spends the least CPU time on a scenario, and a search runs several processes.
	child.Env = append(os.Environ(), scenarioVariable+"="+path, "GOMAXPROCS=1", "GOGC=400")
	child.Env = append(child.Env, "BANYAN_SEED="+strconv.FormatUint(s.Seed, 10)) // for the runtime of a replay
	child.Env = append(child.Env, r.Env...)
	output, exit := child.CombinedOutput()
	if child.ProcessState == nil || ctx.Err() != nil {
		return report, exit
	}
	report.CPU = child.ProcessState.UserTime() + child.ProcessState.SystemTime()
	report.Output = string(output)
	if data, err := os.ReadFile(path + resultSuffix); err == nil {
		if err := json.Unmarshal(data, &report.Result); err != nil {
			return report, err
		}
	}
	// Pebble cannot close a store whose write has failed. The database abandons it, and its goroutines remain.
	abandoned := s.does(fullDiskFault) && strings.Contains(report.Output, "blocked goroutines remain")
	if exit != nil && !abandoned {
		report.Violations = append(report.Violations, failureOf(report.Output))
	}
	return report, nil
}

var failureLine = regexp.MustCompile(`(?m)^(panic: |fatal error: |\s+\S+\.go:\d+: ).*`)

const wedgedMessage = "virtual time does not advance"

func failureOf(output string) Violation {
	if strings.Contains(output, wedgedMessage) {
		return violation(wedged, nil, "%s", wedgedMessage)
	}
	return violation(crashed, nil, "%.500s", strings.TrimSpace(failureLine.FindString(output)))
}

// RunChild runs the scenario that a Runner has passed to this process, or skips the test.
func RunChild(t *testing.T) {
	path := os.Getenv(scenarioVariable)
	if path == "" {
		t.Skip("a Runner starts this test in a child process")
	}
	s, err := ReadScenario(path)
	if err != nil {
		t.Fatal(err)
	}
	stop := watchProgress()
	defer stop()
	Run(t, s, prepareReplay(t, s), func(result Result) {
		if err := os.WriteFile(path+resultSuffix, must(json.Marshal(result)), 0o600); err != nil {
			t.Error(err)
		}
	})
}

// virtualTime is the latest result of now.
var virtualTime atomic.Int64

// watchProgress ends the process if virtual time stops. That happens if a goroutine spins, or waits for a
// sync.Mutex whose holder waits for time to pass.
func watchProgress() (stop func()) {
	done := make(chan struct{})
	go func() {
		for last := int64(-1); ; {
			select {
			case <-done:
				return
			case <-time.After(wedgedAfter):
			}
			if virtualTime.Load() == last {
				stacks := make([]byte, 64<<20)
				os.Stderr.Write(stacks[:runtime.Stack(stacks, true)])
				os.Stderr.WriteString("\n" + wedgedMessage + "\n")
				os.Exit(1)
			}
			last = virtualTime.Load()
		}
	}()
	return func() { close(done) }
}
