// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/addlog"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place"
)

type stepKind string

const (
	kindStep   stepKind = "step"
	kindCall   stepKind = "call"
	kindSleep  stepKind = "sleep"
	kindSignal stepKind = "signal"
	kindSelect stepKind = "select"
	kindChild  stepKind = "child"
)

// hasAttempts reports whether the job does the work of such a step. The entity finishes the other kinds.
func (k stepKind) hasAttempts() bool { return k == kindStep || k == kindCall }

// stepState is the state of a step. A Step or a Call goes through these:
//
//	new, ready -> running    an attempt begins
//	running    -> done       it has succeeded
//	           -> failed     the step gives up; its Undo follows
//	           -> blocked    an undo gives up, or a step whose outcome the run needs: see needsOutcome
//	           -> waiting    it will be retried
//	new, ready -> failed or blocked: its deadline has passed
//	           -> waiting    many steps are waiting for its shared limit
//	waiting    -> ready      its time has come
//	           -> failed     it is interrupted
//	blocked    -> ready      the run is retried or canceled
//	           -> done, failed, or ready for an undo: an operator settles it
//
// The other kinds go from new to waiting, and from there to done or failed. A child with an UndoCall is blocked instead
// if it has failed with a step in doubt.
//
// The state also says who may change an entry: the entity while it is waiting or blocked, and otherwise the job.
type stepState string

const (
	stepNew     stepState = "" // never stored
	stepReady   stepState = "ready"
	stepRunning stepState = "running" // if a job loads it so, an attempt was cut off
	stepWaiting stepState = "waiting"
	stepBlocked stepState = "blocked"
	stepDone    stepState = "done"
	stepFailed  stepState = "failed"
)

// entry is what a run stores of a step.
type entry struct {
	Name  string
	Kind  stepKind
	State stepState
	// Number is the rank of the step by its start. Order is that by its finish, or 0.
	Number, Order     int
	Started, Finished int64
	Due               int64   // while waiting
	Outcome           outcome // before the step has finished, of the last attempt
	Shielded          bool    // it has begun under Run.WithoutCancel
	// Interruptible means that a cancellation ends the step, even in an attempt or in doubt.
	Interruptible bool

	// Began is when the attempt began that is running or has succeeded, or 0. Past has the other attempts, oldest
	// first, except for Omitted many after the first.
	Began   int64
	Past    []pastAttempt
	Omitted int
	// Limit is the name of the shared limit that the step is waiting for, or "". Queued is since when.
	Limit  string
	Queued int64
	Waited *limitWait // the last such wait, or nil

	// To is the signal, the signals of a Select, the callee or the child.
	To string
	// Input is stored if a repeat or an undo must use the same.
	Input  []byte
	Keep   time.Duration // of a child
	Chosen string        // the signal that a Select has received

	// Since is when the step began, or last got new attempts. The others are its retry.History since then.
	Failures                         int
	Since, FirstFailed, BlockedSince int64
	// Retried is when an operator last gave the step new attempts, or 0. Its deadline counts from then, or Started.
	Retried int64
	// Deadline is when the step is given up. It is 0 if it has none, or has not been reached since it was retried.
	Deadline int64
	// Added has the work that an unfinished step has added before it waited: see package addlog.
	Added []byte
	// Trail has the keyed calls of an unfinished step: see package calltrail.
	Trail []byte
	// Round counts the changes of the step's id.
	Round int
	// Uncertain means that an attempt may have taken effect. Only the callee of a Call or an operator can clear it.
	Uncertain bool
	// Decisive means that, when the last attempt began, its outcome decided what a canceled run must undo.
	Decisive bool

	// Held means that a blocked step must not be attempted again unless an operator asks for just that.
	Held bool
	// Settled is the result, as JSON, that an operator has given to a blocked step. Only the function knows its type.
	Settled []byte

	Undo *undoRecord // nil if the step began without one
	// Adopted means that an operator has accepted the undo of the current build, although Undo differs.
	Adopted bool
}

// undoRecord says how a step is reversed.
type undoRecord struct {
	// To is the callee of an UndoCall, and "" for an Undo.
	To string
	// Message is that of an UndoCall, or else undoAtFailure or empty.
	Message []byte
	// ByID means that the undo needs no outcome. It is false for an UndoCall, on a Call, and in stored steps whose Undo
	// needed a result.
	ByID bool
}

// undoAtFailure marks a step that is undone as soon as it fails. If a failed step lacks the mark, its run may have
// continued long ago, so it is undone only if that compensates. The mark is in Message because an entity on a node of
// the previous release would drop a new field.
const undoAtFailure = "at failure"

