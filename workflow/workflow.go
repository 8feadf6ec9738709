// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

var (
	// ErrCanceled is returned by the steps of a canceled run, and by [Workflow.Wait].
	ErrCanceled = errors.New("the run was canceled")
	// ErrTimeout is returned by [Await].
	ErrTimeout = errors.New("no signal arrived in time")
	// ErrNotFound means that a run has not been started, or has expired.
	ErrNotFound = errors.New("no such run")
	// ErrFinished means that a run has already finished.
	ErrFinished = errors.New("the run has finished")
)

func init() {
	banyan.RegisterError("banyan_workflow.canceled", ErrCanceled)
	banyan.RegisterError("banyan_workflow.timeout", ErrTimeout)
	banyan.RegisterError("banyan_workflow.not_found", ErrNotFound)
	banyan.RegisterError("banyan_workflow.finished", ErrFinished)
}

const (
	maxSteps   = 1000
	maxName    = 200
	maxValue   = 256 << 10
	maxJournal = 4 << 20 // no step begins after that
	maxSignals = 100     // that wait for their Await
	maxBatch   = 1 << 20 // of waiting signals, and of the steps in one commit

	defaultKeep = 7 * 24 * time.Hour
)

// Workflow is a function whose runs survive crashes and deploys. Pass it to service.Main or place.Start.
type Workflow[I, O any] struct {
	declarations
	name string
	keep time.Duration
}

type declarations = place.Placed

// Option changes a workflow.
type Option struct {
	keep time.Duration
	jobs []place.Option
}

// Keep sets how long a finished run is stored, and so how long its id cannot start another. The default is seven days.
func Keep(d time.Duration) Option { return Option{keep: max(d, time.Second)} }

// Jobs passes options such as place.Role and place.Limit to the job that runs the function and its steps. Its default
// place.Concurrency is 256.
func Jobs(opts ...place.Option) Option { return Option{jobs: opts} }

var validName = regexp.MustCompile(`^[\w.-]{1,64}$`)

// Define declares a workflow. The name is stored, and has up to 64 letters, digits, dots, hyphens and underscores;
// Define panics on any other. If f returns an error, the run's steps are undone in reverse order. If f panics, the run
// is parked.
func Define[I, O any](name string, f func(r *Run, input I) (O, error), opts ...Option) *Workflow[I, O] {
	if !validName.MatchString(name) || f == nil {
		panic(fmt.Sprintf("workflow: Define %q needs a function, and a name that matches %v", name, validName))
	}
	w := &Workflow[I, O]{name: name, keep: defaultKeep}
	options := []place.Option{place.OnFailure(func(t ticket, err error) jobFailed { return jobFailed{t.Epoch, err.Error()} }),
		place.Defaults(place.Concurrency(256), place.JobTimeout(365*24*time.Hour))} // steps have their own timeouts
	for _, o := range opts {
		if options = append(options, o.jobs...); o.keep > 0 {
			w.keep = o.keep
		}
	}
	job := place.Jobs(jobName(name), func(ctx context.Context, t ticket) error {
		return execute(ctx, t, func(r *Run) ([]byte, error) {
			out, err := f(r, decode[I](r, "the input", r.x.Input))
			if err != nil || r.x.Compensating {
				return nil, err
			}
			return encode(r, "the result", out), nil
		})
	}, options...)
	jobs.Store(name, job)
	w.declarations = place.Bundle(runs, job)
	return w
}

// Of returns a reference to the run with the given id.
func (w *Workflow[I, O]) Of(id string) Ref { return Ref{w.name, id} }

// Start begins a run, unless one with this id exists; the input is then ignored. With the self of a saved process as
// ctx, the start commits with the turn. Otherwise Start returns when it is durable. An id has 1 to 128 bytes of UTF-8.
func (w *Workflow[I, O]) Start(ctx context.Context, id string, input I) error {
	data, err := encodeValue(input)
	carried, tooLarge := banyan.Carried(ctx)
	if err = errors.Join(err, tooLarge); err == nil {
		err = send(ctx, w.Of(id), start{Input: data, Keep: w.keep, Carried: carried, Nonce: place.DeriveID(ctx, w.Of(id).String())})
	}
	return w.Of(id).wrap("start", err)
}

// Wait returns the result of a run, or its error once its steps are undone. It waits until ctx is done, also for a run
// that is parked or has not been started. errors.Is recognizes the errors of banyan.RegisterError and service.Error.
func (w *Workflow[I, O]) Wait(ctx context.Context, id string) (out O, _ error) {
	o, err := w.Of(id).wait(ctx)
	if err == nil && o.Failure != nil {
		return out, o.Failure.err()
	} else if err == nil {
		out, err = place.Decode[O](o.Value)
	}
	return out, w.Of(id).wrap("wait for", err)
}

// Signal is the name of a signal with values of type T:
//
//	const approval workflow.Signal[Approval] = "approval"
type Signal[T any] string

// Send passes a value to [Await] in a run. It is kept until then, also if the run has not been started. With the self
// of a saved process as ctx, it commits with the turn. Otherwise Send returns when it is durable, or [ErrFinished], and
// opts may have an idempotency key.
func (s Signal[T]) Send(ctx context.Context, to Ref, value T, opts ...banyan.CallOption) error {
	data, err := encodeValue(value)
	if err == nil {
		ctx = place.CompareAs[signal](ctx, sentSignal[T]{string(s), value})
		err = send(ctx, to, signal{string(s), data}, opts...)
	}
	return to.wrap("signal", err)
}

// sentSignal is what a repeat of a signal must have in common with it.
type sentSignal[T any] struct {
	Name string
	Arg  T
}

func encodeValue[T any](v T) ([]byte, error) {
	data, err := place.Encode(v)
	if len(data) > maxValue {
		return nil, fmt.Errorf("%w: a %T has %d bytes, and the limit is %d: store it elsewhere, and pass a reference",
			place.ErrStateTooLarge, v, len(data), maxValue)
	}
	return data, err
}
