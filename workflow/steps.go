// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// ID returns the id that the run was started with.
func (r *Run) ID() string { return refOf(r.x.ticket.Key).ID }

// Scope returns a Run that puts name and a slash before the names of its steps. Use one for each round of a loop.
func (r *Run) Scope(name string) *Run {
	scoped := *r
	scoped.prefix += name + "/"
	return &scoped
}

// Has reports whether the run has begun a step. Use it to keep a removed step for the runs that have to undo it.
func (r *Run) Has(name string) (ok bool) {
	r.x.locked(func() { _, ok = r.x.steps[r.prefix+name] })
	return ok
}

// Step runs f at least once, and stores its result. Pass [StepID] to other systems as an idempotency key. An error or a
// panic is retried as for a job: see [MaxAttempts], place.Permanent and place.RetryAfter. The last error is stored and
// returned; errors.Is recognizes those of banyan.RegisterError and service.Error.
func Step[I, O any](r *Run, name string, f func(context.Context, I) (O, error), input I, opts ...StepOption) (O, error) {
	return activity(r, r.enter(name, kindStep), "", f, input, opts)
}

// Call is a [Step] that calls a saved entity or singleton, and takes effect once. Only temporary errors are retried.
func Call[S, R any, Q banyan.Query[S, R]](r *Run, name string, to banyan.Dest[S], m Q, opts ...StepOption) (R, error) {
	return activity(r, r.enter(name, kindCall), addressOf(r, to), func(ctx context.Context, m Q) (R, error) {
		return banyan.Call(ctx, to, m, place.Once(StepID(ctx)))
	}, m, opts)
}

func addressOf[S any](r *Run, to banyan.Dest[S]) string {
	switch to.(type) {
	case *place.Entity[S], *place.Single[S]:
	default:
		r.park("a step cannot call a %T: use an entity or a singleton", to)
	}
	return fmt.Sprint(to)
}

// Sleep waits for d, counted from when the run first got here. Its only error is [ErrCanceled].
func Sleep(r *Run, name string, d time.Duration) error {
	_, err := await[struct{}](r, r.enter(name, kindSleep), func(e *entry) { e.Due = after(d) })
	return err
}

// Await takes the oldest value of a signal, or returns [ErrTimeout]. A timeout of 0 means no limit. The step has the
// name of the signal; use [Run.Scope] to await it again.
func Await[T any](r *Run, signal Signal[T], timeout time.Duration) (T, error) {
	return await[T](r, r.enter(string(signal), kindSignal), func(e *entry) {
		if e.To = string(signal); timeout != 0 {
			e.Due = after(timeout)
		}
	})
}

// Child runs another workflow, and returns its result. A child that fails undoes its own steps. To undo one that has
// completed, pass [Undo] or [UndoCall]; other options do not apply.
func Child[I, O any](r *Run, name string, w *Workflow[I, O], input I, opts ...StepOption) (O, error) {
	e, p := r.enter(name, kindChild), policyOf(opts)
	registerUndo[I, O](r, &e, p.undo)
	return await[O](r, e, func(e *entry) {
		if p != (policy{undo: p.undo}) {
			r.park("child %q has a timeout or a limit on retries: set them on its steps", e.Name)
		}
		e.To, e.Keep, e.Input = w.Of(r.x.id(*e)).String(), w.keep, encode(r, about("input", *e), input)
	})
}

// Parallel runs functions at the same time, each with its own Run, waits for all, and joins their errors. They share
// the names of steps. A branch whose wait is over continues once no other is running a step.
func Parallel(r *Run, branches ...func(*Run) error) error {
	r.stopIfHalted()
	errs := make([]error, len(branches))
	var all sync.WaitGroup
	var stopped atomic.Bool
	for i, f := range branches {
		all.Go(func() {
			if !r.x.branch(*r, func(r *Run) { errs[i] = f(r) }) {
				stopped.Store(true)
			}
			r.x.commit()
		})
	}
	if all.Wait(); stopped.Load() {
		r.stop()
	}
	return errors.Join(errs...)
}

// await returns the result of a step that the entity finishes. begin fills in a new entry.
func await[T any](r *Run, e entry, begin func(*entry)) (T, error) {
	if e.State == "" {
		e.State = stepWaiting
		begin(&e)
		r.x.put(e)
	}
	return resultOf[T](r, e)
}