// undoSuffix makes the name of a step into that of its undo.
const undoSuffix = " (undo)"

func (e entry) isUndo() bool { return strings.HasSuffix(e.Name, undoSuffix) }

func (e entry) finished() bool { return e.State == stepDone || e.State == stepFailed }

func (e entry) undoneByID() bool { return e.Undo != nil && e.Undo.ByID }

func (e entry) hasUndoFunc() bool { return e.Undo != nil && e.Undo.To == "" }

// attempted reports whether an attempt at the step has begun, or its child has been started.
func (e entry) attempted() bool {
	begun := e.State == stepRunning || e.State == stepDone || e.hasChild()
	return begun || e.Uncertain || e.Failures > 0 || len(e.Past) > 0
}

// mayHaveEffect reports whether a run must not skip the undo of the step. It may if the callee, the child or an
// operator has accounted for the failure.
func (e entry) mayHaveEffect() bool {
	if e.State == stepFailed {
		return e.Uncertain
	}
	return e.State == stepDone || e.inDoubt()
}

// owesUndo reports whether the step must be undone before the function gets its error.
func (e entry) owesUndo() bool {
	return e.State == stepFailed && e.hasUndoFunc() && string(e.Undo.Message) == undoAtFailure && e.attempted()
}

// inDoubt reports whether an unfinished step may have taken effect. Stored attempts may not have set Uncertain.
func (e entry) inDoubt() bool { return e.Uncertain || e.Kind == kindStep && e.attempted() }

// unresolved reports whether the run must not end before it knows the outcome of the step.
func (e entry) unresolved() bool {
	return !e.finished() && e.inDoubt() && e.isTracked() && len(e.Settled) == 0
}

// hidesDoubt reports whether a step or a child has failed although it may have taken effect.
func (e entry) hidesDoubt() bool { return e.State == stepFailed && e.Kind != kindCall && e.Uncertain }

// isTracked reports whether the run must account for the effect of the step. Any other step has nothing to undo it
// with, and its function is known to run at least once.
func (e entry) isTracked() bool { return e.Undo != nil || e.Kind == kindCall }

// needsOutcome reports whether the run is parked if the step gives up in doubt, as it is for a Call and for a step
// with an UndoCall. Otherwise its error is returned.
func (e entry) needsOutcome() bool { return e.isTracked() && !e.undoneByID() }

// interruption is a reason to end steps early.
type interruption uint8

const (
	byCancel  interruption = iota
	bySibling              // a branch of its Parallel has failed
	byFailure              // the function has returned an error, or will not be called for its result again
	byEnd                  // the run is over, and nothing will be undone
)

// survives reports whether an unfinished step continues despite an interruption. hasUndo says whether its run, or one
// above that, has any step to undo.
func (e entry) survives(why interruption, hasUndo bool) bool {
	switch {
	case why == byEnd:
		return false
	case e.isUndo(), why == byCancel && e.Shielded:
		return true
	case e.undoneByID(), why == byCancel && e.Interruptible:
		return false
	case why == byFailure:
		return e.inDoubt() && e.needsOutcome()
	}
	return e.inDoubt() && (e.Decisive || hasUndo)
}

// siblingError is the error of a wait that is interrupted bySibling.
type siblingError struct{}

func (siblingError) Error() string { return "another branch has failed" }

func (siblingError) Unwrap() error { return ErrCanceled }

// interrupt ends a step that does not survive.
func (e *entry) interrupt(why interruption) {
	e.Uncertain = e.inDoubt()
	if !e.keepsInput(why) {
		e.Input = nil // many steps may end in one commit
	}
	if why == bySibling {
		e.finish(failed(siblingError{}))
	} else {
		e.finish(failed(ErrCanceled))
	}
}

// keepsInput reports whether the undo of an interrupted step needs its input.
func (e entry) keepsInput(why interruption) bool { return e.hasUndoFunc() && why != byEnd }

func (e *entry) finish(o outcome) {
	e.State = stepDone
	if o.Failure != nil {
		e.State = stepFailed
	}
	e.Outcome = o
	e.Due = 0
	e.Finished = now()
	e.Held = false
	e.Settled = nil
	e.Trail = nil
	e.Added = nil
	e.leaveQueue()
}

func (e *entry) waitFor(d time.Duration) {
	e.State = stepWaiting
	e.Due = after(d)
}

