// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
)

// This file builds the errors that programs return, and records what the manual says that they mean.

var (
	errDeclared = service.Error("simulator_unconfirmed", http.StatusConflict, "the payment is not confirmed")
	errNetwork  = &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
)

// meaning is what the error of an execution asks for.
type meaning struct {
	// directive is the outermost of Progress, NotNow and Permanent, or Offline, or "".
	// own is false if it comes from a callee.
	directive Outcome
	own       bool
	// doubt means that the error is not a final answer to a Call.
	doubt bool
}

func (m meaning) continues() bool { return m.own && m.directive == Progress }

// delays reports whether the next attempt must wait for retryDelay.
func (m meaning) delays() bool { return m.directive == Progress || m.directive == NotNow }

func mark(err error, with Outcome) error {
	switch with {
	case Temporary:
		return place.Temporary(err)
	case NotNow:
		return place.NotNow(err, retryDelay.std())
	case Permanent:
		return place.Permanent(err)
	}
	return err
}

func isDirective(mark Outcome) bool { return mark == Progress || mark == NotNow || mark == Permanent }

func leavesDoubt(mark Outcome) bool { return mark == Temporary || mark == Progress }

// marks returns those of the error of chainOf, the outermost first. Only a job can continue, and only as its whole
// result. Any other Progress stands for NotNow.
func (e *execution) marks() []Outcome {
	if e.outcome == Progress && e.role == jobRole {
		return []Outcome{Progress}
	}
	marks := append([]Outcome{e.outcome}, e.op.Marks...)
	for i, mark := range marks {
		marks[i] = asMark(mark)
	}
	return marks
}

func asMark(o Outcome) Outcome {
	if o == Progress {
		return NotNow
	}
	return o
}

// meaningOfChain returns the meaning of the error of chainOf.
func (e *execution) meaningOfChain() meaning {
	marks := e.marks()
	m := meaning{doubt: e.op.has(Network) || slices.ContainsFunc(marks, leavesDoubt)}
	if i := slices.IndexFunc(marks, isDirective); i >= 0 {
		m.directive = marks[i]
		m.own = true
	}
	return m
}

// offline returns the error for the outcome Offline.
func (w *world) offline(e *execution) error {
	w.locked(func() { e.meaning = meaning{directive: Offline, own: true, doubt: true} })
	return fmt.Errorf("%w (%d): %w", errFailed, e.id, registry.ErrOffline)
}

// chainOf returns the error for an outcome that is a mark, or Unmarked.
func (w *world) chainOf(ctx context.Context, e *execution) error {
	op, marks, m := e.op, e.marks(), e.meaningOfChain()
	refuses := op.Do == Call && e.outcome == Permanent && !slices.Contains(marks, Temporary)
	m.doubt = m.doubt && !refuses
	w.locked(func() { e.meaning = m })
	if m.continues() {
		return fmt.Errorf("%s progress: %w", scripted, place.Continue(ctx, retryDelay.std()))
	}
	if refuses {
		return place.Permanent(errRefused) // it is stored, so callers must know it as final
	}
	err := fmt.Errorf("%w (%d)", errFailed, e.id)
	if op.has(Declared) {
		err = fmt.Errorf("%w: %w", err, errDeclared)
	}
	if op.has(Network) {
		err = fmt.Errorf("%w: %w", err, errNetwork)
	}
	for _, with := range slices.Backward(marks) {
		if op.has(Joined) {
			err = errors.Join(mark(errFailed, with), err)
		} else {
			err = mark(err, with)
		}
	}
	return err
}

// givesUpAfter reports whether an actor returns the error of an op, instead of continuing.
func (a actor) givesUpAfter(op *Op, err error) bool {
	switch {
	case err == nil || a.persistent:
		return false
	case isTooOld(err):
		return true
	case op.has(PassedOn) && errors.Is(err, errRefused), a.node.w.isBeyondPositions(op, err):
		return !a.node.w.isFixed()
	}
	return !isFinal(err)
}

// passOn returns the error with which an execution fails after one of its ops has.
func (a actor) passOn(op *Op, t token, cause error) error {
	w := a.node.w
	err := fmt.Errorf("%s %s: %w", op.Do, t, cause)
	if w.isBeyondPositions(op, cause) {
		err = fmt.Errorf("%s fan-out: %w", scripted, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	m := w.meaningOfCall(t, cause)
	wrap := asMark(op.Wrap)
	wraps := wrap != "" && !w.fixed && !isTooOld(cause) && !isNotUnderstood(cause)
	rejected := undelivered(cause) || isNotUnderstood(cause) || errors.Is(cause, place.ErrOutboxFull)
	if rejected && !(wraps && wrap == NotNow) {
		m.doubt = true
	}
	if wraps {
		err = mark(err, wrap)
		m.doubt = m.doubt || leavesDoubt(wrap)
		if isDirective(wrap) {
			m.directive = wrap
			m.own = true
		}
	}
	a.execution.meaning = m
	return err
}

// meaningOfCall derives the meaning of the error of a call from what the callee has returned. mu must be held.
func (w *world) meaningOfCall(t token, err error) (m meaning) {
	exit, exited := errors.AsType[*banyan.ProcessError](err)
	timedOut := errors.Is(err, banyan.ErrTimeout) || errors.Is(err, context.DeadlineExceeded)
	turns := w.byToken[t]
	if undelivered(err) || len(turns) == 0 || w.plan.op(t).Do != Call {
		return m
	}
	last := turns[len(turns)-1]
	if exited || last.err == nil || !strings.Contains(err.Error(), last.err.Error()) {
		m.doubt = timedOut || exited && exit.Delivered
		return m
	}
	if len(turns) == 1 || !errors.Is(err, errRefused) { // all refusals have one text
		m.directive = last.directive
		m.doubt = last.doubt || last.directive == NotNow // a callee does not speak for its caller
	}
	return m
}

// waits reports whether an execution has ended in an error that counts as no failure.
func (e *execution) waits() bool {
	if e.err == nil || e.directive == Permanent {
		return false
	}
	return e.delays() || e.directive == Offline || errors.Is(e.err, place.ErrOutboxFull) || isNotUnderstood(e.err) ||
		lacksDeclaration(e.err)
}

// lacksDeclaration reports whether a job was to be added on a build that does not have its type, or a run was to be
// reached from a build that has no workflow at all.
func lacksDeclaration(err error) bool {
	text := err.Error()
	lacks := strings.Contains(text, "started without the job type") || strings.Contains(text, place.ErrNotStarted.Error())
	return lacks && !strings.Contains(text, "process died")
}

// tooOld is in the error for the repeat of a call that Banyan no longer remembers.
const tooOld = "is too old to be repeated safely"

func isTooOld(err error) bool { return err != nil && strings.Contains(err.Error(), tooOld) }

// isNotUnderstood reports whether a call, or one of its nested calls, has met another build.
func isNotUnderstood(err error) bool { return err != nil && saysNotUnderstood(err.Error()) }

// saysNotUnderstood is false for the reason of a crash, which may come from another message.
func saysNotUnderstood(text string) bool {
	return strings.Contains(text, banyan.ErrNotUnderstood.Error()) && !strings.Contains(text, "process died")
}

// isBeyondPositions reports whether work was refused because its sender has added too much.
func (w *world) isBeyondPositions(op *Op, err error) bool {
	return w.scenario.Limits.Positions > 0 && op.Do != Call && errors.Is(err, place.ErrStateTooLarge)
}
