// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"math/rand/v2"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
)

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

// Undo reverses a step that has succeeded, if its run fails or is canceled. f gets the step's input and result, and is a
// step itself, with opts and its own [StepID]. If it gives up, the run is parked.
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
