// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/placehook"
)

// Signal is the name of an event that carries a value of type T to a run. Send it with [Signal.Send], and receive
// it with [Await] or [Select]. Declare it as a constant:
//
//	const approval workflow.Signal[Approval] = "approval"
type Signal[T any] string

// Send sends the signal with the given value to a run. The value is stored until the run receives it with [Await]
// or [Select], even if the run has not been started yet. It is dropped if the run finishes without receiving it,
// or does not start within seven days.
//
// In a handler of a saved process, the signal commits with the turn. It then waits in that process's outbox while the
// run has too many unread signals. In a db transaction, the signal commits with that: see [place.Post].
//
// Anywhere else, Send returns when the signal is durable. It returns [ErrFinished] if the run has finished, and
// place.ErrOutboxFull if it has too many unread signals. opts may include an idempotency key from place.Once.
func (s Signal[T]) Send(ctx context.Context, to Ref, value T, opts ...banyan.CallOption) error {
	data, err := encodeValue("the signal", value)
	if err != nil {
		return to.wrap("signal", err)
	}
	ctx = placehook.CompareAs[signal](ctx, sentSignal[T]{string(s), value})
	_, err = send(ctx, to, signal{string(s), data}, placeHooks.LabeledPost(string(s)), opts...)
	return to.wrap("signal", err)
}

// sentSignal is what a repeat of a signal must have in common with it.
type sentSignal[T any] struct {
	Name string
	Arg  T
}

// Await waits for a signal, and returns its oldest unread value. It returns [ErrTimeout] if none arrives within
// timeout. A timeout of 0 means no limit. Await is a step that is named after the signal, so use [Run.Scope] to
// await the same signal again.
//
// A signal that was committed before the timeout is received, however late it is delivered. If a restore from a
// backup may have lost the signal, and the run has a step to undo, the run does not time out. It is parked until
// the signal arrives or [Ref.Retry] is called.
func Await[T any](r *Run, signal Signal[T], timeout time.Duration) (T, error) {
	e := r.enter(string(signal), kindSignal)
	if e.State == stepNew {
		e.To = string(signal)
		e.Due = deadline(timeout)
	}
	return resultOf[T](r, r.wait(e))
}

func deadline(timeout time.Duration) int64 {
	if timeout == 0 {
		return 0
	}
	return after(timeout)
}

// Case is one of the signals that [Select] waits for. Create one with [Signal.Into].
type Case struct {
	signal  string
	receive func(*Run, entry)
}

// Into returns a [Case] for [Select] that stores the signal's value in *v. If v is nil, the value is discarded.
func (s Signal[T]) Into(v *T) Case {
	return Case{string(s), func(r *Run, e entry) {
		if v != nil {
			*v = decode[T](r, e.about("result"), e.Outcome.Value)
		}
	}}
}

const maxCases = 16

// Select waits for any of 1 to 16 signals. It receives the oldest unread value among them, and returns the index
// of its case. Other values remain for later steps. If no signal arrives within timeout, Select returns -1 and
// [ErrTimeout]. A timeout of 0 means no limit. A Select that is waiting keeps its cases if a deploy changes them.
func Select(r *Run, name string, timeout time.Duration, cases ...Case) (int, error) {
	e := r.enter(name, kindSelect)
	if e.State == stepNew {
		e.To = signalsOf(r, e, cases)
		e.Due = deadline(timeout)
	}
	e = r.wait(e)
	switch {
	case e.State == stepFailed && !r.skipsFailures():
		return -1, e.Outcome.Failure.err()
	case e.State == stepFailed, e.Name == "": // a search skips it
		return 0, nil
	case len(e.Outcome.Value) == 0: // a node of an earlier release has ended it like a sleep
		return -1, ErrTimeout
	}
	i := slices.IndexFunc(cases, func(c Case) bool { return c.signal == e.Chosen })
	if i < 0 {
		r.fault("step %q has received the signal %q, and now has no case for it: restore that", e.Name, e.Chosen)
	}
	cases[i].receive(r, e)
	return i, nil
}

func signalsOf(r *Run, e entry, cases []Case) string {
	if len(cases) == 0 || len(cases) > maxCases {
		r.fault("step %q has %d cases: use 1 to %d", e.Name, len(cases), maxCases)
	}
	var names []string
	for _, c := range cases {
		if c.signal == "" || len(c.signal) > maxName || strings.Contains(c.signal, signalSeparator) {
			r.fault("step %q has a case with the invalid signal %.50q: use 1 to %d bytes, and no zero byte", e.Name, c.signal, maxName)
		}
		names = append(names, c.signal)
	}
	return strings.Join(names, signalSeparator)
}
