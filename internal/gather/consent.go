// SPDX-License-Identifier: Apache-2.0

package gather

import (
	"cmp"
	"time"
)

// Sample is what a node has measured since its last sample.
type Sample struct {
	Period time.Duration
	// Nodes is the size of the cluster, or 0 unless any of its nodes could stand in for all others.
	Nodes    int
	Gathered bool

	Commits   int
	Rounds    int           // of commits in the groups that the node leads
	RoundTime time.Duration // of all of them
	// Runs counts the constructors, turns, attempts of jobs and batches of consumers that have ended.
	Runs    int
	RunTime time.Duration // of all of them
	// Lasting says that the program has done work that a move would end, or that needs all nodes: a long run, a
	// deferred reply, a goroutine, a timer, a subscription, or as many jobs as the node may run.
	Lasting bool

	CPU     float64 // the used part of the node's cores
	Pressed bool    // new work waits for a CPU
	Memory  float64 // the used part of the node's budget
	Awake   int     // entities
}

// Injected is a node-local value. In tests it edits each sample. Without it, a node in virtual time never agrees.
type Injected func(*Sample)

// LongRun is the time from which a run counts as lasting.
const LongRun = 500 * time.Millisecond

const (
	// minCommits, per second and node, is where writes begin to meet. Below it, gathering saves less than a tenth.
	minCommits = 50
	// maxMeanRun keeps programs spread whose own code is a large part of their work: a burst of it needs all nodes at
	// once. The same holds for code that waits, since it may wait for something that each node has.
	maxMeanRun = 200 * time.Microsecond
	// maxMeanRound keeps a cluster spread in which a node is distant or has a slow disk, and spreads one whose commits
	// have become the limit.
	maxMeanRound = 5 * time.Millisecond

	// The node that gathers uses up to 1.5 times the CPU that it did before, since its rounds get larger and not more.
	maxCPU       = 0.6
	maxCPUBefore = 0.3
	// maxMemory is well below the part at which entities are evicted.
	maxMemory = 0.375
	// maxAwake bounds the time to spread, and the entities that a failure of the one node restarts.
	maxAwake = 10_000
	// maxFillBefore is the part of these two limits that the whole cluster may need before it gathers.
	maxFillBefore = 0.8

	// calmTime is the window over which the load is judged. The node must have room in each of its samples.
	calmTime = 20 * time.Second
	// After a gathering has ended, a node refuses the next for minRest, and each time for twice as long.
	minRest, maxRest = 10 * time.Minute, 6 * time.Hour
)

// Consent is the decision of one node. The zero value is that of a node that has just started.
type Consent struct {
	given    bool
	gathered bool // the cluster was, in the last sample
	barred   bool // the program has done lasting work, and may again at any time
	window   window
	rest     time.Duration // how much longer it refuses
	lastRest time.Duration // the rest after the last gathering
}

// window sums up samples, since a single one varies with each burst of requests and each pause of the program.
type window struct {
	length, roundTime, runTime time.Duration
	commits, rounds, runs      int
}

func (w *window) add(s Sample) {
	w.length += s.Period
	w.roundTime += s.RoundTime
	w.runTime += s.RunTime
	w.commits += s.Commits
	w.rounds += s.Rounds
	w.runs += s.Runs
}

// limit returns why the cluster must not be gathered, or "".
func (w window) limit() string {
	// The allowance keeps a few slow runs or rounds of an almost idle node from counting as its mean.
	const allowance = 100 * time.Millisecond
	switch {
	case w.runTime > maxMeanRun*time.Duration(w.runs)+allowance:
		return "handlers or jobs are slow"
	case w.roundTime > maxMeanRound*time.Duration(w.rounds)+allowance:
		return "commits are slow"
	}
	return ""
}

// Given reports whether the node agrees.
func (c *Consent) Given() bool { return c.given }

// Look takes the next sample. If that makes the node end a gathering, it returns why.
func (c *Consent) Look(s Sample) (reason string) {
	c.rest = max(c.rest-s.Period, 0)
	c.barred = c.barred || s.Lasting
	if gathered := s.Gathered && c.given; gathered != c.gathered {
		c.gathered, c.window = gathered, window{}
		if !gathered { // another node has ended it
			c.withdraw()
		}
	}
	c.window.add(s)
	w, full := c.window, c.window.length >= calmTime
	if full {
		c.window = window{}
	}
	switch {
	case c.gathered: // it stays so without writes, since a spread would gain nothing
		reason = s.limit()
		if full {
			reason = cmp.Or(reason, w.limit())
		}
		if reason != "" {
			c.withdraw()
		}
	case c.barred || c.rest > 0 || !s.hasRoom():
		c.given, c.window = false, window{}
	case full:
		c.given = w.limit() == "" && float64(w.commits) >= minCommits*w.length.Seconds()
	}
	return reason
}

func (c *Consent) withdraw() {
	rest := min(max(2*c.lastRest, minRest), maxRest)
	*c = Consent{barred: c.barred, rest: rest, lastRest: rest}
}

// hasRoom reports whether one node could do all the work, if the others have as much as this one.
func (s Sample) hasRoom() bool {
	fill := max(s.Memory/maxMemory, float64(s.Awake)/maxAwake) * float64(s.Nodes)
	return s.limit() == "" && s.CPU <= maxCPUBefore && fill <= maxFillBefore
}

// limit returns why the cluster must not be gathered, or "".
func (s Sample) limit() string {
	switch {
	case s.Nodes == 0:
		return "a node joins, leaves or fails"
	case s.Lasting:
		return "entities or jobs do lasting work"
	case s.CPU > maxCPU || s.Pressed:
		return "this node needs more CPU"
	case s.Memory > maxMemory:
		return "this node needs more memory"
	case s.Awake > maxAwake:
		return "many entities are awake"
	}
	return ""
}
