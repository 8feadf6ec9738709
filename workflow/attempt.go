// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/addlog"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/errclass"
	errorchain "github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/placehook"
)

// legacyReceiptLife is how long a call that an earlier release has left in doubt may be repeated.
const legacyReceiptLife = 12 * time.Hour

var (
	errIgnoresTimeout = errors.New("the step did not return after its timeout")
	errIgnoresCancel  = errors.New("the step did not return after its run was canceled")
)

type attemptKey struct{}

type attemptInfo struct {
	id     string
	number int
}

// StepID returns the ID of the step that ctx belongs to, or "" outside a step. The ID is unique to the step and is
// the same in all its attempts, so it can be used as an idempotency key. Within a step, place.JobID returns the
// same value.
func StepID(ctx context.Context) string {
	a, _ := ctx.Value(attemptKey{}).(attemptInfo)
	return a.id
}

// Attempt returns the number of the current attempt of the step that ctx belongs to, starting at 1, or 0 outside a
// step. Only failures increase the number: an attempt that a crash has interrupted runs again with the same one.
func Attempt(ctx context.Context) int {
	a, _ := ctx.Value(attemptKey{}).(attemptInfo)
	return a.number
}

// activity is a Step or a Call, as the function passes it.
type activity[I, O any] struct {
	to     string // "" for a Step
	f      func(context.Context, I) (O, error)
	input  I
	policy policy
}

// run takes the step through its states, and returns its result.
func (a activity[I, O]) run(r *Run, e entry) (O, error) {
	registerUndo[I, O](r, &e, a.policy.undo, a.input)
	if e.State == stepNew {
		e.To = a.to
		if e.isTracked() {
			e.Input = encode(r, e.about("input"), a.input)
		}
	}
	if !e.finished() {
		r.checkPolicy(e, a.policy)
	}
	for !e.finished() {
		e.followBuild(r, a.policy.undo)
		switch {
		case e.State == stepWaiting:
			e = r.awaitEntry(e)
		case e.State == stepBlocked:
			e = resolve[O](r, e)
		case e.State == stepNew:
			r.checkResultType(e, reflect.TypeFor[O]())
			e = r.attempt(e, a.policy, a.bind(r, e, a.input))
		default:
			// A retry has the same StepID, so it uses the first input if that is stored: a new build may compute
			// another.
			e = r.attempt(e, a.policy, a.bind(r, e, a.storedInput(r, e)))
		}
	}
	r.undoFailed(e)
	return resultOf[O](r, e)
}

// storedInput returns the input for a further attempt.
func (a activity[I, O]) storedInput(r *Run, e entry) I {
	if e.To != a.to {
		r.fault("step %q began with a call to %s, and now calls %s: restore that, or use a new name", e.Name, e.To, a.to)
	}
	if len(e.Input) == 0 {
		return a.input
	}
	return decode[I](r, e.about("input"), e.Input)
}

// resolve finishes a blocked step, or parks the run.
func resolve[O any](r *Run, e entry) entry {
	if len(e.Settled) > 0 {
		value, err := fromJSON[O](e.Settled)
		if err == nil {
			e.Uncertain = false
			e.finish(outcome{Value: value})
			r.x.journal.put(e)
			return e
		}
		e.Settled = nil
		e.hold(fmt.Errorf("the result that it was settled with is not a valid %T: %w", *new(O), err))
		r.x.journal.put(e)
	}
	if why, ok := r.interruption(); ok && !e.needsOutcome() && !e.isUndo() && !e.Shielded {
		e.interrupt(why) // as if it had given up
		r.x.journal.put(e)
		return e
	}
	r.park("%s", e.blockedProblem())
	return e
}

// blockedProblem returns why a blocked step parks its run.
func (e entry) blockedProblem() string {
	const format = "step %q has failed, and the run cannot continue without its outcome; fix the cause and retry the run, " +
		"or settle the step: %s"
	return shorten(fmt.Sprintf(format, e.Name, e.Outcome.Failure.text()))
}

// fromJSON converts a value from JSON to its stored form.
func fromJSON[T any](text []byte) ([]byte, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	var v T
	if err := decoder.Decode(&v); err != nil {
		return nil, err
	}
	return encodeValue("the result", v)
}

// work is the function of a step with its input. It returns the encoded result, or a setback with an error.
type work func(context.Context) ([]byte, setback)

func (a activity[I, O]) bind(r *Run, e entry, input I) work {
	step := banyan.Step{Handling: true, Kind: "step", To: r.x.def.name + "/" + e.Name, Message: input}
	return func(ctx context.Context) ([]byte, setback) {
		a.observe(r.x, e, input)
		var out O
		var sent *atomic.Bool // nil for a Step
		if a.to != "" {
			ctx, sent = placeHooks.WatchOnce(ctx)
		}
		err := friend.Of[banyan.Node]().Intercept(ctx, step, func(ctx context.Context) (err error) {
			out, err = a.f(ctx, input)
			return err
		})
		if err != nil {
			return nil, setback{err: errorchain.Usable(err), unsent: sent != nil && !sent.Load()}
		}
		value, err := encodeValue("the result", out)
		if err != nil {
			return nil, setback{err: fmt.Errorf("%w: %w", errResultLost, err)}
		}
		return value, setback{}
	}
}

