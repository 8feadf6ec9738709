// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
	verdict "github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
)

// Ref identifies a run by its workflow name and ID. See [Workflow.Of]. Its methods work on any node, and on a
// client of service.Dial.
type Ref struct {
	Workflow string `json:"workflow"`
	ID       string `json:"id"`
}

// String returns the workflow name and the ID, separated by a slash.
func (r Ref) String() string { return r.Workflow + "/" + r.ID }

func refOf(key string) (r Ref) {
	r.Workflow, r.ID, _ = strings.Cut(key, "/")
	return r
}

func (r Ref) wrap(operation string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, place.ErrNotStarted) {
		err = notPassedError{r.Workflow, err}
	}
	return fmt.Errorf("workflow: %s %.200q: %w", operation, r, err)
}

// notPassedError replaces the text of a [place.ErrNotStarted], which names the kind of all runs.
type notPassedError struct {
	workflow string
	cause    error
}

func (e notPassedError) Error() string {
	return fmt.Sprintf("%v: pass the workflow %.200q to service.Main", place.ErrNotStarted, e.workflow)
}

func (e notPassedError) Unwrap() error { return e.cause }

func (r Ref) check() error {
	if r.ID == "" || len(r.ID) > maxID {
		err := fmt.Errorf("%w: the id of a run has 1 to %d bytes", place.ErrInvalidEntityKey, maxID)
		return verdict.Public(err, fmt.Sprintf("invalid id: use 1 to %d bytes of UTF-8", maxID))
	}
	return nil
}

// command is a message that can be called or posted.
type command interface {
	banyan.Query[*state, bool]
	banyan.Note[*state]
	sendInTx(ctx context.Context, to Ref, post place.PostOption, call []banyan.CallOption) error
	// logged returns the arguments of AddOnce.
	logged(to Ref) (sort, id string)
}

// send posts a command in a turn or a transaction, and otherwise calls it. The reply to a post counts as true.
func send[M command](ctx context.Context, to Ref, m M, post place.PostOption, call ...banyan.CallOption) (bool, error) {
	if err := to.check(); err != nil {
		return false, err
	}
	ctx = placeHooks.JoinTurn(ctx)
	if hooks.InTurn(ctx) {
		return true, place.Post(ctx, runs.Of(to.String()), m, withKeys(post, call)...)
	}
	if placeHooks.InTx(ctx) {
		return true, m.sendInTx(ctx, to, post, call)
	}
	return callRun(ctx, to, m, call)
}

// withKeys returns post, and those options of a call that apply to a post too.
func withKeys(post place.PostOption, call []banyan.CallOption) []place.PostOption {
	opts := []place.PostOption{post}
	for _, o := range call {
		if key, ok := o.(place.PostOption); ok {
			opts = append(opts, key)
		}
	}
	return opts
}

// callRun calls a run, unless the job or step of ctx has done so in an attempt on 116a1a9d.
func callRun[M command](ctx context.Context, to Ref, m M, opts []banyan.CallOption) (reply bool, err error) {
	call := func() (err error) {
		reply, err = banyan.Call(ctx, runs.Of(to.String()), m, opts...)
		return err
	}
	if hasKey(opts) {
		err = call()
		return reply, err
	}
	reply = true // if the call is skipped
	sort, id := m.logged(to)
	err = placeHooks.AddOnce(ctx, sort, id, call)
	return reply, err
}

func hasKey(opts []banyan.CallOption) bool { return friend.Of[banyan.Node]().KeyOf(opts).ID != "" }

func (start) logged(to Ref) (sort, id string) { return "start " + to.Workflow, to.ID }

func (m signal) logged(to Ref) (sort, id string) {
	return "signal " + to.String() + " " + m.Name, string(m.Value)
}

func (m control) logged(to Ref) (sort, id string) { return string(m.Action) + " " + to.String(), "" }

func (r Ref) control(ctx context.Context, do action) error {
	// A command must not wait behind signals for which the run has no capacity.
	found, err := send(ctx, r, control{Action: do, Remember: do == actionCancel}, placeHooks.UrgentPost())
	if err == nil && !found {
		err = ErrNotFound
	}
	return r.wrap(string(do), err)
}

// Cancel requests cancellation of the run and its children. The run's current waits and later steps return
// [ErrCanceled]. A run that is parked because of a problem in its function starts to compensate.
//
// The run may still complete. A running attempt is interrupted only if it has [place.Interruptible]. A step that
// has been attempted and has no [Undo] is still retried if its outcome determines what to undo.
//
// In a handler of a saved process, the cancellation commits with the turn. If the run has not been started,
// the cancellation is kept for seven days, and applies if the run starts within that time.
//
// In a db transaction, Cancel, Retry and Abandon commit with the transaction, and do not return
// [ErrNotFound].
//
// Anywhere else, Cancel returns [ErrFinished] if the run has already completed or failed, and ErrNotFound
// if it has not been started. Even after ErrNotFound, the cancellation applies to a start that a turn had already
// committed.
func (r Ref) Cancel(ctx context.Context) error { return r.control(ctx, actionCancel) }

