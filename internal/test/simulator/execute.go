// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// This file has what turns, jobs, steps and the consumer share: the record of an execution, and its scripted outcome.

const (
	// stall is the time from which a turn delays others enough to make their calls fail.
	stall = 500 * millisecond
	// mostDeaths is the number after which docs/failures.md gives work up. A move or another fault may hide a few.
	mostDeaths, hiddenDeaths = 5, 2
	// retryDelay is that of the outcome Progress.
	retryDelay = 3 * second
	// shortHang is how long a job ignores its context if its type has a limit, which it counts against meanwhile.
	shortHang = 15 * second
)

// begin records the start of an execution, and chooses its outcome.
func (n *node) begin(r role, m Message) (*execution, error) {
	if err := n.enter(); err != nil {
		return nil, err
	}
	w := n.w
	w.mu.Lock()
	defer w.mu.Unlock()
	op := w.plan.op(m.Token)
	if op == nil {
		w.fail(stateDiffers, nil, "a %s got a message that was never sent: %.200v", r, m)
		return nil, place.Permanent(errors.New("unknown message"))
	}
	e := &execution{
		id:        len(w.executions) + 1,
		role:      r,
		token:     m.Token,
		op:        op,
		node:      n,
		from:      m.From.execution(),
		outcome:   Success,
		period:    period{from: now(), to: never},
		confirmed: never,
	}
	if m.Failed {
		e.report = w.failureReports[m.State]
	} else {
		e.outcome = w.nextOutcome(e)
	}
	w.checkNotPaused(e)
	w.executions = append(w.executions, e)
	w.byToken[e.token] = append(w.byToken[e.token], e)
	if op.Do != Remind { // one that is due fires before the turn that has set it has committed
		w.confirm(m.From.execution(), byMessage)
	}
	w.tracef("%s %d of %s begins on node %d, to end in %s", r, e.id, e.token, n.number, e.outcome)
	return e, nil
}

// nextOutcome is called with mu held.
func (w *world) nextOutcome(e *execution) Outcome {
	script, earlier := e.op.Outcomes, w.byToken[e.token]
	outcome := Success
	switch {
	case w.fixed || len(script) == 0:
	case len(earlier) < len(script):
		outcome = script[len(earlier)]
	case e.op.has(Always):
		outcome = script[len(script)-1]
	}
	if outcome != Death {
		return outcome
	}
	killed := map[*node]bool{}
	for _, other := range earlier {
		if other.outcome == Death && other.node.state == nodeGone && !other.canceledBeforeDeath {
			killed[other.node] = true
		}
		if other.spared { // only consecutive crashes count
			clear(killed)
		}
	}
	deaths := len(killed)
	allowed := mostDeaths
	operated := deaths > 0 && slices.ContainsFunc(w.operations, func(p *period) bool { return p.to >= earlier[0].period.from })
	if operated || slices.ContainsFunc(w.faults, func(p *period) bool { return p.what != deathOf(e.token) }) {
		allowed += hiddenDeaths
	}
	// The operator's retries and restores start the count again, and each copy of the work has its own.
	if deaths < allowed*(w.mostCopies(e.token)+w.spareCopies(e.token)+len(w.lettersOf(e.token))+len(w.restores)+w.retries) {
		return Death
	}
	w.fail(killsForEver, w.factsOf(e.token), "%s has killed %d nodes, and runs again", e.token, deaths)
	return Success
}

// The kinds of evidence that a turn has committed.
const (
	byReply   = "its reply"
	byRead    = "a read"
	byMessage = "a message or entry of it"
)

// confirm records evidence that an execution has committed. mu must be held.
func (w *world) confirm(id int, evidence string) {
	if e := w.execution(id); e != nil && e.confirmed == never {
		e.confirmed = now()
		e.evidence = evidence
	}
}

// finish records the end of an execution.
func (w *world) finish(e *execution, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e.period.to = now()
	e.err = err
	e.orphaned = e.node.state == nodeGone
	refusedCall := e.op.Do == Call && errors.Is(err, errRefused)
	// An error that no program has asked for, and that nothing explains, must not excuse its own consequences.
	explained := err != nil && (ownFailure(err.Error()) || errors.Is(err, errPostponed) || errors.Is(err, place.ErrOutboxFull) ||
		e.role == entryRole && e.contextEnded || e.contextEnded && w.mayExpire(e.op, now()) ||
		!w.calm(e.period.from, now()) || w.scenario.sets(w.plan.workOf(e.op), "JobTimeout") && e.role == stepRole)
	if explained && !refusedCall && !e.canceled {
		w.noises = append(w.noises, &e.period)
	}
	w.tracef("%s %d of %s ends: %v", e.role, e.id, e.token, err)
}

