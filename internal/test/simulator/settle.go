// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"errors"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

const (
	// unaided is how long the cluster must cope with the programs' own failures, before the operator fixes them.
	unaided = 30 * second
	// stuck is how long work may make no progress. The longest pause between two attempts is 75 seconds.
	stuck = 100 * second
	// quietTime is how long no turn must have run, for a snapshot of all states to be consistent.
	quietTime = 2 * second
	// longestSettle ends a scenario in which work keeps making progress without ever ending.
	longestSettle = 30 * minute
)

// settle waits for the end of all faults, applies the documented remedies until all work has ended, and returns the
// violations.
func (w *world) settle() []Violation {
	w.awaitTasks()
	for deaths := -1; w.scenario.struggles() && (deaths < w.countDeaths() || w.poisonWaits()); w.awaitTasks() {
		deaths = w.countDeaths()
		w.cluster.Pass(unaided.std())
	}
	w.locked(func() {
		w.fixed = true
		w.fixedAt = now()
	})
	w.awaitTasks()
	w.completeBuilds()

	deadline := now() + longestSettle
	lastProgress, counts := now(), map[int]bool{}
	var suspectsDue Duration
	w.locked(func() { suspectsDue = w.suspectsWaitUntil(now()) })
	onlyBacklogLeft := false
	for round, pause := 0, quietTime; ; round, pause = round+1, min(2*pause, 15*second) {
		remedied := w.operate(round, operator.applyRemedies) == nil // otherwise a dead letter may be left
		w.cluster.Pass(pause.std())
		final := w.takeSnapshot(round)
		found, quiet := w.judge(final)
		backlog := !remedied || w.hasBacklog() || w.awaitsRetriedLetter()
		if quiet && !slices.ContainsFunc(found, Violation.mayResolve) {
			if !backlog {
				return found
			}
			onlyBacklogLeft = true
		}
		count, due := w.progress(found)
		if !counts[count] || due > now() {
			lastProgress = max(now(), min(due, now()+5*minute)) // what is due may only begin another wait
		}
		counts[count] = true
		// A post that claims a taken value is retried forever, so judge between two of its attempts.
		canJudge := quiet || !onlyBacklogLeft
		if canJudge && now()-max(lastProgress, suspectsDue) > stuck || now() > deadline {
			return found
		}
		w.cluster.Pass(min(due-now(), 5*minute).std())
	}
}

// hasBacklog reports whether a post, a job or a consumer has work left. The oracles wait neither for a job that may
// have been called off, nor for the work of a turn that a restore may have undone.
func (w *world) hasBacklog() (backlog bool) {
	isBusy := func(j ops.JobStats) bool { return j.Waiting+j.Running+j.Retrying > 0 }
	isBehind := func(c ops.ConsumerStats) bool { return c.Held > 0 || c.Lag > 0 }
	for number := range w.members() {
		_ = w.operate(number, func(o operator) error { // the snapshot reports a node that does not answer
			outbox, outboxErr := o.place.Outbox(o.ctx)
			jobs, jobsErr := o.place.Jobs(o.ctx)
			consumers, consumersErr := o.place.Consumers(o.ctx)
			if outbox.Posts+outbox.Failing > 0 || slices.ContainsFunc(jobs, isBusy) || slices.ContainsFunc(consumers, isBehind) {
				backlog = true
			}
			return errors.Join(outboxErr, jobsErr, consumersErr)
		})
	}
	return backlog
}

// awaitsRetriedLetter reports whether a retried dead letter may not have reached its shard. No node counts it then.
func (w *world) awaitsRetriedLetter() bool {
	const pickUp = 10 * second // nodes poll every five
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.deadLetters {
		ran := slices.ContainsFunc(w.byToken[l.token], func(e *execution) bool { return e.period.from >= l.listed })
		if l.retried && !ran && now() < l.treated+pickUp {
			return true
		}
	}
	return false
}

