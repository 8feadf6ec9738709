// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// Functions cannot be stored. So a run that compensates first calls its function again, only to find the undos of its
// steps. It then runs those with the stored arguments, the latest step first. It parks rather than guess.

type undo struct {
	signature reflect.Type // that the step must have, or nil
	byID      bool
	opts      []StepOption
	// callee returns the address of UndoCall, or "".
	callee func(*Run) string
	// record returns what a step must store for the undo.
	record func(*Run) undoRecord
	// run reverses a step, or parks the run.
	run func(*Run, entry)
}

// UndoByID applies to [Step]. It sets a function that reverses the step if the run fails or is canceled. f is
// called if the step was attempted at all, whatever the outcome. The step therefore never parks the run for an
// unknown outcome, and a cancellation does not wait for its retries.
//
// f receives the step's input and its [StepID], and must succeed if there is nothing to reverse. f runs as a step
// of its own, with opts and its own StepID. If it gives up, the run is parked.
//
// A run that completes undoes nothing. To undo a failed step and then continue the run, put the step in a [Child].
func UndoByID[I any](f func(ctx context.Context, input I, stepID string) error, opts ...StepOption) StepOption {
	u := &undo{signature: reflect.TypeOf(f), byID: true, opts: opts}
	u.callee = func(*Run) string { return "" }
	u.record = func(*Run) undoRecord { return undoRecord{ByID: true} }
	u.run = func(r *Run, e entry) {
		input := decode[I](r, e.about("input"), e.Input)
		reverse := func(ctx context.Context, input I) (bool, error) { return true, f(ctx, input, r.x.id(e)) }
		_, _ = Step(r, e.Name+undoSuffix, reverse, input, opts...) // a failure parks the run
	}
	return StepOption{policy{undo: u}}
}

// Undo applies to [Step], [Call] and [Child]. It sets a function that reverses the step if the step has succeeded
// and the run then fails or is canceled. f receives the step's input and result. It runs as a step of its own,
// with opts and its own [StepID]. If it gives up, the run is parked.
//
// A step is not undone if all its attempts returned ordinary errors, which leave no doubt about the outcome.
// Prefer [UndoByID] unless f needs the result.
func Undo[I, O any](f func(ctx context.Context, input I, result O) error, opts ...StepOption) StepOption {
	u := &undo{signature: reflect.TypeOf(f), opts: opts}
	u.callee = func(*Run) string { return "" }
	u.record = func(*Run) undoRecord { return undoRecord{} }
	u.run = func(r *Run, e entry) {
		input := decode[I](r, e.about("input"), e.Input)
		result, _ := resultOf[O](r, e) // the step is done
		reverse := func(ctx context.Context, input I) (bool, error) { return true, f(ctx, input, result) }
		_, _ = Step(r, e.Name+undoSuffix, reverse, input, opts...) // a failure parks the run
	}
	return StepOption{policy{undo: u}}
}

// UndoCall applies to [Step], [Call] and [Child]. It is like [Undo], but reverses the step with a [Call] of m to an
// entity or a singleton.
func UndoCall[S, R any, Q banyan.Query[S, R]](to banyan.Dest[S], m Q, opts ...StepOption) StepOption {
	u := &undo{opts: opts}
	u.callee = func(r *Run) string { return addressOf(r, to) }
	u.record = func(r *Run) undoRecord {
		return undoRecord{To: addressOf(r, to), Message: encode(r, "the message of UndoCall", m)}
	}
	u.run = func(r *Run, e entry) {
		stored := decode[Q](r, e.about("undo message"), e.Undo.Message)
		_, _ = Call(r, e.Name+undoSuffix, to, stored, opts...) // a failure parks the run
	}
	return StepOption{policy{undo: u}}
}

// foundUndo is an undo that the function has passed.
type foundUndo struct {
	*undo
	// input encodes what the function has passed to the step, for an entry that has not stored it.
	input func(*Run) []byte
}

// registerUndo remembers the undo of a step, and records it in a new entry.
func registerUndo[I, O any](r *Run, e *entry, u *undo, input I) {
	if u == nil || e.Name == "" || r.pass.mode == undoing {
		return
	}
	want := reflect.TypeFor[func(context.Context, I, O) error]()
	if u.byID {
		want = reflect.TypeFor[func(context.Context, I, string) error]()
	}
	if u.byID && e.Kind != kindStep {
		r.fault("step %q is a %s, and UndoByID applies only to Step: use Undo or UndoCall", e.Name, e.Kind)
	}
	if u.signature != nil && u.signature != want {
		r.fault("the Undo of step %q is a %v: want a %v", e.Name, u.signature, want)
	}
	if e.State == stepNew {
		e.Undo = new(u.record(r))
	}
	e.followBuild(u)
	what := e.about("input")
	found := foundUndo{u, func(r *Run) []byte { return encode(r, what, input) }}

	r.x.mu.Lock()
	defer r.x.mu.Unlock()
	if _, known := r.x.undos[e.Name]; !known { // the first search is the more faithful
		r.x.undos[e.Name] = found
	}
}