// conclude plays the outcome of an execution, and returns its error. It does not return from a panic.
func (n *node) conclude(ctx context.Context, e *execution) error {
	w := n.w
	switch e.outcome {
	case Refusal:
		return errRefused
	case Temporary, Progress, NotNow, Permanent, Unmarked:
		return w.chainOf(ctx, e)
	case Offline:
		return w.offline(e)
	case Panic:
		w.finish(e, errFailed)
		panic(scripted + " panic")
	case Timeout:
		defer w.during(&w.noises, string(Timeout))()
		<-ctx.Done()
		if e.op.Do == Post { // as in real time, the sender has stopped waiting before the answer
			sleep(millisecond)
		}
		return fmt.Errorf("%s: %w", scripted, ctx.Err())
	case Hang:
		defer w.during(&w.noises, string(Hang))()
		length := never
		if w.scenario.sets(w.plan.workOf(e.op), "Limit", "LimitBy", "Concurrency", sharedOption) || n.crowdedByHangs(e) {
			length = shortHang
		}
		hang, cancel := context.WithCancel(n.ctx)
		defer cancel()
		defer context.AfterFunc(w.hangs, cancel)()
		_ = sleepFor(hang, length) // either way the attempt has failed
		return errFailed
	case Death:
		endFault := w.during(&w.faults, deathOf(e.token))
		w.spawn(func() {
			defer endFault()
			w.crashAndRestart(n, 0)
		})
		return n.awaitDeath(ctx, e)
	}
	return nil
}

// crowdedByHangs reports whether half of the default Concurrency of e's type is taken by hung executions on the node.
// If all of it were taken forever, the node could run no more jobs of the type, as docs/jobs.md says.
func (n *node) crowdedByHangs(e *execution) bool {
	w := n.w
	w.mu.Lock()
	defer w.mu.Unlock()
	hung := 0
	for _, other := range w.executions {
		if other.node == n && other.outcome == Hang && other.period.to == never && w.plan.workOf(other.op) == w.plan.workOf(e.op) {
			hung++
		}
	}
	return hung > defaultConcurrency/2
}

// awaitDeath returns when the node is gone. A node that is stopping cannot be killed, so the execution only fails.
// One that is starting is killed only when it has started, and may lose the shard before.
func (n *node) awaitDeath(ctx context.Context, e *execution) error {
	if self, ok := ctx.(*banyan.Self); ok {
		ctx = self.Context() // outside its turn, self reports a deadline as a cancellation
	}
	defer context.AfterFunc(ctx, func() {
		canceled := errors.Is(ctx.Err(), context.Canceled)
		n.w.mu.Lock()
		defer n.w.mu.Unlock()
		if canceled && n.state != nodeGone {
			e.canceledBeforeDeath = true
			n.w.tracef("%s %d of %s is canceled before its node dies", e.role, e.id, e.token)
		}
	})()
	for sleepFor(n.ctx, 20*millisecond) == nil {
		n.w.mu.Lock()
		stopping := n.state == nodeStopping
		if stopping {
			e.outcome = Temporary
			e.spared = ctx.Err() == nil
		}
		n.w.mu.Unlock()
		if stopping {
			return place.Temporary(errFailed)
		}
	}
	return errGone
}

func deathOf(t token) string { return "death of " + string(t) }

// factsOf returns the circumstances of a token, from its program and from what has happened to it. mu must be held.
func (w *world) factsOf(t token) (facts []string) {
	op := w.plan.op(t)
	if op == nil {
		return nil
	}
	facts = append(facts, string(op.Do))
	lineage := w.plan.lineage(op)
	for _, above := range lineage {
		if above != op {
			facts = append(facts, "below "+string(above.Do))
		}
		if w.plan.detached(above) && w.successes(above) > above.times() {
			facts = append(facts, "repeated "+string(above.Do)+" from a goroutine")
		}
	}
	for _, l := range w.deadLetters {
		if dead := w.plan.op(l.token); l.retried && slices.Contains(lineage, dead) {
			facts = append(facts, "retried dead "+string(dead.Do))
		}
	}
	for _, e := range w.byToken[t] {
		if e.outcome != Success {
			facts = append(facts, string(e.outcome))
		}
	}
	return append(facts, w.restoreFacts()...)
}

// successes counts the effects of an op that may have taken effect.
func (w *world) successes(op *Op) (n int) {
	for _, e := range w.effects {
		if e.op == op && !undelivered(e.err) {
			n++
		}
	}
	return n
}

func (w *world) restoreFacts() []string {
	switch {
	case len(w.restores) == 0:
		return nil
	case w.restoredCluster():
		return []string{"restore", "cluster restored"}
	}
	return []string{"restore", "keys restored"}
}