// mayResolve reports whether a violation may only mean that work is still under way.
func (v Violation) mayResolve() bool {
	late := []Symptom{neverHappened, runStuck, consumerStuck, noAnswer, workRemains, castLost, wrongQuery, wrongLog}
	return slices.Contains(late, v.Symptom)
}

// struggles reports whether a program keeps failing until it is fixed.
func (s *Scenario) struggles() bool {
	for op := range s.ops() {
		if op.has(Always) {
			return true
		}
	}
	return false
}

func (w *world) countDeaths() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.deaths)
}

func (w *world) awaitTasks() {
	for began := now(); ; {
		w.mu.Lock()
		if w.tasks > 0 && now()-began > longestSettle {
			w.fail(noAnswer, w.faultFacts(), "%d steps or restarts have not returned since %v", w.tasks, began)
			w.tasks = 0
		}
		tasks := w.tasks
		w.mu.Unlock()
		if tasks <= 0 {
			return
		}
		w.cluster.Pass((200 * millisecond).std())
	}
}

// completeBuilds rolls out one build that has all declarations, unless the nodes run that already.
func (w *world) completeBuilds() {
	members := w.members()
	target := w.nodeOn(members[0]).build.Build
	target.Without = nil
	target.Retired = false
	if target.incomplete(w.plan) {
		target.Shape = Wider
	}
	final := w.build(target)
	for _, m := range members {
		w.mu.Lock()
		current := m.node.build == final && m.node.state == nodeReady
		w.mu.Unlock()
		if !current {
			end := w.during(&w.operations, deployCommand)
			w.restart(m, final)
			end()
		}
	}
}

func (o operator) applyRemedies() error {
	err := o.treatDeadLetters(false)
	o.remedyRuns()
	return err
}

// resumeAfterRestore undoes the pauses and stops that a backup has brought back.
func (o operator) resumeAfterRestore() error {
	errs := []error{o.remote.ResumeJobs(o.ctx, place.AllWork)}
	for a := range o.scenario.actions() {
		switch {
		case a.Do == pauseCommand && o.plan.declares(a.On):
			errs = append(errs, o.remote.ResumeJobs(o.ctx, jobType(a.On)))
		case a.Do == stopTreeCommand && o.plan.declares(a.On):
			errs = append(errs, o.remote.Restart(o.ctx, desk))
		}
	}
	return errors.Join(errs...)
}

// progress returns a number that changes whenever work advances, and the latest time at which delayed work is due.
func (w *world) progress(found []Violation) (count int, due Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	count = len(found) + len(w.received)
	for _, list := range w.byToken {
		if slices.ContainsFunc(list, (*execution).succeeded) {
			count += 1 << 16
		}
	}
	for _, o := range w.occurrences {
		count += o.failures << 8
	}
	for _, e := range w.effects {
		if len(w.byToken[e.token]) == 0 && e.op.Do != Await {
			due = max(due, e.period.from+e.op.Wait)
		}
	}
	for _, r := range w.runs {
		for _, step := range r.info.Steps {
			if slices.Contains([]string{"sleep", "signal", "select"}, step.Kind) && step.Finished.IsZero() && !step.Due.IsZero() {
				at := Duration(step.Due.Sub(firstStep))
				if at < now()-stuck/2 {
					at += w.signalJam(r)
				}
				due = max(due, at)
			}
		}
	}
	return count, due
}

// judge asks the oracles. quiet is false if a turn has run during the snapshot; only liveness can be judged then.
func (w *world) judge(final *snapshot) (found []Violation, quiet bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	since := final.began - quietTime
	quiet = !slices.ContainsFunc(w.executions, func(e *execution) bool {
		return e.role == turnRole && e.period.to >= since && e.node.state != nodeGone
	})
	found = analyze(w, final)
	if !quiet || len(final.failures) > 0 {
		found = slices.DeleteFunc(found, func(v Violation) bool { return !strings.HasPrefix(string(v.Symptom), "liveness") })
	}
	if !quiet {
		found = append(found, violation(workRemains, nil, "turns keep running at %v", now()))
	}
	return slices.Concat(w.violations, found), quiet
}