// hold blocks a step in doubt for which another attempt would be useless or unsafe.
func (e *entry) hold(cause error) {
	e.State = stepBlocked
	e.Outcome = failed(cause)
	e.Uncertain = true
	e.Held = true
}

// renewDeadline is for an operator's retry.
func (e *entry) renewDeadline() {
	e.Retried = now()
	e.Deadline = 0
}

// unblock gives a blocked step new attempts.
func (e *entry) unblock() {
	// The age of a call in doubt limits its repeats. Only an operator's retry of a held one overrides that.
	if e.Kind != kindCall || !e.Uncertain || e.Held {
		e.Since = now()
	}
	if e.Kind == kindCall && e.Held {
		e.Trail = nil
	}
	e.State = stepReady
	e.Failures = 0
	e.FirstFailed = 0
	e.Held = false
}

var errResultLost = errors.New("it has run, but its result cannot be stored")

// setback is a failed attempt.
type setback struct {
	err error
	// timedOut means that the attempt has outlasted its timeout, whatever its error says.
	timedOut bool
	// unsent means that a call was refused before it left, as by an interceptor.
	unsent bool
	// canceled means that the cancellation of the run has interrupted the attempt.
	canceled bool
}

func (e entry) history() retry.History {
	h := retry.History{Failures: e.Failures, BlockedSince: e.BlockedSince}
	if e.Failures > 0 {
		h.FirstFailed = cmp.Or(e.FirstFailed, e.Since) // earlier releases store only Since
	}
	return h
}

// fail sets the state after a failed attempt.
func (e *entry) fail(s setback, next retry.Decision) {
	verdict := placeHooks.Classify(s.err)
	isCall := e.Kind == kindCall
	// No error of a Step rules out an effect. A Call that has reached its handler is in doubt unless the callee has
	// refused it for good: the rollback of a callee does not cover the calls that it has made.
	reached := !s.unsent && !errors.Is(s.err, banyan.ErrNotDelivered)
	unanswered := verdict.Temporary || verdict.OtherBuild || verdict.InDoubt()
	maybe := s.timedOut || verdict.Maybe || reached && unanswered
	e.Outcome = failed(s.err)
	e.Uncertain = e.Uncertain || !isCall || maybe
	e.Failures = next.Failures
	e.FirstFailed = next.FirstFailed
	e.BlockedSince = next.BlockedSince

	replyLost := isCall && (errors.Is(s.err, banyan.ErrReplyLost) || errors.Is(s.err, place.ErrKeyReused))
	switch unrepeatable := replyLost || errors.Is(s.err, errResultLost) || errors.Is(s.err, calltrail.ErrTooOld); {
	case errors.Is(s.err, addlog.ResumedError{}):
		e.hold(s.err)
		return
	case unrepeatable && e.undoneByID():
		e.finish(e.Outcome)
		return
	case unrepeatable:
		e.hold(s.err)
		return
	}
	refused := isCall && next.Failed && !verdict.Temporary && !s.timedOut // the callee has stored this answer
	if !next.GiveUp && !refused {
		e.waitFor(next.Wait)
		return
	}

	// A callee refuses only after it has looked for the receipt of an earlier attempt. A Step gives no such proof.
	if refused && !s.unsent && !verdict.InDoubt() {
		e.Uncertain = false
		if e.isUndo() {
			e.Round++ // under the same id, the callee would repeat its refusal
		}
	}
	e.giveUp()
}

// giveUp ends the attempts at a step, whose Outcome is set.
func (e *entry) giveUp() {
	if e.isUndo() || e.Uncertain && e.needsOutcome() {
		e.State = stepBlocked
		e.Due = 0
		e.leaveQueue()
		return
	}
	e.finish(e.Outcome)
}

// size estimates the bytes of the stored entry.
func (e entry) size() int {
	const fixed = 600
	n := fixed + len(e.To) + len(e.Input) + len(e.Outcome.Value) + len(e.Settled) + len(e.Trail) + len(e.Added)
	if f := e.Outcome.Failure; f != nil {
		n += len(f.Text) + len(f.Encoded)
	}
	if e.Undo != nil {
		n += len(e.Undo.Message)
	}
	return n
}

// commitSize is size with the post that starts a child. That has the carried values of the run twice.
func (e entry) commitSize() int {
	const maxCarried = 4 << 10
	if e.Kind == kindChild && e.State == stepWaiting {
		return e.size() + len(e.Input) + 2*maxCarried
	}
	return e.size()
}

// about names a part of the step for an error.
func (e entry) about(part string) string { return fmt.Sprintf("the %s of step %q", part, e.Name) }
