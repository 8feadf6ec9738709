// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// receiptLife is how long a call of unknown outcome may be repeated: half of the default of place.KeepReceipts.
const receiptLife = 12 * time.Hour

type attemptKey struct{}

type attemptInfo struct {
	id     string
	number int
}

// StepID returns an id that is the same in all attempts at the step of ctx, and differs from that of any other.
func StepID(ctx context.Context) string {
	a, _ := ctx.Value(attemptKey{}).(attemptInfo)
	return a.id
}

// Attempt returns one more than the failures of the step of ctx, or 0 outside a step.
func Attempt(ctx context.Context) int {
	a, _ := ctx.Value(attemptKey{}).(attemptInfo)
	return a.number
}

// activity returns the result of a Step or a Call, after one attempt if that is due.
func activity[I, O any](r *Run, e entry, to string, f func(context.Context, I) (O, error), input I, opts []StepOption) (O, error) {
	p := policyOf(opts)
	registerUndo[I, O](r, &e, p.undo)
	switch e.State {
	case "":
		if e.To = to; e.Undo != nil || e.Kind == kindCall {
			e.Input = encode(r, about("input", e), input)
		}
	case stepReady, stepRunning:
		if e.Uncertain = e.Uncertain || e.State == stepRunning; e.To != to {
			r.park("step %q began with a call to %s, and now calls %s: restore that, or use a new name", e.Name, e.To, to)
		}
		if len(e.Input) > 0 {
			input = decode[I](r, about("input", e), e.Input)
		}
	default:
		return resultOf[O](r, e)
	}
	r.attempt(&e, p, func(ctx context.Context) ([]byte, error) {
		var out O
		step := banyan.Step{Handling: true, Kind: "step", To: refOf(r.x.ticket.Key).Workflow + "/" + e.Name, Message: input}
		err := banyan.Intercept(ctx, step, func(ctx context.Context) (err error) {
			out, err = f(ctx, input)
			return err
		})
		if err != nil {
			return nil, err
		}
		data, err := encodeValue(out)
		if err != nil {
			err = fmt.Errorf("%w: %w", errResultLost, err)
		}
		return data, err
	})
	r.x.put(e)
	return resultOf[O](r, e)
}

var errResultLost = errors.New("it has run, but its result cannot be stored")

// attempt runs f, unless the run is canceled, and sets the entry's next state.
func (r *Run) attempt(e *entry, p policy, f func(context.Context) ([]byte, error)) {
	x := r.x
	if e.Kind == kindCall && e.Uncertain && since(e.Since) > receiptLife {
		e.State, e.Outcome = stepBlocked, failed(errors.New("the call is too old to be repeated safely: check whether it has taken effect"))
		return
	}
	e.State = stepRunning
	x.locked(func() { e.Decisive = e.Kind == kindCall || len(x.undos) > 0 })
	x.put(*e)
	// The start of a step that can simply be repeated is only stored for operators, and is not worth a commit of its
	// own.
	x.locked(func() {
		if len(x.pending) > 1 || e.Decisive {
			x.commitLocked(commit{})
		}
	})
	r.stopIfHalted()
	if (x.canceled() || x.Compensating) && !r.undoing && !e.mustFinish() {
		e.finish(failed(ErrCanceled))
		return
	}
	defer time.AfterFunc(time.Second, x.commit).Stop()
	ctx := context.WithValue(x.ctx, attemptKey{}, attemptInfo{x.id(*e), e.Failures + 1})
	ctx = place.WithJobID(ctx, x.id(*e), e.Failures+1)
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.timeout, time.Minute))
	defer cancel()
	value, err := func() (_ []byte, err error) {
		defer func() {
			if cause := recover(); cause != nil {
				err = x.panicked(cause)
			}
		}()
		return f(ctx)
	}()
	if err == nil {
		e.finish(outcome{Value: value})
		return
	}
	if x.ctx.Err() != nil { // the node is stopping, which is no failure of the step
		r.stopIfHalted()
	}
	e.Uncertain = e.Uncertain || ctx.Err() != nil
	e.fail(err, p, r.undoing)
}

// fail sets the state after a failed attempt.
func (e *entry) fail(err error, p policy, isUndo bool) {
	class := place.Classify(err)
	if e.Outcome, e.Uncertain = failed(err), e.Uncertain || class.Maybe; class.RetryAfter > 0 {
		e.State, e.Due = stepWaiting, after(class.RetryAfter)
		return
	}
	e.Failures++
	isCall := e.Kind == kindCall
	refused := class.Permanent || isCall && !class.Temporary && !class.Maybe
	switch pause, retry := p.pause(*e); {
	case errors.Is(err, errResultLost), isCall && (errors.Is(err, banyan.ErrReplyLost) || errors.Is(err, place.ErrKeyReused)):
		e.State, e.Uncertain = stepBlocked, true
	case !refused && retry:
		e.State, e.Due = stepWaiting, after(pause)
	case isUndo && isCall && refused: // the callee would repeat its refusal under the same id
		e.State, e.Uncertain, e.Round = stepBlocked, false, e.Round+1
	case isUndo, !refused && e.Uncertain && (e.Undo != nil || isCall):
		e.State = stepBlocked
	default:
		e.finish(e.Outcome)
	}
}