// followBuild lets a deploy replace Undo with UndoByID, or the reverse. Both store the same.
func (e *entry) followBuild(u *undo) {
	if e.Undo != nil && e.Undo.To == "" {
		e.Undo = &undoRecord{ByID: u.byID}
	}
}

func (x *execution) undoOf(name string) (u foundUndo, found bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	u, found = x.undos[name]
	return u, found
}

// compensate undoes the steps, until one of its passes halts.
func (x *execution) compensate() {
	for _, search := range []mode{searchReplay, searchPastNew, searchPastFailed} {
		if search != searchReplay && !x.lacksUndo() {
			break
		}
		x.call(search, func(r *Run) outcome {
			_, _ = x.def.function(r) // the outcome of the run is already stored
			return outcome{}
		})
		if h := x.halted(); h.stopsAll() || h.waiting {
			return
		}
	}
	x.call(undoing, func(r *Run) outcome {
		steps := slices.DeleteFunc(x.journal.entries(), entry.isUndo)
		coldsort.Sort(steps, latestFirst)
		for _, e := range steps {
			r.reverse(e)
		}
		return outcome{}
	})
}

// lacksUndo reports whether the searches have not reached a step that may have to be undone or finished.
func (x *execution) lacksUndo() bool {
	return slices.ContainsFunc(x.journal.entries(), func(e entry) bool {
		if _, found := x.undoOf(e.Name); found || e.isUndo() {
			return false
		}
		if e.Undo == nil {
			return e.unresolved()
		}
		undone, _ := x.journal.get(e.Name + undoSuffix)
		return undone.State != stepDone && (!e.finished() || e.mayNeedUndo())
	})
}

// latestFirst orders entries by their finish. One without an Order has not finished, or has only just.
func latestFirst(a, b entry) int {
	if (a.Order == 0) != (b.Order == 0) {
		return cmp.Compare(a.Order, b.Order)
	}
	return cmp.Or(cmp.Compare(b.Order, a.Order), cmp.Compare(b.Number, a.Number))
}

// reverse returns when a step needs no undo, or that is done.
func (r *Run) reverse(e entry) {
	u, found := r.x.undoOf(e.Name)
	if found {
		e.followBuild(u.undo)
	}
	hasUndo := found || e.Undo != nil
	name := e.Name + undoSuffix
	undone, begun := r.x.journal.get(name)
	switch {
	case undone.State == stepDone:
		return
	case e.Kind == kindChild && e.State == stepWaiting:
		r.suspend()
	case e.undoneByID() && e.mayNeedUndo(): // its outcome does not matter
	case !e.finished() && e.inDoubt() && e.Undo != nil && !found:
		r.park("step %q may have taken effect and must be undone, but this build does not reach it with its Undo: "+
			"keep it under Run.Has, or reverse any effect by other means and settle the step as not done", e.Name)
	case !e.finished() && e.inDoubt() && (hasUndo || e.needsOutcome()), e.hidesDoubt() && hasUndo:
		r.park("step %q may have taken effect, and this build cannot find out: reverse any effect by other means, "+
			"and settle the step as not done", e.Name)
	case e.State != stepDone || !hasUndo:
		return
	}

	if !found {
		r.park("step %q must be undone, but this build does not reach it with its Undo: keep it under Run.Has, "+
			"or undo it by other means and settle %q as done", e.Name, name)
	}
	if len(e.Input) == 0 {
		e.Input = u.input(r)
	}
	if e.Undo != nil && e.Undo.To == u.callee(r) {
		u.run(r, e)
		return
	}
	replaced := begun && undone.To != u.callee(r)
	if !e.Adopted || replaced && (undone.State != stepReady || undone.Uncertain) {
		r.park("step %q began %s, and now has another: restore that, or settle %q, as not done to run the new undo or as done to skip it",
			e.Name, e.Undo.describe(), name)
	}
	e.Undo = new(u.record(r))
	if replaced {
		r.x.journal.put(undone.successor(*e.Undo))
	}
	u.run(r, e)
}

// successor returns the entry for the undo that takes the place of e, which has had no effect.
func (e entry) successor(u undoRecord) entry {
	next := entry{Name: e.Name, Kind: kindStep, State: stepReady, Started: now(), Since: now(), Round: e.Round + 1}
	if u.To != "" {
		next.Kind = kindCall
		next.To = u.To
		next.Input = u.Message
	}
	return next
}

func (u *undoRecord) describe() string {
	switch {
	case u == nil:
		return "without an undo"
	case u.To == "":
		return "with an Undo"
	}
	return "with an UndoCall to " + u.To
}
