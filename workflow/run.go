// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/placehook"
)

// Run is the handle that a workflow function passes to [Step], [Sleep], [Await] and the other steps. It must be
// used by only one goroutine. To run steps concurrently, use [Parallel].
type Run struct {
	x    *execution
	pass *pass
	// stopped is shared by the Runs of one branch. Once it is set, deferred functions must not begin steps.
	stopped *atomic.Bool
	// inStep is shared likewise. It is set while the function of a step runs.
	inStep *atomic.Bool
	// replayed is shared likewise. It is one more than the Number of the last stored step that the branch has reached.
	replayed *atomic.Int64
	prefix   string
	shielded bool
	undoing  bool   // see forUndos
	group    *group // nil outside Parallel
}

// ID returns the ID that the run was started with.
func (r *Run) ID() string { return refOf(r.x.ticket.Key).ID }

// Scope returns a Run that prefixes the names of its steps with name and a slash. Step names must be unique within
// a run, so use a different scope for each iteration of a loop.
func (r *Run) Scope(name string) *Run {
	scoped := *r
	scoped.prefix += name + "/"
	return &scoped
}

// WithoutCancel returns a Run whose steps start, wait and are retried even if the run is canceled or another
// branch of [Parallel] has failed. Use it for steps that react to a cancellation, such as notifying the customer,
// and for steps after a point of no return.
func (r *Run) WithoutCancel() *Run {
	shielded := *r
	shielded.shielded = true
	return &shielded
}

// Has reports whether the run has already started a step with the given name in r's scope. Use it to change a workflow
// that has unfinished runs.
//
// A new or renamed step parks a run that has already begun a later step, unless the function has first asked Has about
// the new step or a later one. When you remove a step, keep it under a check of Has, so that older runs can still undo
// it.
func (r *Run) Has(name string) (ok bool) {
	r.pass.noteAsked(r.prefix+name, r.group != nil)
	_, ok = r.x.journal.get(r.prefix + name)
	return ok
}

// Continue restarts the workflow function with a new input, and discards the run's stored steps. Use it in a long
// loop that would exceed the limit of 1,000 steps. It returns [ErrCanceled] if the run has been canceled, and
// otherwise does not return.
//
// The run keeps its ID, its parent and its unread signals. [Workflow.Wait] returns the result of the last call of
// the function. Steps that have succeeded before Continue are never undone. The run is parked if input does not have
// the workflow's input type, or if Continue is called in a branch of [Parallel].
func Continue[I any](r *Run, input I) error {
	r.stopIfHalted()
	if r.seesCancellation() {
		return ErrCanceled
	}
	if r.searching() {
		r.stop()
	}
	if r.group != nil {
		r.fault("Continue is called in a branch of Parallel: call it after that has returned")
	}
	if got := reflect.TypeFor[I](); got != r.x.def.input {
		r.fault("Continue is called with a %v: want a %v", got, r.x.def.input)
	}
	next := encode(r, "the input of Continue", input)
	r.x.observe(placehook.StepEvent{})
	r.x.noteHalt(func(h *halt) { h.next = next })
	r.stop()
	return nil
}

// searching reports whether the function runs only to find out how to undo its steps.
func (r *Run) searching() bool { return r.pass.mode != forward && r.pass.mode != undoing }

func (r *Run) skipsFailures() bool { return r.pass.mode == searchPastFailed && r.x.lacksUndo() }

// stop ends the branch. Like suspend, park and fault, it does not return.
func (r *Run) stop() {
	r.stopped.Store(true)
	runtime.Goexit()
}

// suspend ends the branch until the entity has ended a wait.
func (r *Run) suspend() {
	r.x.noteHalt(func(h *halt) { h.waiting = true })
	r.stop()
}

// park ends all branches for something that only an operator can decide.
func (r *Run) park(format string, args ...any) {
	r.x.noteProblem(fmt.Sprintf(format, args...), false)
	r.stop()
}

// fault ends all branches for a mistake in the function, or a value that it cannot use.
func (r *Run) fault(format string, args ...any) {
	r.noteFault(fmt.Sprintf(format, args...))
	r.stop()
}

// noteFault ignores the faults of a search, which matter only if an undo is then missing.
func (r *Run) noteFault(text string) {
	if !r.searching() {
		r.x.noteProblem(text, true)
	}
}

