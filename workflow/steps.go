// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// Step calls f with input, and stores and returns its result. When the workflow function is replayed, Step returns
// the stored result without calling f. The name must be unique within the run.
//
// f runs at least once, so pass [StepID] to external systems as an idempotency key. If f returns an error or
// panics, it is retried like a job: see [MaxAttempts], [Deadline], [place.Permanent] and [place.NotNow]. When the
// step gives up, its last error is stored and returned. With errors.Is, it matches as an error from another node
// does: see [banyan.RemoteError].
//
// An error does not prove that f has had no effect, so the step's [Undo] runs before Step returns one. Return a
// definite refusal, such as a declined card, as a result. [place.Reply] does nothing in a step.
func Step[I, O any](r *Run, name string, f func(context.Context, I) (O, error), input I, opts ...StepOption) (O, error) {
	e := r.enter(name, kindStep)
	return activity[I, O]{f: f, input: input, policy: r.policy(e, opts)}.run(r, e)
}

// Call is a [Step] that sends m to a saved entity or singleton, and returns the reply. It uses [StepID] as the
// idempotency key of the call, so the message takes effect once. Only temporary errors are retried. If the
// call gives up without an answer, the run is parked.
func Call[S, R any, Q banyan.Query[S, R]](r *Run, name string, to banyan.Dest[S], m Q, opts ...StepOption) (R, error) {
	e := r.enter(name, kindCall)
	call := func(ctx context.Context, m Q) (R, error) { return banyan.Call(ctx, to, m, place.Once(StepID(ctx))) }
	return activity[Q, R]{to: addressOf(r, to), f: call, input: m, policy: r.policy(e, opts)}.run(r, e)
}

func addressOf[S any](r *Run, to banyan.Dest[S]) string {
	switch to.(type) {
	case *place.Entity[S], *place.Single[S]:
	default:
		r.fault("a step cannot call a %T: use an entity or a singleton", to)
	}
	return fmt.Sprint(to)
}

// Sleep pauses the run for d, measured from when the run first reached this step. The timer survives crashes and
// deploys. Sleep returns nil, or an error that matches [ErrCanceled].
func Sleep(r *Run, name string, d time.Duration) error {
	e := r.enter(name, kindSleep)
	if e.State == stepNew {
		e.Due = after(d)
	}
	_, err := resultOf[struct{}](r, r.wait(e))
	return err
}

// Child starts a run of the workflow w, waits for it to finish, and returns its result. A child that fails undoes
// its own steps. Both workflows must be passed to service.Main.
//
// To undo a completed child when the parent fails, pass [Undo] or [UndoCall]. An Undo also runs, without a result,
// when the child has failed. Passing any other option parks the parent.
func Child[I, O any](r *Run, name string, w *Workflow[I, O], input I, opts ...StepOption) (O, error) {
	e := r.enter(name, kindChild)
	p := policyOf(opts)
	registerUndo[I, O](r, &e, p.undo, input)
	if e.State == stepNew {
		if p != (policy{undo: p.undo}) {
			r.fault("child %q has a timeout, a deadline or a limit on retries, or AsJob: set them on its steps", e.Name)
		}
		r.checkPolicy(e, p)
		e.To = w.Of(r.x.id(e)).String()
		e.Keep = w.keep
		e.Input = encode(r, e.about("input"), input)
	}
	e = r.wait(e)
	if e.State == stepBlocked {
		e = resolve[O](r, e)
	}
	r.undoFailed(e)
	return resultOf[O](r, e)
}

// wait begins a step that the entity finishes, unless it has begun, and returns it when the wait is over.
func (r *Run) wait(e entry) entry {
	if e.State != stepNew {
		return r.awaitEntry(e)
	}
	if r.pass.branches.interrupted(r.interruptedBy()) {
		e.To = "" // no child has been started
		e.interrupt(bySibling)
	} else {
		e.State = stepWaiting
	}
	r.x.journal.put(e)
	return r.awaitEntry(e)
}