// Retry makes an unfinished run call its workflow function again without delay. A step that is waiting for a retry
// runs immediately. A step that has parked the run gets new attempts or, if it is an overdue wait, times out. If
// ctx is the self of a saved process, the request commits with the turn.
func (r Ref) Retry(ctx context.Context) error { return r.control(ctx, actionRetry) }

// Abandon immediately finishes the run with the status [Canceled], and cancels its children. The run's remaining
// undos are skipped. Use it for a parked run that you have resolved by other means. If ctx is the self of a saved
// process, the request commits with the turn.
func (r Ref) Abandon(ctx context.Context) error { return r.control(ctx, actionAbandon) }

// Settle records whether a step has taken effect, and resumes the run. Use it after you have checked the outcome
// in the external system. step is the Name in the step's [StepInfo]. The step must have parked the run, or be
// waiting for a retry.
//
// If done is true, the step returns result, decoded with encoding/json, or the zero value if result is empty. A
// step with an [Undo] requires a result. A result of the wrong type parks the run again. If done is false, result
// must be empty, and the step returns an error.
//
// To settle the undo of a step, pass the name "NAME (undo)". The undo is skipped if done is true, and runs
// otherwise.
func (r Ref) Settle(ctx context.Context, step string, done bool, result json.RawMessage) error {
	err := errors.Join(r.check(), checkResult(done, result))
	if err == nil {
		_, err = banyan.Call(ctx, runs.Of(r.String()), settlement{step, done, result})
	}
	return r.wrap("settle", err)
}

func checkResult(done bool, result json.RawMessage) error {
	switch {
	case len(result) == 0:
		return nil
	case !done:
		return errors.New("a step that is not done has no result")
	case len(result) > maxValue:
		return codec.TooLarge(fmt.Sprintf("the result has %d bytes, and the limit is %d: store it elsewhere, and pass a "+
			"reference, as docs/entities.md shows", len(result), maxValue))
	case !json.Valid(result):
		return errors.New(`the result is not JSON: write a string as "text", with the quotes`)
	}
	return nil
}

// Delete removes a finished run before it expires, so that its ID can be used again. For a run that has not been
// started, it removes any stored signals and cancellation. For an unfinished run, it returns [place.ErrProtected]:
// cancel or abandon the run first.
//
// The run's descendants are deleted in the background, each once it has finished.
func (r Ref) Delete(ctx context.Context) error {
	err := r.check()
	if err == nil {
		_, err = banyan.Call(ctx, runs.Of(r.String()), deletion{})
	}
	return r.wrap("delete", err)
}

// Get returns the current status and steps of the run. It returns [ErrNotFound] if the run has not been started or
// has expired.
func (r Ref) Get(ctx context.Context) (Info, error) {
	s, err := r.peek(ctx)
	if err != nil {
		return Info{}, err
	}
	return s.info(r), nil
}

// peek reads the state of a run that has started.
func (r Ref) peek(ctx context.Context) (*state, error) {
	s, found, err := runs.Peek(ctx, r.String())
	if err != nil {
		return nil, r.wrap("get", err)
	}
	if !found || s.phase() == unstarted {
		return nil, r.wrap("get", ErrNotFound)
	}
	return s, nil
}

// Watch returns an iterator that yields the run's current [Info], and a new one after each change. If the run has
// not been started, Watch waits for it. A slow reader skips intermediate changes. The iteration stops after
// yielding the finished run or an error.
func (r Ref) Watch(ctx context.Context) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		for s, err := range runs.Watch(ctx, r.String()) {
			if err != nil {
				yield(Info{}, r.wrap("watch", err))
				return
			}
			if s == nil || s.phase() == unstarted {
				continue
			}
			if !yield(s.info(r), nil) || s.phase() == finished {
				return
			}
		}
	}
}

// wait asks the entity while that is awake anyway, which costs less than a watch.
func (r Ref) wait(ctx context.Context) (outcome, error) {
	o, err := banyan.Call(ctx, runs.Of(r.String()), awaitPause{})
	if err == nil && o.known() {
		return o, nil
	}
	for s, err := range runs.Watch(ctx, r.String()) {
		if err != nil {
			return outcome{}, err
		}
		if s != nil && s.phase() == finished {
			return s.Outcome, nil
		}
	}
	return outcome{}, context.Cause(ctx)
}
