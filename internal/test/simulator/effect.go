// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/task"
	"github.com/banyan-go/banyan/workflow"
)

// actor performs ops: a turn, a goroutine of a process, a job or a client.
type actor struct {
	node      *node
	ctx       context.Context
	execution *execution // nil for a client
	// self and state are set only in a handler, for effects that commit with its turn.
	self  *banyan.Self
	state state
	// keyPrefix begins the idempotency keys of the ops with the flag Once.
	keyPrefix string
	// persistent means that it continues after any error.
	persistent bool
}

// performAll performs ops in order. It follows the manual: it continues after a refusal, and returns an error after
// which the outcome may differ.
func (a actor) performAll(ops []*Op, parent token) error {
	for _, op := range ops {
		if a.node.build.omits(op) {
			continue
		}
		times := op.times()
		if op.repeats() {
			times = 1
		}
		for i := range times {
			err := a.performVia(op, parent.below(op, i))
			if a.givesUpAfter(op, err) {
				return a.passOn(op, parent.below(op, i), err)
			}
			if !errors.Is(err, errRefused) {
				continue
			}
			if err := a.performAll(op.Else, parent); err != nil {
				return err
			}
		}
	}
	return nil
}

// isFinal reports whether a repeat of an effect would get the same error.
func isFinal(err error) bool {
	if isExit(err) {
		return false
	}
	final := []error{errRefused, place.ErrTaken, place.ErrKeyReused, place.ErrNoEntity, place.ErrNoEntry, banyan.ErrReplyLost,
		workflow.ErrFinished, workflow.ErrNotFound, errRolledBack}
	for _, target := range final {
		if errors.Is(err, target) {
			return true
		}
	}
	return err != nil && strings.Contains(err.Error(), unreadSignals) // the run may never read them
}

// isExit reports whether the callee has exited, or passes that on. The reason may be the error of another message, and
// is no answer.
func isExit(err error) bool {
	_, exited := errors.AsType[*banyan.ProcessError](err)
	return exited || err != nil && strings.Contains(err.Error(), "process died ") && place.Classify(err).Temporary
}

// unreadSignals is in the error for a signal to a run that has too many.
const unreadSignals = "that it has not awaited"

// performVia performs an op with the context that it asks for.
func (a actor) performVia(op *Op, t token) error {
	self := a.self
	if self == nil {
		return a.perform(op, t).err
	}
	if op.Via == ViaSelf {
		// The oracles must not be able to tell self.Context() from self.
		if op.joinsTurn() && !op.keyed() && op.ID%2 == 0 && traitsOf(a.execution.process).posts {
			carried, err := friend.Of[banyan.Node]().CarriedBy(a.ctx)
			if err != nil {
				return err
			}
			a.ctx = friend.Of[banyan.Node]().WithCarried(self.Context(), carried)
		}
		return a.perform(op, t).err
	}
	a.self = nil
	perform := func(ctx context.Context) error {
		a.ctx = ctx
		return a.perform(op, t).err
	}
	via := op.Via
	if via == ViaContext && op.joinsTurn() { // only another goroutine can cause it outside the turn
		via = ViaGoroutine
	}
	switch via {
	case ViaGoroutine:
		var done pace.Latch
		result := make(chan error, 1)
		ctx := self.Context()
		go func() {
			result <- perform(ctx)
			done.Open()
		}()
		if err := done.Wait(self); err != nil {
			return err
		}
		return <-result
	case ViaTask:
		result := make(chan error, 1) // a task that returns an error crashes its owner
		job, err := task.Async(self, func(ctx context.Context) (bool, error) {
			result <- perform(ctx)
			return true, nil
		})
		if err != nil {
			return err
		}
		if _, err := job.Await(self); err != nil {
			return err
		}
		return <-result
	}
	return perform(self.Context())
}

// joinsTurn reports whether the op commits with the turn if a handler performs it with self.Context().
func (o *Op) joinsTurn() bool {
	return slices.Contains([]Verb{Post, Enqueue, Start, Signal, Cancel}, o.Do) && !o.has(Transacted) && !o.has(InTx)
}

