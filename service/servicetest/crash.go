// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A step is a point at which package place lets a test crash a node. EveryCrash records the steps of a run without a
// crash, and then repeats the run once for each of them. A step is identified by what it does, its process, and how
// often that pair has occurred, so a run finds it also if the steps of different processes interleave differently.
// EveryDeploy differs only in that a crash kills all nodes, and that they restart with another build.

const (
	crashVariable = "BANYAN_CRASH"      // the only step to crash at
	runsVariable  = "BANYAN_CRASH_RUNS" // replaces defaultRuns
	defaultRuns   = 100
	crashNodes    = 3

	downTime     = 3 * time.Second  // from a crash until the restart begins; the others have taken over by then
	quietTime    = 10 * time.Second // before the check
	recheckTime  = time.Minute      // before a failed check is repeated
	historyLines = 12               // on each side of the crash
)

// EveryCrash checks that an invariant survives the crash of a node at any commit or send. It runs scenario on a new
// cluster of three nodes, without a crash, and records the steps of the placed processes: before and after each commit,
// and before each reply or cast that waited for a commit. Then it repeats the run as a subtest for each step, and kills
// the node that performs the step at that moment. parts are the arguments of service.Main, as for [RunService].
//
// There are also steps before and after each delivery of a post, and after each job. A cast that does not wait for a
// commit, as with place.Saved, is not a step, and neither is a db transaction of the program.
//
// The killed node restarts after four seconds. When it is up and scenario has returned, ten more seconds pass, and
// check must return nil. If it does not, it is called once more a minute later, to allow for retries. All of this time
// is virtual. Steps during the first ten seconds after the scenario count too; steps during check do not.
//
// EveryCrash stops at the first failure, and prints the steps around the crash and a command that replays the run.
//
// # Write a scenario
//
//   - A call may fail because of the crash, and may have taken effect nevertheless. Ignore the error, or retry as a
//     client would.
//   - While a node is down, [Cluster.On], [Cluster.Serve], [Cluster.Do] and [Cluster.Service] use the next node
//     instead, as a load balancer would. Call On for each call: the crash cancels the contexts of its node.
//   - To test a retry, call from the entity's own node, which [Cluster.Where] returns. Then the caller crashes too, and
//     cannot learn the outcome.
//   - Reset fakes and other variables of the test at the start of scenario, since all runs share them.
//   - Do not kill or restart nodes in scenario.
//   - Go cannot stop a goroutine. A handler that is running at the crash continues, and so do its own calls to fakes.
//     Its commits and messages are lost.
//
// # Environment
//
// A scenario with more than 100 steps is crashed at a sample of 100, which BANYAN_SEED selects. BANYAN_CRASH_RUNS
// changes that limit. BANYAN_CRASH names one step, as a failure prints it, and runs only that crash.
func EveryCrash(t *testing.T, scenario func(*Cluster), check func(*Cluster) error, parts ...any) {
	t.Helper()
	test := &crashTest{t: t, scenario: scenario, check: check, parts: parse(t, parts)}
	test.runAll()
}

// runAll records the steps, and runs a subtest for each.
func (test *crashTest) runAll() {
	t := test.t
	t.Helper()
	test.failedBefore = t.Failed()
	test.processes = map[string]int{}
	if text := os.Getenv(crashVariable); text != "" {
		at, err := parseStep(text)
		if err != nil {
			t.Fatalf("servicetest: %v", err)
		}
		if !test.run(t, at).crashed() {
			t.Errorf("servicetest: the scenario did not reach the step %s=%q", crashVariable, text)
		}
		return
	}
	limit, err := strconv.Atoi(cmp.Or(os.Getenv(runsVariable), strconv.Itoa(defaultRuns)))
	if err != nil || limit < 1 {
		t.Fatalf("servicetest: invalid %s=%q: use a positive number", runsVariable, os.Getenv(runsVariable))
	}
	steps := test.run(t, step{}).steps
	if test.failed() {
		return
	}
	if len(steps) == 0 {
		t.Fatal("servicetest: the scenario has no step to crash at: it must call a placed process with a saved state")
	}
	if len(steps) > limit {
		t.Logf("servicetest: crashing at %d of %d steps; %s=%[2]d covers all", limit, len(steps), runsVariable)
	}
	for _, i := range sample(len(steps), limit) {
		t.Run(steps[i].String(), func(t *testing.T) {
			// If the scenario generates its keys, only the position of a step is the same in each run.
			if !test.run(t, steps[i]).crashed() && !test.failed() && !test.run(t, step{n: i + 1}).crashed() {
				t.Skip("servicetest: the scenario did not reach this step again")
			}
		})
		if test.failed() {
			return
		}
	}
}