func (r *Run) stopIfHalted() {
	if r.stopped.Load() || r.pass.isOver() || !r.x.mayContinue() {
		r.stop()
	}
}

// shieldedSteps is how many steps under WithoutCancel may exceed the limits, so that a full run can still react to its
// cancellation.
const shieldedSteps = 10

// enter returns the entry of a step. That of a step which must not begin has the outcome to return, and no Name.
func (r *Run) enter(name string, kind stepKind) entry {
	r.stopIfHalted()
	r.x.entered.Add(1)
	name = r.prefix + name
	r.x.observe(placehook.StepEvent{Step: name})
	var before int
	var twice bool
	if !r.undoing { // undos do not count toward the limit on steps
		before, twice = r.pass.see(name)
	}
	e, begun := r.x.journal.get(name)
	if begun && !twice {
		if e.Kind != kind {
			r.fault("step %q was a %s and is now a %s: give the new one another name", name, e.Kind, kind)
		}
		if !r.undoing {
			r.noteReplayed(e)
		}
		return e
	}

	switch {
	case r.seesCancellation() && !r.shielded:
		if r.pass.refuse() > maxSteps {
			r.fault("the function ignores ErrCanceled in a loop: return it")
		}
		return entry{State: stepFailed, Outcome: failed(ErrCanceled)}
	case twice:
		r.fault("two steps have the name %q: rename one, or use Run.Scope in a loop", name)
	case r.pass.mode == searchReplay, r.searching() && !r.x.lacksUndo():
		r.stop()
	case r.searching() && before > 2*maxSteps: // a loop does not end on zero values
		r.stop()
	case r.searching():
		// A search must have no effect, so a step that has never run returns a zero value instead of beginning.
		return entry{State: stepDone}
	case !r.undoing:
		r.checkNew(name, before)
		r.checkNotLate(name)
	}
	return entry{Name: name, Kind: kind, Started: now(), Since: now(), Shielded: r.shielded}
}

func (r *Run) seesCancellation() bool {
	return (r.pass.mode == forward || r.pass.mode == searchReplay) && r.x.journal.isCanceled()
}

// checkNew checks a step that is about to begin, after the function has reached the given number of others.
func (r *Run) checkNew(name string, before int) {
	if name == "" || len(name) > maxName || strings.HasSuffix(name, undoSuffix) {
		r.fault("invalid step name %.50q: use 1 to %d bytes that do not end in %q", name, maxName, undoSuffix)
	}
	steps := maxSteps
	if r.shielded {
		steps += shieldedSteps
	}
	if before >= steps || r.journalIsFull() {
		r.faultOfLimit(name)
	}
}

func (r *Run) journalIsFull() bool {
	limit := maxJournal
	if r.shielded {
		limit += shieldedSteps * maxValue
	}
	return r.x.journal.bytes() > limit
}

func (r *Run) faultOfLimit(name string) {
	r.fault("step %q exceeds the limit of %d steps or %d MiB: use Continue or a child", name, maxSteps, maxJournal>>20)
}

// interruptedBy returns the group whose failure ends the waits of r, or nil.
func (r *Run) interruptedBy() *group {
	if r.shielded {
		return nil
	}
	return r.group
}

// awaitEntry returns an entry once it is no longer waiting. If the job has nothing else to do, it suspends the branch.
func (r *Run) awaitEntry(e entry) entry {
	if e.State != stepWaiting {
		return e
	}
	if r.group == nil || !r.pass.branches.block(e.Name, r.interruptedBy()) {
		r.suspend()
	}
	r.stopIfHalted()
	e, _ = r.x.journal.get(e.Name)
	return e
}

// resultOf returns the result of a finished step. It always decodes the stored outcome, so that the first call of the
// function sees what a replay will.
func resultOf[T any](r *Run, e entry) (v T, _ error) {
	if e.State == stepFailed && !r.skipsFailures() {
		return v, e.Outcome.Failure.err()
	}
	if len(e.Outcome.Value) == 0 { // a sleep, a step that a search skips, or one that an operator has settled
		return v, nil
	}
	return decode[T](r, e.about("result"), e.Outcome.Value), nil
}
