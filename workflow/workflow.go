// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/itemcodec"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
)

var hooks = friend.Of[place.Placer]()

var (
	// ErrCanceled is returned by steps and by [Workflow.Wait] when the run has been canceled.
	ErrCanceled = errors.New("the run was canceled")
	// ErrTimeout is returned by [Await] and [Select] when no signal arrives before the timeout.
	ErrTimeout = errors.New("no signal arrived in time")
	// ErrNotFound is returned when a run has not been started, or has expired or been deleted.
	ErrNotFound = errors.New("no such run")
	// ErrFinished is returned when a signal or a command is sent to a run that has already finished.
	ErrFinished = errors.New("the run has finished")
)

func init() {
	banyan.RegisterError("banyan_workflow.canceled", ErrCanceled)
	banyan.RegisterError("banyan_workflow.timeout", ErrTimeout)
	banyan.RegisterError("banyan_workflow.not_found", ErrNotFound)
	banyan.RegisterError("banyan_workflow.finished", ErrFinished)
	banyan.RegisterError("banyan_workflow.sibling_failed", siblingError{})
}

var placeHooks = friend.Of[place.Placer]()

const (
	maxSteps   = 1000
	maxName    = 200
	maxID      = 128
	maxValue   = 256 << 10
	maxJournal = 4 << 20 // no step begins after that
	maxSignals = 100     // that wait for their Await
	maxBatch   = 1 << 20 // of waiting signals, and of the steps in one commit

	defaultKeep        = 7 * 24 * time.Hour
	defaultConcurrency = 256
)

// Workflow is a durable function with input I and result O, whose runs survive crashes and deploys. Declare one
// with [Define], and pass it to service.Main or [place.Start].
type Workflow[I, O any] struct {
	declarations
	name string
	keep time.Duration
}

type declarations = place.Placed

// definition is a workflow without its types.
type definition struct {
	name     string
	input    reflect.Type
	function func(*Run) ([]byte, error)
	options  placehook.StepOptions
	job      *place.Job[ticket]
}

// definitions has the latest *definition of each name. It serves only to add jobs: a node runs them with the definition
// that it was started with.
var definitions sync.Map

func jobName(workflow string) string { return "workflow/" + workflow }

// Option configures a workflow. Pass it to [Define].
type Option struct {
	//lint:ignore U1000 friend.Of uses it
	grant
	keep time.Duration
	jobs []place.JobOption
}

// Keep applies to [Define]. It sets how long a finished run is stored. Its ID cannot be reused during that time.
// The default is seven days, and the minimum is one second.
func Keep(d time.Duration) Option { return Option{keep: max(d, time.Second)} }

// Jobs applies to [Define]. It applies job options from package place to every step of the workflow:
//
//   - [place.Concurrency], [place.Limit], [place.LimitBy], [place.Rate], [place.Shared], [place.Grace],
//     [place.Role] and [place.Zone] treat each step as a job. The default Concurrency is 256. The function of
//     LimitBy takes the workflow's input.
//   - [place.JobTimeout], [place.MaxAttempts] and [place.RetryFor] set the defaults of [Timeout], [MaxAttempts]
//     and [RetryFor].
//   - [place.Deadline] sets the default of [Deadline], except for undos.
//
// Rate also counts undos, and a wake-up that runs no step unless the run is canceled. With Shared, no step can have a
// shared limit of its own. If the function of LimitBy panics, the run is parked. To let the running steps finish and
// start no others, run "banyan job pause workflow/NAME".
//
// Define panics if opts includes [place.OnFailure] or [place.Interruptible]. To set options on a single step, use
// [AsJob].
func Jobs(opts ...place.JobOption) Option { return Option{jobs: opts} }

var validName = regexp.MustCompile(`^[\w.-]{1,64}$`)

// Define declares a workflow whose runs execute f. Pass the result to service.Main or [place.Start]. f may be
// replayed, so it must depend only on its input and the results of its steps: see the package documentation. If f
// returns an error, the run's steps are undone in reverse order. If f panics, the run is parked.
//
// The name is stored with each run. It consists of 1 to 64 ASCII letters, digits, dots, hyphens and underscores.
// Define panics if the name is invalid, f is nil, or I or O cannot be saved.
func Define[I, O any](name string, f func(r *Run, input I) (O, error), opts ...Option) *Workflow[I, O] {
	if !validName.MatchString(name) || f == nil {
		panic(fmt.Sprintf("workflow: Define %q needs a function, and a name that matches %v", name, validName))
	}
	mustBeSavable(name, "input", reflect.TypeFor[I]())
	mustBeSavable(name, "result", reflect.TypeFor[O]())
	w := &Workflow[I, O]{name: name, keep: defaultKeep}
	var jobOptions []place.JobOption
	for _, o := range opts {
		jobOptions = append(jobOptions, o.jobs...)
		if o.keep > 0 {
			w.keep = o.keep
		}
	}
	d := &definition{name: name, input: reflect.TypeFor[I]()}
	d.function = func(r *Run) ([]byte, error) {
		out, err := f(r, decode[I](r, "the input", r.x.input))
		if err != nil || r.searching() {
			return nil, err
		}
		return encode(r, "the result", out), nil
	}
	d.declareJob(jobOptions)
	definitions.Store(name, d)
	w.declarations = place.Bundle(runs, d.job)
	return w
}