// sample returns at most limit of the numbers below n, in order.
func sample(n, limit int) []int {
	list := rand.New(rand.NewPCG(seed(), 0)).Perm(n)[:min(n, limit)]
	slices.Sort(list)
	return list
}

// seed is the seed of the simulated network. Package banyantest has rejected an invalid one.
func seed() uint64 {
	n, _ := strconv.ParseUint(cmp.Or(os.Getenv("BANYAN_SEED"), "1"), 10, 64)
	return n
}

// step is the nth occurrence of an action in a run, counted from 1. The zero step never occurs.
type step struct {
	action string // such as "after commit wallet:ann"; "" matches every action
	n      int
}

func (s step) String() string { return strings.TrimPrefix(fmt.Sprintf("%s #%d", s.action, s.n), " ") }

// process returns the name that follows the two words of the action.
func (s step) process() string {
	words := strings.SplitN(s.action, " ", 3)
	return words[len(words)-1]
}

func parseStep(text string) (step, error) {
	i := strings.LastIndexByte(text, '#')
	n, err := strconv.Atoi(text[i+1:])
	if i < 0 || err != nil || n < 1 {
		return step{}, fmt.Errorf(`invalid %s=%q: use a step such as "after commit wallet:ann #1"`, crashVariable, text)
	}
	return step{strings.TrimSuffix(text[:i], " "), n}, nil
}

// crashTest is one call of EveryCrash or EveryDeploy.
type crashTest struct {
	t            *testing.T
	scenario     func(*Cluster)
	check        func(*Cluster) error
	parts        serviceParts
	next         *serviceParts // nil in EveryCrash
	failedBefore bool
	runFailed    bool
	processes    map[string]int // in how many runs each has had a step
}

// failed also notices errors that the scenario reports to the caller's t.
func (test *crashTest) failed() bool { return test.runFailed || test.t.Failed() && !test.failedBefore }

// run runs the scenario and the check on a new cluster, with a crash at the given step.
func (test *crashTest) run(t *testing.T, at step) *crashRun {
	t.Helper()
	return test.execute(t, &crashRun{at: at})
}

func (test *crashTest) execute(t *testing.T, r *crashRun) *crashRun {
	t.Helper()
	r.next = test.next
	r.counts = map[string]int{}
	r.crashLine = -1
	run(t, crashNodes, test.parts, r, func(c *Cluster) {
		defer func() {
			r.finish()
			test.runFailed = c.t.Failed()
			if test.failed() {
				c.t.Error(r.report(test.t.Name()))
			}
		}()
		r.begin()
		if r.held != nil {
			defer r.holdRollout(c)()
		}
		test.scenario(c)
		r.note("the scenario returned")
		if r.held != nil {
			r.held.await(c)
		}
		r.settle(c)
		r.finish()
		if r.next != nil {
			r.ensureDeploy(c)
		}
		err := test.check(c)
		if err != nil {
			c.Pass(recheckTime)
			err = test.check(c)
		}
		if r.held != nil {
			r.held.checkErr = err
		} else if err != nil {
			c.t.Errorf("servicetest: check failed: %v", err)
		}
		for _, finding := range r.renames.findings() {
			c.t.Errorf("servicetest: %s", finding)
		}
	})
	seen := map[string]bool{}
	for _, s := range r.steps {
		if !seen[s.process()] {
			test.processes[s.process()]++
		}
		seen[s.process()] = true
	}
	return r
}

// crashRun is the state of one run.
type crashRun struct {
	at   step
	next *serviceParts // nil in EveryCrash

	held    *heldRollout // nil unless the run tests one
	renames renames

	deploying atomic.Bool // a node that starts has next
	deployed  atomic.Bool // all nodes have started with next

	mu        sync.Mutex
	active    bool // steps count, and may crash a node
	began     time.Time
	counts    map[string]int // by action
	steps     []step
	history   []string
	crashLine int           // in history; -1 before the crash
	restarted chan struct{} // nil before the crash; closed when the nodes have restarted
}

func (r *crashRun) begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.active, r.began = true, time.Now()
}

