// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place"
)

// StepOption configures one step. Each option says first which steps it applies to.
type StepOption struct{ p policy }

// policy has zero for a default.
type policy struct {
	timeout, period time.Duration
	deadline        time.Duration
	attempts        int
	undo            *undo
	interruptible   bool
	limit           placehook.SharedLimit
	// rival is the name of a second shared limit, which the step cannot honor.
	rival string
}

// defaultTimeout is that of a job.
const defaultTimeout = time.Minute

// Timeout applies to [Step], [Call] and undos. It cancels the context of each attempt after d. The default is a
// minute.
//
// If the function has not returned a second after that, the attempt counts as failed. The function still counts
// toward the workflow's concurrency limits until it returns, so under place.Limit(1) it blocks its own retry.
func Timeout(d time.Duration) StepOption { return StepOption{policy{timeout: max(d, 0)}} }

// MaxAttempts applies to [Step], [Call] and undos. It sets the number of failed attempts after which the step
// gives up. The default is 20 attempts, which take about ten minutes. For an undo it is 5,000, which take more
// than three days.
func MaxAttempts(n int) StepOption { return StepOption{policy{attempts: max(n, 0)}} }

// RetryFor applies to [Step], [Call] and undos. It limits retries to the period d after the first failure, not
// counting time spent waiting. If [MaxAttempts] is also set, retries stop at whichever limit is reached first. Neither
// option limits a step that waits without failing: use [Deadline] for that.
func RetryFor(d time.Duration) StepOption { return StepOption{policy{period: max(d, 0)}} }

// Deadline applies to [Step], [Call] and undos. It limits the total time of the step, including all waits and
// retries, to d from when the workflow function first reaches it. After the deadline, no attempt starts, and the
// context of a running attempt is canceled. The step then returns an error that matches
// [context.DeadlineExceeded], or parks the run in the same cases as after [MaxAttempts]. [Ref.Retry] gives a new
// deadline to a step that has parked its run.
//
// The deadline is computed once and stored, so d may be time.Until(t) for a time t in the input. If d is not
// positive, the step gives up without an attempt.
func Deadline(d time.Duration) StepOption {
	const longest = 100 * 365 * 24 * time.Hour // so that no time overflows
	if d <= 0 {
		d = -time.Microsecond // 0 would mean no deadline
	}
	return StepOption{policy{deadline: min(d, longest)}}
}

// AsJob applies to [Step], [Call] and undos. It applies job options from package place to the step:
//
//   - [place.Shared] makes each attempt count toward a concurrency or rate limit that other steps and jobs share.
//   - [place.Interruptible] cancels the context of an attempt within a second after the run is canceled. If the
//     function then returns an error, the step returns [ErrCanceled], although it may have taken effect. The
//     option is allowed only on a [Step] that has no undo or has an [Undo]. [Run.WithoutCancel] disables it.
//   - [place.JobTimeout], [place.MaxAttempts], [place.RetryFor] and [place.Deadline] are equivalent to [Timeout],
//     [MaxAttempts], [RetryFor] and [Deadline].
//
// The wait for a shared limit counts toward Deadline, but not toward Timeout. A step can have only one shared limit,
// including that of its workflow. An interrupted step is not retried, and the run waits only a second for its
// function, so one that ignores its context can outlast its undo.
//
// AsJob panics on any other option. Assign its result to a package-level variable, so that a mistake panics at
// startup. If the options are not valid for a step, the run is parked before the step's first attempt.
func AsJob(opts ...place.JobOption) StepOption {
	o, err := placeHooks.OptionsOfStep(opts)
	if err != nil {
		panic(fmt.Sprintf("workflow: AsJob: %v", err))
	}
	return StepOption{policy{
		timeout:       o.Timeout,
		period:        o.RetryFor,
		deadline:      o.Deadline,
		attempts:      o.Attempts,
		interruptible: o.Interruptible,
		limit:         o.Shared,
	}}
}

