// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"errors"

	"github.com/banyan-go/banyan/workflow"
)

// settledResult stands for the execution in the result of a step that the operator has settled as done.
const settledResult = -1

// noResult stands for the execution in the result that an undo has not received.
const noResult = -2

// stepResult is what a step or a call has returned to its workflow function.
type stepResult struct {
	execution int
	failed    bool
	// at is when it was first returned.
	at Duration
}

// noteResult checks that a step returns the result of one of its attempts, and the same one in each replay.
func (w *world) noteResult(t token, reply Reply, err error) {
	if err == nil && reply.Execution == 0 {
		w.locked(func() { w.checkInvented(t) })
	}
	if err == nil && reply.Execution == 0 || errors.Is(err, workflow.ErrCanceled) { // the step may not have run
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	got := stepResult{reply.Execution, err != nil, now()}
	if e := w.execution(got.execution); e != nil && (e.token != t || e.err != nil || got.failed) {
		w.fail(wrongReply, w.factsOf(t), "%s has returned the result of %v, and the error %v", t, e, err)
	}
	earlier, replay := w.results[t]
	if replay && earlier.execution == got.execution {
		return
	}
	// The function gets a result just before that is stored, so a fault at that moment may lose it, and a backup
	// may lack it.
	stored := w.unharmed(earlier.at, earlier.at+second)
	if replay && stored && !w.undone("", earlier.at, earlier.at+second) && !w.forsaken(w.plan.op(t)) {
		w.fail(wrongReply, w.factsOf(t), "%s has returned %+v, and in a replay %+v", t, earlier, got)
	}
	w.results[t] = got
	if replay && !stored {
		w.rivalResults[earlier.execution] = true
	}
}

// checkInput checks that a step gets the result that its function has seen, and an undo that of the step which it
// reverses. mu must be held.
func (w *world) checkInput(e *execution, input int) {
	source, step := w.execution(input), w.plan.parents[e.op.ID]
	if input == noResult {
		w.checkHasNoResult(e, step)
		return
	}
	if step.Undo == e.op && step.Do != Child && input != settledResult && (source == nil || source.op != step) {
		w.fail(wrongReply, w.factsOf(e.token), "%v is to undo %v, and got the result of %v", e, step, source)
	}
	w.tracef("%v has the result of execution %d", e, input)
	if source == nil || e.node.state == nodeGone || w.forsaken(e.op) || w.rivalResults[input] {
		return
	}
	if seen, ok := w.results[source.token]; ok && seen.execution != input && !w.undone("", seen.at, seen.at+second) {
		w.fail(wrongReply, w.factsOf(e.token), "%v got the result of %v, and its function %+v", e, source, seen)
	}
}

// checkHasNoResult checks that an undo lacks the result only if its step has returned none. mu must be held.
func (w *world) checkHasNoResult(undo *execution, step *Op) {
	_, n := undo.token.parts()
	seen, returned := w.results[newToken(step.ID, n)]
	if !returned || seen.failed || undo.node.state == nodeGone || w.forsaken(step) {
		return
	}
	if w.unharmed(seen.at, seen.at+second) && !w.undone("", seen.at, seen.at+second) {
		w.fail(wrongReply, w.factsOf(undo.token), "%v got no result, and its function %+v", undo, seen)
	}
}