func mustBeSavable(workflow, what string, t reflect.Type) {
	if _, err := codec.ValueType(t); err != nil {
		panic(fmt.Sprintf("workflow: Define %q: its %s, a %v, cannot be saved: %v", workflow, what, t, err))
	}
}

// declareJob sets the options and the job.
func (d *definition) declareJob(opts []place.JobOption) {
	forSteps, forJob := placeHooks.SplitStepOptions(opts)
	if forSteps.OnFailure {
		panic(fmt.Sprintf("workflow: Define %q: place.OnFailure does not apply: handle the error that the step returns", d.name))
	}
	if forSteps.Interruptible {
		panic(fmt.Sprintf("workflow: Define %q: place.Interruptible does not apply: pass it to the steps, with AsJob", d.name))
	}
	if forSteps.Key != nil && forSteps.KeyArg != d.input {
		panic(fmt.Sprintf("workflow: Define %q: the function of place.LimitBy takes a %v: use the input, a %v", d.name, forSteps.KeyArg, d.input))
	}
	all := []place.JobOption{
		hooks.Default(place.Concurrency(defaultConcurrency)),
		forJob,
		place.OnFailure(func(t ticket, err error) jobFailed { return jobFailed{t.Epoch, err.Error()} }),
	}
	if forSteps.Key != nil {
		all = append(all, hooks.Default(place.LimitBy(func(t ticket) string { return t.Tenant }, forSteps.PerKey)))
	}
	d.options = forSteps
	d.job = place.Jobs(jobName(d.name), d.execute, all...)
}

// tenantOf returns the key of place.LimitBy for an encoded input.
func (d *definition) tenantOf(input []byte) (string, error) {
	if d.options.Key == nil {
		return "", nil
	}
	return d.options.Key(input)
}

// Of returns a reference to the run with the given ID. It does not check that the run exists.
func (w *Workflow[I, O]) Of(id string) Ref { return Ref{w.name, id} }

// Start starts a run with the given ID and input, and does not wait for it to finish. An ID is 1 to 128 bytes of
// UTF-8. If a run with this ID already exists, Start returns nil if that was started with the same input, and otherwise
// [place.ErrKeyReused]. Times are not compared, nor are fields that only one of two builds has.
//
// In a handler of a saved process, the start commits with the turn, and in a db transaction with that: see
// [place.Post]. Such a start becomes a [place.DeadLetter] if it is refused after the commit. Otherwise Start
// returns when the run is durable. The run keeps the context values and the trace of its start.
func (w *Workflow[I, O]) Start(ctx context.Context, id string, input I) error {
	ctx = placeHooks.JoinTurn(ctx)
	run := w.Of(id)
	data, err := encodeValue("the input", input)
	if err != nil {
		return run.wrap("start", err)
	}
	carried, err := friend.Of[banyan.Node]().CarriedBy(ctx)
	if err != nil {
		return run.wrap("start", err)
	}
	m := start{Input: data, Keep: w.keep, Carried: carried, Repeatable: placeHooks.InStoredWork(ctx)}
	m.Fingerprint = placeHooks.Fingerprint(reflect.ValueOf(&input).Elem())
	m.Nonce, err = placeHooks.DeriveID(ctx, run.String())
	if err != nil {
		return run.wrap("start", err)
	}
	if hooks.InTurn(ctx) {
		m.Posted = now()
	}
	// A rerun may have other times, and another build other bytes.
	compared := startedRun[I]{input}
	ctx = placehook.CompareAs[startWithNonce](placehook.CompareAs[start](ctx, compared), compared)
	_, err = send(ctx, run, m, placeHooks.UrgentPost())
	return run.wrap("start", err)
}

// startedRun is what a repeat of a start must have in common with it.
type startedRun[I any] struct{ Value I }

// Wait blocks until the run with the given ID has finished or ctx is done. It returns the run's result or, once
// its steps have been undone, its error. Wait keeps waiting if the run is parked or has not been started.
//
// The error of a run is final: [place.Classify] reports it as permanent and not temporary, whatever has caused it. It
// keeps its doubt, and matches with errors.Is as an error from another node does: see [banyan.RemoteError].
func (w *Workflow[I, O]) Wait(ctx context.Context, id string) (out O, _ error) {
	run := w.Of(id)
	o, err := run.wait(ctx)
	if err != nil {
		return out, run.wrap("wait for", err)
	}
	if o.Failure != nil {
		return out, o.Failure.final()
	}
	out, err = itemcodec.Decode[O](o.Value)
	return out, run.wrap("wait for", err)
}