// perform causes a token, and records that.
func (a actor) perform(op *Op, t token) *effect {
	w := a.node.w
	_, n := t.parts()
	e := &effect{op: op, token: t, to: addressOf(op, n), by: a.execution, period: period{from: now(), to: never}}
	e.bound = a.self != nil && op.Do != Call && op.Do != Erase || op.Do == Answer
	w.locked(func() {
		w.effects = append(w.effects, e)
		e.id = len(w.effects)
		w.noteDue(op)
		if op.has(SlowStart) && !w.fixed {
			_, key := splitAddress(e.to)
			w.slowStarts[key] = op.Takes
		}
	})
	var reply Reply
	var err error
	if op.has(Transacted) {
		err = a.transact(e, a.message(e))
	} else {
		reply, err = a.cause(e, a.message(e))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if a.node.state == nodeGone && err == nil { // nobody hears what a killed node says
		err = errGone
	}
	e.period.to = now()
	e.reply = reply
	e.err = err
	if err == nil {
		w.confirm(reply.Execution, byReply)
	}
	if errors.Is(err, errRefused) && err.Error() == errRefused.Error() && place.Classify(err).Temporary {
		w.fail(wrongReply, w.factsOf(t), "%v has got a refusal with the class %+v", e, place.Classify(err))
	}
	if op.Do == Cancel && !e.bound && err == nil && w.runs[runToken(op.To)] != nil {
		r := w.runs[runToken(op.To)]
		r.canceledAt = min(r.canceledAt, now())
	}
	if err != nil && op.resolves() && !isFinal(err) { // the error spreads to the callers
		w.noises = append(w.noises, &period{now(), now(), "stale reference"})
	}
	if err != nil && !isFinal(err) && w.cutByDeadline(w.plan.causeOf(op)) {
		w.noises = append(w.noises, &period{now(), now(), deadlineOption})
	}
	w.tracef("%v: %d, %v", e, reply.Execution, err)
	return e
}

const largeMessage = 200 << 10

func (a actor) message(e *effect) Message {
	m := Message{Token: e.token, ReadOnly: e.op.has(ReadOnly), Idempotent: e.op.has(Idempotent), IfExists: e.op.has(IfExists)}
	m.Novel = e.op.has(Novel)
	// A cast may leave before its turn commits, and the reply of a job has no turn.
	early := e.op.Do == Cast && !a.node.w.plan.waitsForCommit(e.op)
	if e.bound && !early && e.op.Do != Answer {
		m.From = originOf(a.execution.id)
		m.Sender = declarationOf(a.execution.process)
	}
	if e.op.has(Stateful) && a.self != nil {
		m.State = a.state.core().Turns
	}
	if e.op.has(Large) {
		m.Padding = make([]byte, largeMessage)
	}
	return m
}

// naturalPrefix begins the idempotency keys that depend only on the data.
const naturalPrefix = "invoice-"

// key returns the idempotency key of an op. An empty one means none.
func (a actor) key(op *Op, t token) place.OnceOption {
	switch {
	case op.has(Natural):
		return place.Once(naturalPrefix + string(t))
	case op.has(Once):
		return place.Once(a.keyPrefix + string(t))
	}
	return place.Once("")
}

// nameOf returns the name of a reminder, or of a named post or job.
func nameOf(op *Op, t token) string {
	if op.has(Named) || op.Do == Revoke {
		return fmt.Sprint("n", op.Value)
	}
	return string(t)
}

func postOptions(op *Op, t token) (opts []place.PostOption) {
	if op.Wait > 0 {
		opts = append(opts, place.After(op.Wait.std()))
	}
	if op.has(Named) {
		opts = append(opts, place.Named(nameOf(op, t)))
	}
	if op.has(Urgent) {
		opts = append(opts, place.Urgent())
	}
	return opts
}

// cause makes the call into Banyan for an effect.
func (a actor) cause(e *effect, m Message) (Reply, error) {
	b, op := a.node.build, e.op
	declaration, key := splitAddress(e.to)
	switch op.Do {
	case Call:
		return b.processes[declaration].call(a.ctx, key, op, m, a.key(op, e.token))
	case Cast:
		return Reply{}, b.processes[declaration].cast(a.ctx, key, m)
	case Post:
		return Reply{}, a.post(b.processes[declaration], key, op, m)
	case Erase:
		return Reply{}, b.processes[declaration].entities().Delete(a.ctx, key)
	case Enqueue:
		return Reply{}, a.enqueue(b.jobs[declaration], op, m)
	case Revoke:
		if a.self == nil {
			return Reply{}, b.jobs[declaration].Cancel(a.ctx, nameOf(op, e.token))
		}
		return Reply{}, place.Cancel(a.self, nameOf(op, e.token))
	case Answer:
		return Reply{}, b.processes[declarationOf(a.node.w.plan.hostOf(op))].answer(a.ctx, m)
	case Start:
		return Reply{}, b.workflows[declaration].Start(a.ctx, string(e.token), m)
	case Signal:
		return Reply{}, signalOf(op).Send(a.ctx, refOf(op.To), m, a.key(op, e.token))
	case Cancel:
		return Reply{}, refOf(op.To).Cancel(a.ctx)
	}
	return Reply{}, a.changeOwn(e, m)
}

func (a actor) post(to process, key string, op *Op, m Message) error {
	opts := postOptions(op, m.Token)
	if op.keyed() {
		opts = append(opts, a.key(op, m.Token))
	}
	if !op.has(InTx) {
		if placeInternals.InTurn(placeInternals.JoinTurn(a.ctx)) != (a.self != nil) {
			return fmt.Errorf("place.InTurn is wrong for %v", op)
		}
		return to.post(a.ctx, key, m, opts...)
	}
	return a.node.service.DB.Update(a.ctx, func(tx *db.Tx) error {
		return to.postTx(tx, key, m, opts...)
	})
}

func (a actor) enqueue(job *place.Job[Message], op *Op, m Message) error {
	opts := postOptions(op, m.Token)
	switch {
	case a.self != nil && !op.has(Transacted):
		return job.Add(a.self, m, opts...)
	case op.has(Natural):
		return job.Enqueue(a.ctx, m, append(opts, a.key(op, m.Token))...)
	case op.has(Once):
		return job.EnqueueOnce(a.ctx, a.key(op, m.Token), m, opts...)
	}
	return job.Enqueue(a.ctx, m, opts...)
}

// changeOwn performs an op that only a turn can.
func (a actor) changeOwn(e *effect, m Message) error {
	w, b, op := a.node.w, a.node.build, e.op
	switch op.Do {
	case Remind:
		return b.processes[declarationOf(a.execution.process)].remind(a.self, nameOf(op, m.Token), op, m)
	case Timer:
		b.processes[declarationOf(a.execution.process)].castAfter(a.self, op.Wait, m)
	case Append:
		return a.appendEntry(e, m)
	case Edit:
		return a.editEntry(e)
	case Claim:
		if !w.isFixed() { // a post that claims a taken value fails until the program is fixed
			a.state.core().Seat = op.Value
			w.noteClaim()
		}
	case Put:
		a.state.put(op.Value)
	case Delete:
		w.locked(func() { a.execution.deletes = true })
		return place.Delete(a.self)
	default:
		panic(fmt.Sprintf("a turn cannot perform %v", op))
	}
	return nil
}