// resultOf always decodes the stored outcome, so that the first execution sees what a replay will.
func resultOf[T any](r *Run, e entry) (v T, _ error) {
	switch {
	case e.State == stepBlocked:
		r.park("step %q has failed, and the run cannot continue without its outcome; fix the cause, and retry the run: %s",
			e.Name, e.Outcome.Failure.text())
	case !e.finished():
		r.wait()
	case e.State == stepFailed:
		return v, e.Outcome.Failure.err()
	case len(e.Outcome.Value) > 0:
		v = decode[T](r, about("result", e), e.Outcome.Value)
	}
	return v, nil
}

func about(part string, e entry) string { return fmt.Sprintf("the %s of step %q", part, e.Name) }

// StepOption changes a step.
type StepOption struct{ p policy }

// policy has zero for a default.
type policy struct {
	timeout, period time.Duration
	attempts        int
	undo            *undo
}

// Timeout limits one attempt: its context is canceled then, and the step must return. The default is a minute.
func Timeout(d time.Duration) StepOption { return StepOption{policy{timeout: max(d, 0)}} }

// MaxAttempts sets after how many failures a step gives up. The default is 20, which take about ten minutes.
func MaxAttempts(n int) StepOption { return StepOption{policy{attempts: max(n, 0)}} }

// RetryFor is like [MaxAttempts], but limits the time since the step began. With both, the first limit applies.
func RetryFor(d time.Duration) StepOption { return StepOption{policy{period: max(d, 0)}} }

func policyOf(opts []StepOption) (p policy) {
	for _, o := range opts {
		p = policy{cmp.Or(o.p.timeout, p.timeout), cmp.Or(o.p.period, p.period), cmp.Or(o.p.attempts, p.attempts), cmp.Or(o.p.undo, p.undo)}
	}
	return p
}

// pause returns the time until the next attempt, which is that of a job.
func (p policy) pause(e entry) (d time.Duration, retry bool) {
	d = min(100*time.Millisecond<<min(e.Failures-1, 20), max(p.period/100, time.Minute), time.Hour)
	if d = d*3/4 + rand.N(d/2); p.period == 0 {
		return d, e.Failures < cmp.Or(p.attempts, 20)
	}
	left := p.period - since(e.Since)
	return min(d, left), left > 0 && (p.attempts == 0 || e.Failures < p.attempts)
}

type undo struct {
	signature reflect.Type // that the step must have, or nil
	record    func(*Run) undoRecord
	run       func(*Run, entry)
}

// Undo reverses a step that has succeeded, if its run fails or is canceled. f gets the step's input and result, and is
// a step itself, with opts and its own [StepID]. If it gives up, the run is parked.
func Undo[I, O any](f func(ctx context.Context, input I, result O) error, opts ...StepOption) StepOption {
	run := func(r *Run, e entry) {
		result := decode[O](r, about("result", e), e.Outcome.Value)
		reverse := func(ctx context.Context, input I) (bool, error) { return true, f(ctx, input, result) }
		_, _ = Step(r, e.Name+undoSuffix, reverse, decode[I](r, about("input", e), e.Input), opts...) // a failure parks
	}
	return StepOption{policy{undo: &undo{reflect.TypeOf(f), func(*Run) undoRecord { return undoRecord{} }, run}}}
}

// UndoCall is [Undo] by a [Call].
func UndoCall[S, R any, Q banyan.Query[S, R]](to banyan.Dest[S], m Q, opts ...StepOption) StepOption {
	record := func(r *Run) undoRecord { return undoRecord{addressOf(r, to), encode(r, "the message of UndoCall", m)} }
	run := func(r *Run, e entry) {
		if e.Undo.To != addressOf(r, to) {
			r.park("step %q was not to be undone by a call to %v: restore its earlier Undo", e.Name, to)
		}
		_, _ = Call(r, e.Name+undoSuffix, to, decode[Q](r, about("undo message", e), e.Undo.Message), opts...) // likewise
	}
	return StepOption{policy{undo: &undo{nil, record, run}}}
}

func registerUndo[I, O any](r *Run, e *entry, u *undo) {
	if u == nil || e.Name == "" || r.undoing {
		return
	}
	if want := reflect.TypeFor[func(context.Context, I, O) error](); u.signature != nil && u.signature != want {
		r.park("the Undo of step %q is a %v: want a %v", e.Name, u.signature, want)
	}
	if e.State == "" {
		e.Undo = new(u.record(r))
	}
	r.x.locked(func() { r.x.undos[e.Name] = u.run })
}