// observe is the turn.StepFunc of a node.
func (r *crashRun) observe(c *Cluster, in *incarnation, action string, halt func()) {
	victims := r.count(c, in, action)
	if in.killed.Load() { // also for a step that is concurrent with the crash
		halt()
	}
	if victims == nil {
		return
	}
	c.killAll(victims)
	go func() {
		defer close(r.restarted)
		if r.next != nil {
			r.deploy(c, victims)
			return
		}
		c.Pass(downTime)
		if err := c.restart(in.number, in.build); err != nil {
			c.t.Errorf("servicetest: restart node %d: %v", in.number, err)
			return
		}
		r.note(fmt.Sprintf("node %d restarted", in.number))
	}()
}

// killAll kills nodes without waiting for anything.
func (c *Cluster) killAll(victims []*incarnation) {
	for _, in := range victims {
		in.killed.Store(true)
		in.cancelCalls()
		c.Sim.Kill(nodeName(in.number))
	}
}

// count records a step. If it is the one to crash at, count takes the nodes to kill off the network and returns them.
func (r *crashRun) count(c *Cluster, in *incarnation, action string) []*incarnation {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.active || in.killed.Load() {
		return nil
	}
	r.counts[action]++
	s := step{action, r.counts[action]}
	r.steps = append(r.steps, s)
	if s != r.at && (step{n: len(r.steps)}) != r.at {
		r.record(fmt.Sprintf("node %d: %v", in.number, s))
		return nil
	}
	r.crashLine, r.restarted = len(r.history), make(chan struct{})
	victims, mark := []*incarnation{in}, "KILLED"
	if r.next != nil {
		victims, mark = c.incarnations(), "DEPLOY"
	}
	r.record(fmt.Sprintf("node %d: %v  <- %s", in.number, s, mark))
	for _, victim := range victims {
		c.Sim.Host(nodeName(victim.number)).Kill() // first, so that other nodes see nothing of the halt
		victim.killed.Store(true)
	}
	return victims
}

// settle lets quietTime pass with all nodes up. The crash may happen during that time.
func (r *crashRun) settle(c *Cluster) {
	crashed := r.awaitRestart()
	c.Pass(quietTime)
	if !crashed && r.awaitRestart() {
		c.Pass(quietTime)
	}
}

// finish stops counting steps, and waits for a restart that is in progress.
func (r *crashRun) finish() {
	r.mu.Lock()
	r.active = false
	r.mu.Unlock()
	r.awaitRestart()
}

// awaitRestart returns false immediately if there has been no crash.
func (r *crashRun) awaitRestart() bool {
	r.mu.Lock()
	restarted := r.restarted
	r.mu.Unlock()
	if restarted != nil {
		<-restarted
	}
	return restarted != nil
}

func (r *crashRun) crashed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.restarted != nil
}

func (r *crashRun) note(event string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.record(event)
}

// record adds a line to the history. With mu held.
func (r *crashRun) record(event string) {
	r.history = append(r.history, fmt.Sprintf("%8.3fs  %s", time.Since(r.began).Seconds(), event))
}

// report describes a failed run of the named test.
func (r *crashRun) report(test string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var b strings.Builder
	replay, center := fmt.Sprintf("BANYAN_SEED=%d", seed()), r.crashLine
	event, without := "crash", "a crash"
	if r.next != nil {
		event, without = "deploy", "a deploy during the scenario"
	}
	if r.held != nil {
		center = len(r.history) - 1
		fmt.Fprintf(&b, "servicetest: the run failed with %v:\n", r.held)
	} else if center < 0 {
		center = len(r.history) - 1
		fmt.Fprintf(&b, "servicetest: the run failed without %s:\n", without)
	} else {
		replay += fmt.Sprintf(" %s=%s", crashVariable, shellQuote(r.at.String()))
		fmt.Fprintf(&b, "servicetest: the run failed with a %s at %q:\n", event, r.at)
	}
	from, to := max(center-historyLines, 0), min(center+historyLines+1, len(r.history))
	if from > 0 {
		fmt.Fprintf(&b, "(%d earlier events)\n", from)
	}
	b.WriteString(strings.Join(r.history[from:to], "\n") + "\n")
	if to < len(r.history) {
		fmt.Fprintf(&b, "(%d later events)\n", len(r.history)-to)
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	fmt.Fprintf(&b, "replay: %s go test -run %s", replay, shellQuote(pattern))
	return b.String()
}

func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
