// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/banyan-go/banyan/workflow"
)

// run is what is known of a run of a workflow. It is guarded by the mu of the world.
type run struct {
	token token // of its Start or Child
	ref   workflow.Ref
	// info is from the last poll, and has no status if the run was not found.
	info workflow.Info
	// runningSince is the first of the consecutive polls that have found it running, or never.
	runningSince Duration
	// canceled means that the operator has canceled it. abandoned and deleted void its promises.
	canceled, abandoned, deleted bool
	// controlled means that the operator has tried to cancel or abandon it.
	controlled bool
	// overruled means that it was parked for a signal that could not arrive, so the operator has let the wait time out.
	overruled bool
	// canceledAt is when a cancellation from outside a turn was first acknowledged, or never.
	canceledAt Duration
	// retriedAt is when the operator first tried to retry it, or never.
	retriedAt Duration
}

// runToken returns the token of the run with an address such as "order/17".
func runToken(address string) token {
	_, id := splitAddress(address)
	return newToken(must(strconv.Atoi(id)), 0)
}

func refOf(address string) workflow.Ref {
	return workflow.Ref{Workflow: declarationOf(address), ID: string(runToken(address))}
}

func signalOf(op *Op) workflow.Signal[Message] { return signalNumber(op.Value) }

func signalNumber(n int) workflow.Signal[Message] {
	return workflow.Signal[Message](fmt.Sprint("s", n%names))
}

// runOf returns the token of the first run that performs an op of a workflow.
func (p *plan) runOf(op *Op) token {
	below := op
	for _, above := range p.lineage(op)[1:] {
		if above.Do == Start || above.Do == Child && above.Undo != below {
			return newToken(above.ID, 0)
		}
		below = above
	}
	return ""
}

// runOfToken returns the run that performs a token. Each round of a repeating reminder starts another.
func (p *plan) runOfToken(t token) token {
	start := p.op(p.runOf(p.op(t)))
	_, n := t.parts()
	for op := p.op(t); op != start; op = p.parents[op.ID] {
		n /= op.times()
	}
	return newToken(start.ID, n)
}

// anyRunOf reports whether an op has started a run that fits. mu must be held.
func (w *world) anyRunOf(op *Op, fits func(*run) bool) bool {
	if op.Do != Start && op.Do != Child {
		return false
	}
	for t, r := range w.runs {
		if fits(r) && w.plan.op(t) == op {
			return true
		}
	}
	return false
}

// noteRun is called with mu held.
func (w *world) noteRun(t token, ref workflow.Ref) *run {
	if w.runs[t] == nil {
		w.runs[t] = &run{token: t, runningSince: never, canceledAt: never, retriedAt: never}
	}
	w.runs[t].ref = ref // the id of a child changes if a restore has undone its parent
	return w.runs[t]
}

// flow is the function of every workflow, for one run on one build.
type flow struct {
	w     *world
	build *build
	token token // of the Start, the Child or the Continue
}

func (f *flow) run(r *workflow.Run) (Reply, error) {
	op := f.w.plan.op(f.token)
	run := f.token
	if op.Do == Continue {
		run = f.w.plan.runOfToken(f.token)
	}
	start := f.w.plan.op(run)
	f.w.locked(func() {
		f.w.noteRun(run, f.build.workflows[start.To].Of(r.ID()))
		f.w.continued[f.token] = append(f.w.continued[f.token], now())
	})
	err := f.sequence(r, op.Body)
	if i := slices.IndexFunc(op.Body, func(op *Op) bool { return op.Do == Cleanup }); i >= 0 {
		err = errors.Join(err, f.sequence(r.WithoutCancel(), op.Body[i].Body))
	}
	return Reply{Fence: uint64(start.ID)}, err
}

