// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// A step that fails is undone before its error is returned: see undoFailed. The others are undone when the run
// compensates.
//
// Functions cannot be stored. So a run that compensates first calls its function again, only to find the undos of its
// steps. It then runs those with the stored arguments, the latest step first. It parks rather than guess.

type undo struct {
	// input and result are the types that the step must have. nil accepts any.
	input, result reflect.Type
	isCall        bool
	opts          []StepOption
	// callee returns the address of UndoCall, or "".
	callee func(*Run) string
	// record returns what a step must store for the undo.
	record func(*Run, stepKind) *undoRecord
	// run reverses a step, or parks the run.
	run func(*Run, entry)
}

// Undo applies to [Step], [Call] and [Child]. It sets a function that reverses the step. f is called if the step was
// attempted at all, because no error proves that nothing has happened:
//
//   - If the step fails, f is called before the step returns its error.
//   - If the step has succeeded, f is called when the run fails or is canceled.
//
// f receives the step's input, its [StepID], and its result, which is nil unless the step has succeeded. f must
// succeed if there is nothing to reverse. It runs as a step of its own, with opts and its own StepID. If it gives up,
// the run is parked. So if f cannot work without the result, it returns place.Permanent.
func Undo[I, O any](f func(ctx context.Context, input I, stepID string, result *O) error, opts ...StepOption) StepOption {
	u := undoWith(opts, func(r *Run, e entry) func(context.Context, I) error {
		var result *O
		if e.State == stepDone {
			value, _ := resultOf[O](r, e)
			result = &value
		}
		return func(ctx context.Context, input I) error { return f(ctx, input, r.x.id(e), result) }
	})
	u.result = reflect.TypeFor[O]()
	return StepOption{policy{undo: u}}
}

// UndoByID is [Undo] with a function that ignores the result.
func UndoByID[I any](f func(ctx context.Context, input I, stepID string) error, opts ...StepOption) StepOption {
	u := undoWith(opts, func(r *Run, e entry) func(context.Context, I) error {
		return func(ctx context.Context, input I) error { return f(ctx, input, r.x.id(e)) }
	})
	return StepOption{policy{undo: u}}
}

// undoWith returns an undo that runs the function which bind returns for a step.
func undoWith[I any](opts []StepOption, bind func(*Run, entry) func(context.Context, I) error) *undo {
	u := &undo{input: reflect.TypeFor[I](), opts: opts}
	u.callee = func(*Run) string { return "" }
	u.record = func(_ *Run, kind stepKind) *undoRecord {
		return &undoRecord{ByID: kind != kindCall, Message: []byte(undoAtFailure)}
	}
	u.run = func(r *Run, e entry) {
		input := decode[I](r, e.about("input"), e.Input)
		f := bind(r, e)
		reverse := func(ctx context.Context, input I) (bool, error) { return true, f(ctx, input) }
		_, _ = Step(r, e.Name+undoSuffix, reverse, input, opts...) // a failure parks the run
	}
	return u
}

// UndoCall reverses a [Call] that has succeeded with a Call of m to an entity or a singleton, if the run then fails or
// is canceled. If that gives up, the run is parked.
//
// UndoCall also applies to [Step] and [Child]. m is right only if the step has taken effect, which their errors leave
// open. So a Step that gives up parks the run, and so does a Child in which a step without an undo has failed. Prefer
// [Undo] for these.
func UndoCall[S, R any, Q banyan.Query[S, R]](to banyan.Dest[S], m Q, opts ...StepOption) StepOption {
	u := &undo{isCall: true, opts: opts}
	u.callee = func(r *Run) string { return addressOf(r, to) }
	u.record = func(r *Run, _ stepKind) *undoRecord {
		return &undoRecord{To: addressOf(r, to), Message: encode(r, "the message of UndoCall", m)}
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
	if u == nil || e.Name == "" {
		return
	}
	if in := reflect.TypeFor[I](); u.input != nil && u.input != in {
		r.fault("the Undo of step %q takes the input %v: want %v", e.Name, u.input, in)
	}
	if out := reflect.TypeFor[O](); u.result != nil && u.result != out {
		r.fault("the Undo of step %q takes the result *%v: want *%v", e.Name, u.result, out)
	}
	if e.State == stepNew {
		e.Undo = u.record(r, e.Kind)
	}
	what := e.about("input")
	found := foundUndo{u, func(r *Run) []byte { return encode(r, what, input) }}

	r.x.mu.Lock()
	defer r.x.mu.Unlock()
	if _, known := r.x.undos[e.Name]; !known { // the first search is the more faithful
		r.x.undos[e.Name] = found
	}
}

// followBuild gives the Undo of this build to an unfinished step, which may have begun without one, or with one that
// needed its result.
func (e *entry) followBuild(r *Run, u *undo) {
	if u != nil && !u.isCall && !e.finished() && (e.Undo == nil || e.hasUndoFunc()) {
		e.Undo = u.record(r, e.Kind)
	}
}

// undoFailed undoes a step that has failed, before the function gets its error and can take another path.
func (r *Run) undoFailed(e entry) {
	if r.pass.mode == forward && e.owesUndo() {
		r.forUndos().reverse(e)
	}
}

// forUndos returns a Run in the same branch whose steps are undos. They have the full name of their step, and no
// cancellation or limit of the run keeps them from beginning.
func (r *Run) forUndos() *Run {
	undos := r.WithoutCancel()
	undos.prefix = ""
	undos.undoing = true
	return undos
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
			r.forUndos().reverse(e)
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
		return undone.State != stepDone && (!e.finished() || e.mayHaveEffect())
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
	e.followBuild(r, u.undo)
	hasUndo := found || e.Undo != nil
	name := e.Name + undoSuffix
	undone, begun := r.x.journal.get(name)
	unknown := !e.finished() && e.inDoubt()
	switch {
	case undone.State == stepDone:
		return
	case e.Kind == kindChild && e.State == stepWaiting:
		r.suspend()
	case unknown && e.needsOutcome():
		r.park("step %q may have taken effect, and this build cannot find out: keep it under Run.Has, or reverse any "+
			"effect by other means and settle the step as not done", e.Name)
	case e.hasUndoFunc() && e.attempted() && (found || begun || e.mayHaveEffect()): // its outcome does not matter
	case hasUndo && (unknown || e.hidesDoubt()):
		r.park("step %q may have taken effect, and began without its undo: reverse any effect by other means, "+
			"and settle the step as not done", e.Name)
	case e.State != stepDone || !hasUndo:
		return
	}

	if !found {
		r.park("%s", unreachedUndo(e.Name))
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
	e.Undo = u.record(r, e.Kind)
	if replaced {
		r.x.journal.put(undone.successor(*e.Undo))
	}
	u.run(r, e)
}

func unreachedUndo(step string) string {
	return fmt.Sprintf("step %q must be undone, but this build does not reach it with its Undo: keep it under Run.Has, "+
		"or undo it by other means and settle %q as done", step, step+undoSuffix)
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