// interruption returns the reason, if there is one, for which steps of the whole run end early.
func (r *Run) interruption() (why interruption, ok bool) {
	if r.pass.mode != forward {
		return byFailure, true
	}
	return byCancel, r.x.journal.isCanceled()
}

// interrupted ends a step that must have no further attempt, and reports whether it has.
func (r *Run) interrupted(e *entry) bool {
	why, ok := r.interruption()
	if !ok || e.survives(why, r.x.hasUndo()) {
		return false
	}
	e.interrupt(why)
	return true
}

// attempt makes one attempt at a step that is new or ready, unless it is interrupted. It returns the changed entry.
func (r *Run) attempt(e entry, p policy, f work) entry {
	x := r.x
	e.Interruptible = p.interruptible && !e.Shielded
	if r.interrupted(&e) {
		x.journal.put(e)
		return e
	}
	x.attempts.Add(1)
	defer x.attempts.Add(-1)
	e.setDeadline(p)
	slot := r.admit(e)
	if slot == nil {
		return x.expire(e)
	}
	if p.limit.Name != "" {
		slot = r.admitShared(&e, p.limit, slot)
		if slot == nil {
			return e
		}
	}
	e.leaveQueue()
	trail := x.resumeTrail(&e, p)
	if !r.begin(&e, p) {
		e.Began = 0
		e.closeTrail(trail)
		slot.Release()
		x.journal.put(e)
		r.stopIfHalted()
		return e
	}

	slot.Begin()
	log := addlog.Resume(e.Added)
	value, s := r.invoke(e, p, f, slot, trail, log)
	e.closeTrail(trail)
	switch {
	case s.err == nil:
		e.Uncertain = false
		e.finish(outcome{Value: value})
	case errors.Is(s.err, addlog.ResumedError{}): // also if it was interrupted, since another attempt would hide the loss
		x.fail(&e, p, s, log)
	case x.ctx.Err() != nil, r.stopped.Load():
		// The node is stopping, or the step has begun another one that has to wait. Neither is a failure. The next job
		// finds the step running, and so in doubt.
		r.stopIfHalted()
	case s.canceled:
		r.stopIfHalted() // the run may not be canceled, but have another job
		e.recordAttempt(now(), guard.ErrorText(s.err))
		e.Uncertain = true
		e.interrupt(byCancel)
	default:
		x.fail(&e, p, s, log)
	}
	if e.State == stepWaiting && e.isOverdue() {
		return x.expire(e)
	}
	x.journal.put(e)
	return e
}

// fail decides what follows an attempt that has returned an error.
func (x *execution) fail(e *entry, p policy, s setback, log *addlog.Attempt) {
	added, how := log.End(placeHooks.Setback(s.err))
	if added != nil {
		e.Added = added
	}
	id := x.id(*e)
	next := p.retries(*e).Next(id, e.history(), how, time.Now())
	x.scheduler.Decided(id, how, next)
	e.recordAttempt(now(), guard.ErrorText(s.err))
	e.fail(s, next)
	if e.State != stepWaiting {
		return
	}
	e.wakeByDeadline()
	if !e.isUndo() || !next.Failed {
		return
	}
	x.scheduler.UndoFailed(id, next)
	if e.Failures&(e.Failures-1) == 0 { // a power of two
		x.logger().Warn("workflow undo failed, retrying", "run", x.ticket.Key, "step", e.Name, "attempts", e.Failures, "error", how.Text)
	}
}

// expire gives up a step whose deadline has passed, and returns the changed entry.
func (x *execution) expire(e entry) entry {
	// A restore forgets the attempts since its backup, and this step gets no other to find out about them.
	e.Uncertain = e.inDoubt() || e.Started < x.scheduler.RestoredAt()
	var code string
	var leaves errclass.Leaves
	if last := e.Outcome.Failure; last != nil {
		code = placeHooks.DeclaredCode(last.err())
		leaves = errclass.NeutralLeaves(last.err())
	}
	e.Outcome = failed(errclass.Also(placeHooks.Expired(e.Outcome.Failure.text(), code, e.Uncertain), leaves))
	e.giveUp()
	x.journal.put(e)
	return e
}

// resumeTrail returns what follows the keyed calls of the next attempt at a step.
func (x *execution) resumeTrail(e *entry, p policy) *calltrail.Attempt {
	name, lifetime := e.Name, placeHooks.ReceiptLifetime(x.ctx, p.retries(*e), e.Failures+1)
	if e.Kind == kindStep {
		return calltrail.Resume(e.Trail, lifetime, func(_ context.Context, trail []byte) error { return x.journal.saveTrail(name, trail) })
	}
	if e.Uncertain && len(e.Trail) == 0 {
		e.Trail = calltrail.OpenUntil(timeOf(e.Since).Add(legacyReceiptLife))
	}
	trail := calltrail.Resume(e.Trail, lifetime, func(context.Context, []byte) error { return nil })
	e.Trail = trail.Open(time.Now()) // begin stores it
	return trail
}