func (f *flow) sequence(r *workflow.Run, ops []*Op) error {
	var last Reply // the input of the next step
	for _, op := range ops {
		for i := range op.times() {
			t := f.token.below(op, i)
			result, err := f.perform(r.Scope(string(t)), op, t, last)
			if op.Do == Activity || op.Do == Call {
				f.w.noteResult(t, result, err)
			}
			if !op.optional() {
				last = result
			}
			if op.has(Caught) && err != nil && !errors.Is(err, workflow.ErrCanceled) {
				err = f.sequence(r, op.Else)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// varies reports whether the steps of the function depend on the build.
func (f *flow) varies() bool {
	for op := range f.w.plan.op(f.token).all() {
		if op.optional() {
			return true
		}
	}
	return false
}

// stepName is the name of every step within its scope, which is its token.
const stepName = "step"

func (f *flow) perform(r *workflow.Run, op *Op, t token, last Reply) (reply Reply, err error) {
	if f.varies() { // old runs take the steps that are new to them; any other run must not be parked without this
		r.Has(stepName)
		if op.Do == Await {
			r.Has(string(signalOf(op)))
		}
	}
	if op.has(Revised) && !f.build.Revised && !r.Has(stepName) || f.build.omits(op) {
		return Reply{}, nil
	}
	f.w.locked(func() {
		f.w.noteDue(op)
		f.w.noteDue(op.Undo)
	})
	m := Message{Token: t, Novel: op.has(Novel)}
	switch op.Do {
	case Activity:
		m.State = last.Execution
		reply, err = workflow.Step(r, stepName, runStep, m, f.options(op, t)...)
	case Call:
		declaration, key := splitAddress(op.To)
		reply, err = f.build.processes[declaration].callStep(r, stepName, key, m, f.options(op, t)...)
		f.w.locked(func() { f.w.confirm(reply.Execution, byReply) })
	case Child:
		_, err = workflow.Child(r, stepName, f.build.workflows[op.To], m, f.options(op, t)...)
	case Sleep:
		err = workflow.Sleep(r, stepName, op.Wait.std())
	case Await, Select:
		err = f.await(r, op, t)
	case Continue:
		err = workflow.Continue(r, m)
	case Parallel:
		var branches []func(*workflow.Run) error
		for _, branch := range op.Body {
			branches = append(branches, func(r *workflow.Run) error { return f.sequence(r, branch.Body) })
		}
		err = workflow.Parallel(r, branches...)
	case Fail:
		err = errRefused
	case Crash:
		panic(scripted + " panic in a workflow")
	}
	return reply, err
}

func (f *flow) await(r *workflow.Run, op *Op, t token) error {
	signal, err := receive(r, op)
	if errors.Is(err, workflow.ErrTimeout) {
		return nil
	}
	if signal.Token == "" { // an error, or the run is compensating
		return err
	}
	w := f.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if earlier, replay := w.received[t]; replay && earlier != signal.Token && !w.restoredCluster() && !w.forsaken(op) {
		w.fail(wrongReply, w.factsOf(t), "%s has received %s, and in a replay %s", t, earlier, signal.Token)
	}
	w.received[t] = signal.Token
	return err
}

func receive(r *workflow.Run, op *Op) (Message, error) {
	if op.Do == Await {
		return workflow.Await(r, signalOf(op), op.Wait.std())
	}
	var values [2]Message
	i, err := workflow.Select(r, stepName, op.Wait.std(), signalOf(op).Into(&values[0]), signalNumber(op.Value+1).Into(&values[1]))
	return values[max(i, 0)], err
}

func (f *flow) options(op *Op, t token) []workflow.StepOption {
	opts := f.w.stepOptions(op)
	undo := op.Undo
	if undo == nil {
		return opts
	}
	_, n := t.parts()
	m := Message{Token: newToken(undo.ID, n)}
	if undo.Do == Call {
		declaration, key := splitAddress(undo.To)
		return append(opts, f.build.processes[declaration].undoCall(key, m, f.w.stepOptions(undo)...))
	}
	if op.Do == Activity {
		return append(opts, workflow.Undo(func(ctx context.Context, input Message, id string, result *Reply) error {
			f.w.locked(func() { f.w.checkUndoneID(t, input.Token, id) })
			return runUndo(ctx, m, result)
		}, f.w.stepOptions(undo)...))
	}
	if op.Do == Call {
		return append(opts, f.build.processes[declarationOf(op.To)].undoStep(m, f.w.stepOptions(undo)...))
	}
	return append(opts, undoStep[Message](m, f.w.stepOptions(undo)...))
}

// undoStep reverses a step whose input is an I.
func undoStep[I any](m Message, opts ...workflow.StepOption) workflow.StepOption {
	return workflow.Undo(func(ctx context.Context, _ I, _ string, result *Reply) error {
		return runUndo(ctx, m, result)
	}, opts...)
}

func runUndo(ctx context.Context, m Message, result *Reply) error {
	m.State = noResult
	if result != nil {
		m.State = result.Execution
	}
	_, err := runStep(ctx, m)
	return err
}

const (
	hastyTimeout  = 3 * second
	hastyAttempts = 2
	briefPeriod   = 5 * second
)

func retryOptions(op *Op) (opts []workflow.StepOption) {
	if op.has(Hasty) {
		opts = append(opts, workflow.Timeout(hastyTimeout.std()), workflow.MaxAttempts(hastyAttempts))
	}
	if op.has(Brief) {
		opts = append(opts, workflow.RetryFor(briefPeriod.std()))
	}
	if op.has(Expiring) {
		opts = append(opts, workflow.Deadline(stepDeadline.std()))
	}
	return opts
}

// forsaken reports whether the operator has deleted a run that an op is part of. A repeat of its start then begins
// another run. mu must be held.
func (w *world) forsaken(op *Op) bool {
	for _, above := range w.plan.lineage(op) {
		if w.anyRunOf(above, func(r *run) bool { return r.deleted }) {
			return true
		}
	}
	return false
}