// policyOf merges options. Of two of the same sort, the later applies.
func policyOf(opts []StepOption) (p policy) {
	for _, o := range opts {
		p.timeout = cmp.Or(o.p.timeout, p.timeout)
		p.period = cmp.Or(o.p.period, p.period)
		p.deadline = cmp.Or(o.p.deadline, p.deadline)
		p.attempts = cmp.Or(o.p.attempts, p.attempts)
		p.undo = cmp.Or(o.p.undo, p.undo)
		p.interruptible = p.interruptible || o.p.interruptible
		if o.p.limit.Name != "" && p.limit.Name != "" && o.p.limit != p.limit {
			p.rival = p.limit.Name
		}
		p.limit = cmp.Or(o.p.limit, p.limit)
	}
	return p
}

// policy is policyOf with the defaults of the workflow. A step that sets either limit on retries gets neither default.
func (r *Run) policy(e entry, opts []StepOption) policy {
	p := policyOf(opts)
	defaults := r.x.def.options
	p.timeout = cmp.Or(p.timeout, defaults.Timeout, defaultTimeout)
	if !e.isUndo() { // a late undo is still needed
		p.deadline = cmp.Or(p.deadline, defaults.Deadline)
	}
	if p.attempts == 0 && p.period == 0 {
		p.attempts = defaults.Attempts
		p.period = defaults.RetryFor
	}
	return p
}

// checkPolicy parks the run if a step, or its undo, cannot honor its options.
func (r *Run) checkPolicy(e entry, p policy) {
	switch {
	case !p.interruptible:
	case e.Kind == kindCall:
		r.fault("step %q is a Call, and cannot be place.Interruptible: the run must learn its outcome", e.Name)
	case p.undo != nil && p.undo.isCall:
		r.fault("step %q is place.Interruptible, and an UndoCall needs its outcome: use Undo", e.Name)
	}
	r.checkLimit(e.Name, p)
	if p.undo == nil {
		return
	}
	ofUndo := policyOf(p.undo.opts)
	if ofUndo.interruptible {
		r.fault("the undo of step %q cannot be place.Interruptible: it must run after a cancellation", e.Name)
	}
	r.checkLimit(e.Name+undoSuffix, ofUndo)
}

// checkLimit refuses a step that would hold one shared permit while it waits for another, which could deadlock.
func (r *Run) checkLimit(step string, p policy) {
	const format = "step %q has the shared limit %q, and %s: a step can count toward only one"
	switch ofWorkflow := r.x.def.options.Shared.Name; {
	case p.limit.Name == "":
	case p.rival != "":
		r.fault(format, step, p.limit.Name, fmt.Sprintf("also %q", p.rival))
	case ofWorkflow != "":
		r.fault(format, step, p.limit.Name, fmt.Sprintf("its workflow has %q", ofWorkflow))
	case r.inStep.Load():
		r.fault("step %q has the shared limit %q, and is begun by another step: begin it in the workflow's function", step, p.limit.Name)
	}
}

func (p policy) retries(e entry) retry.Policy {
	if e.isUndo() && p.attempts == 0 && p.period == 0 {
		return retry.Policy{Attempts: retry.UndoAttempts}
	}
	return retry.Policy{Attempts: p.attempts, Period: p.period}.OrDefault()
}

// setDeadline fixes the deadline of a step, because the function may compute another duration in each of its calls.
func (e *entry) setDeadline(p policy) {
	switch {
	case p.deadline == 0: // a deploy may remove it
		e.Deadline = 0
	case e.Deadline == 0:
		e.Deadline = cmp.Or(e.Retried, e.Started) + p.deadline.Microseconds()
	}
}

// wakeByDeadline ends the wait of a step at its deadline, if that comes first.
func (e *entry) wakeByDeadline() {
	if e.Deadline != 0 {
		e.Due = min(e.Due, e.Deadline)
	}
}

func (e entry) isOverdue() bool { return e.Deadline != 0 && now() >= e.Deadline }

// withDeadline returns a context that is done at the deadline of a step, if that has one.
func (e entry) withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if e.Deadline == 0 {
		return ctx, func() {}
	}
	return context.WithDeadline(ctx, timeOf(e.Deadline))
}