func (e *entry) closeTrail(attempt *calltrail.Attempt) {
	if trail := attempt.Close(); trail != nil {
		e.Trail = trail
	}
}

// admit waits until the limits allow one more step. It returns nil if the deadline of the step passes first.
func (r *Run) admit(e entry) placehook.Slot {
	if e.isOverdue() {
		return nil
	}
	if r.inStep.Load() {
		return outerSlot{}
	}
	stop := func() {
		if e.State == stepNew && e.Deadline != 0 { // else its time would begin again with the next job
			e.State = stepReady
			r.x.journal.put(e)
		}
		r.stop()
	}
	if r.x.ticket.Stepless {
		r.x.noteHalt(func(h *halt) { h.needsSlot = true })
		stop()
	}
	ctx, cancel := e.withDeadline(r.x.ctx)
	defer cancel()
	slot, err := r.x.scheduler.Admit(ctx)
	if err == nil && e.State == stepNew && r.pass.mode == forward && !r.undoing && r.journalIsFull() { // parallel steps have filled it
		slot.Release()
		r.faultOfLimit(e.Name)
	}
	if err == nil {
		return slot
	}
	if errors.Is(err, context.DeadlineExceeded) && r.x.ctx.Err() == nil {
		return nil
	}
	r.x.noteHalt(func(h *halt) {
		if errors.Is(err, placehook.ErrYield) {
			h.yielded = true
		} else {
			h.retry = err
		}
	})
	stop()
	return nil
}

// outerSlot is the slot of a step that the function of another has begun. It would wait for the other's slot in vain.
type outerSlot struct{}

func (outerSlot) Begin() {}

func (outerSlot) Release() {}

func (outerSlot) Detach() {}

// begin stores that an attempt is running. If it must not run after all, begin sets another state and reports false.
func (r *Run) begin(e *entry, p policy) bool {
	x := r.x
	e.State = stepRunning
	e.Began = now()
	e.Decisive = e.Kind == kindCall || x.hasUndo()
	x.journal.put(*e)
	// The commit also stores the previous result, and brings news of a cancellation. The first step of a job needs
	// neither, unless it may have waited for a permit. If it is sure to be repeated after a crash, its start is only
	// for operators, and can wait.
	if first := x.firstAttempt(); !first || r.group != nil || e.Decisive || e.Deadline != 0 || p.limit.Name != "" {
		x.journal.commit()
	}
	e.State = stepReady // an interruption must not count this attempt
	if !x.mayContinue() || e.isOverdue() || r.interrupted(e) {
		return false
	}
	e.State = stepRunning
	return true
}

func (x *execution) firstAttempt() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	first := !x.attempted
	x.attempted = true
	return first
}

// invoke calls the function of a step, and releases its slot when that returns, however late.
func (r *Run) invoke(e entry, p policy, f work, slot placehook.Slot, trail *calltrail.Attempt, log *addlog.Attempt) ([]byte, setback) {
	x := r.x
	info := attemptInfo{x.id(e), e.Failures + 1}
	ctx := context.WithValue(x.ctx, attemptKey{}, info)
	ctx, end := placeHooks.StepContext(ctx, x.def.name+"/"+e.Name, info.id, info.number, trail, log)
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	ctx, release := e.withDeadline(ctx)
	defer release()
	if e.Interruptible {
		var stop func()
		ctx, stop = x.journal.untilCanceled(ctx)
		defer stop()
	}

	outer := r.inStep.Swap(true)
	defer r.inStep.Store(outer)
	var value []byte
	var s setback
	returned := guard.Go(func() {
		defer slot.Release()
		value, s = f(ctx)
	})
	panicked, ok := pace.AwaitReturn(ctx, returned)
	canceled := e.Interruptible && context.Cause(ctx) == ErrCanceled
	if !ok {
		slot.Detach()
	}
	switch {
	case !ok && canceled:
		x.logger().Warn("workflow step did not return after its run was canceled", "run", x.ticket.Key, "step", e.Name)
		return nil, setback{err: errIgnoresCancel, canceled: true}
	case !ok:
		if x.ctx.Err() == nil {
			x.logger().Warn("workflow step did not return after its timeout", "run", x.ticket.Key, "step", e.Name, "timeout", p.timeout)
		}
		return nil, setback{err: errIgnoresTimeout, timedOut: true}
	}
	if panicked != nil {
		s.err = &banyan.PanicError{Value: panicked.Value}
		if !r.stopped.Load() {
			x.logPanic(panicked.Value, panicked.Stack)
		}
	}
	s.err = end(s.err)
	s.timedOut = ctx.Err() != nil
	s.canceled = canceled
	return value, s
}
