// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
)

// execution is one attempt at the job of a run. It loads the journal, and calls the function until that returns or all
// of its branches have stopped. Then it tells the entity why.
//
// The result of a step is committed before anything else can have an effect: together with the start of the next step,
// or with the end of the job. The scheduler admits each attempt at a step, and may make the job yield instead.
type execution struct {
	ctx       context.Context
	def       *definition
	ticket    ticket
	input     []byte
	journal   *journal
	scheduler placehook.Steps
	observer  placehook.StepObserver // nil outside tests
	// storedUndo means that the run, or one above it, had a step with an undo when the journal was loaded.
	storedUndo bool

	// These tell a function that hangs from one that is busy.
	entered  atomic.Int64 // steps that the function has reached
	attempts atomic.Int32 // that are running, or waiting for a slot

	mu sync.Mutex // a leaf
	// undos has the undos that the function has passed, by the name of their step.
	undos map[string]foundUndo
	// attempted is false until an attempt has begun.
	attempted bool
	halt      halt
}

// halt collects why branches have stopped. See conclusion for the precedence.
type halt struct {
	retry     error  // the job must be repeated
	problem   string // the run must be parked
	faulty    bool   // a problem is the function's, and not that of a blocked step
	yielded   bool
	waiting   bool
	needsSlot bool   // a job that is Stepless has reached an attempt
	next      []byte // the input that was passed to Continue
}

// stopsAll reports whether no branch may begin another step.
func (h halt) stopsAll() bool { return h.retry != nil || h.problem != "" || h.yielded || h.needsSlot }

// jobRetry is the pause before a job is repeated that could not reach its entity.
const jobRetry = time.Second

// execute is the function of the job.
func (d *definition) execute(ctx context.Context, t ticket) error {
	s, err := banyan.Call(ctx, runs.Of(t.Key), load{Ticket: t})
	if err != nil {
		// An unreachable entity is not a failure of the run. The delay uses up none of the attempts of the job.
		return placeHooks.RetryAfter(err, jobRetry)
	}
	if !s.Valid { // the run no longer expects this job
		return nil
	}
	life, cancel := untilNodeStops(ctx)
	defer cancel()
	x := &execution{
		ctx:       ctx,
		def:       d,
		ticket:    t,
		input:     s.Input,
		scheduler: placeHooks.StepsOf(ctx),
		observer:  nodelocal.Get[placehook.StepObserver](banyan.NodeOf(ctx)),
		undos:     map[string]foundUndo{},
	}
	x.storedUndo = s.ParentHasUndo || slices.ContainsFunc(s.Entries, func(e entry) bool { return e.Undo != nil })
	x.journal = newJournal(life, t, s)

	if s.Compensating {
		x.compensate()
		return x.end(commit{End: endCompensated})
	}
	result := x.call(forward, func(r *Run) outcome {
		value, err := d.function(r)
		if err != nil {
			return failed(err)
		}
		x.observe(placehook.StepEvent{})
		return outcome{Value: value}
	})
	return x.end(commit{End: endReturn, Outcome: result})
}

// untilNodeStops returns a context with the values of ctx that is not canceled with it, but with its node.
func untilNodeStops(ctx context.Context) (context.Context, context.CancelFunc) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		select {
		case <-banyan.NodeOf(ctx).Done():
			cancel()
		case <-life.Done():
		}
	})
	return life, func() {
		stop()
		cancel()
	}
}

// end commits the end of the job, and returns its error. complete is the commit for a function that has not stopped.
func (x *execution) end(complete commit) error {
	h := x.halted()
	if succeeded := complete.End == endReturn && complete.Outcome.Failure == nil; succeeded && !h.stopsAll() && !h.waiting {
		h.problem = x.leftInDoubt()
	}
	err := x.journal.end(x.conclusion(h, complete))
	if errors.Is(err, place.ErrStateTooLarge) { // a repeat of the job would get no further
		err = x.journal.park("the progress of the run cannot be stored, because too much has changed at once: " +
			"use fewer parallel steps, or smaller values (see docs/entities.md)")
		return placeHooks.RetryAfter(err, jobRetry)
	}
	if err != nil {
		return placeHooks.RetryAfter(err, jobRetry)
	}
	switch {
	case h.retry != nil:
		return placeHooks.RetryAfter(h.retry, jobRetry)
	case h.problem != "": // the run is parked, so this job is done
		return nil
	case h.yielded:
		return placehook.ErrYield
	case h.next != nil:
		return placeHooks.RetryAfter(x.journal.restart(h.next), jobRetry) // nil if the restart succeeds
	}
	return nil
}

// leftInDoubt returns a problem if the function has succeeded without a step that may have taken effect.
func (x *execution) leftInDoubt() string {
	name, found := x.journal.unresolved()
	if !found {
		return ""
	}
	if step, isUndo := strings.CutSuffix(name, undoSuffix); isUndo {
		return unreachedUndo(step)
	}
	return fmt.Sprintf("step %q may have taken effect, and this build does not reach it: keep it under Run.Has, or settle it", name)
}

func (x *execution) conclusion(h halt, complete commit) commit {
	canceled := x.journal.isCanceled()
	switch {
	case h.retry != nil:
		// Store the steps, but no end: the entity must still accept the ticket when the job is repeated.
		return commit{}
	case h.faulty && canceled && complete.End == endReturn:
		// The function would never get to return ErrCanceled, so the run compensates without it.
		x.logger().Warn("workflow run is canceled despite its problem", "run", x.ticket.Key, "problem", h.problem)
		complete.Outcome = failed(fmt.Errorf("%w: %s", ErrCanceled, h.problem))
	case h.problem != "":
		return commit{End: endPark, Problem: h.problem}
	case h.needsSlot:
		return commit{End: endPark, Problem: "the run waits for its limits", NeedsSlot: true}
	case h.yielded, h.next != nil:
		return commit{}
	case h.waiting:
		return commit{End: endWait}
	}
	complete.HasUndo = x.hasUndo()
	return complete
}

func (x *execution) logger() *slog.Logger { return logqueue.Of(banyan.NodeOf(x.ctx)) }

func (x *execution) halted() halt {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.halt
}

func (x *execution) noteHalt(change func(*halt)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	change(&x.halt)
}

func (x *execution) noteProblem(text string, faulty bool) {
	x.noteHalt(func(h *halt) {
		if h.problem == "" {
			h.problem = shorten(text)
		}
		h.faulty = h.faulty || faulty
	})
}

// mayContinue reports whether a branch may begin another step.
func (x *execution) mayContinue() bool {
	if err := errors.Join(x.ctx.Err(), x.journal.failure()); err != nil {
		x.noteHalt(func(h *halt) { h.retry = err })
	}
	return !x.halted().stopsAll()
}

func (x *execution) hasUndo() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.storedUndo || len(x.undos) > 0
}

// id identifies a step among those of all runs.
func (x *execution) id(e entry) string { return stepID(x.ticket.Key, x.ticket.Nonce, e) }

func stepID(run, nonce string, e entry) string {
	// The nonce separates runs that have had the same id, and the calls of the function before and after Continue.
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d", run, nonce, e.Name, e.Round))
	return fmt.Sprintf("%x", sum[:16])
}
