// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
)

// construct is the constructor of every process.
func (n *node) construct(ctx context.Context, self *banyan.Self) error {
	w := n.w
	w.mu.Lock()
	w.checkHolder(n, place.Token(self))
	delay := w.slowStarts[place.Key(self)]
	delete(w.slowStarts, place.Key(self))
	w.mu.Unlock()
	if delay >= stall {
		defer w.during(&w.noises, string(SlowStart))()
	}
	return sleepFor(ctx, delay)
}

// holder is an incarnation that has used a fencing token.
type holder struct {
	token db.Token
	node  *node
}

// checkHolder checks that tokens only increase, and that no two are valid at a time. mu must be held.
func (w *world) checkHolder(n *node, t db.Token) {
	if !t.Valid() || n.state == nodeGone {
		return
	}
	holders := w.holders[t.Name()]
	for _, other := range holders {
		valid := other.node.state != nodeGone && other.token.Valid()
		if other.token.Value() > t.Value() || other.token.Value() < t.Value() && valid {
			w.fail(twoHolders, w.restoreFacts(), "%v is valid on node %d at %v, after %v on node %d",
				t, n.number, now(), other.token, other.node.number)
		}
	}
	if !slices.ContainsFunc(holders, func(h holder) bool { return h.token.Value() == t.Value() }) {
		w.holders[t.Name()] = append(holders, holder{t, n})
	}
}

// handle is the handler of every call, cast, post and reminder.
func (n *node) handle(s state, self *banyan.Self, m Message) (Reply, error) {
	machine, isMachine := s.(*Gate)
	if m.Ping {
		if isMachine {
			machine.Next(machine.State() + 1)
		}
		if !m.ReadOnly {
			s.core().Pings++
		}
		return Reply{Execution: s.core().Head, Fence: place.Token(self).Value()}, nil
	}
	if op := n.w.plan.op(m.Token); op != nil && op.repeats() {
		due, err := nextRound(s.core(), self, op, &m)
		if !due {
			n.w.checkExtraRound(op, m.Token)
		}
		if err != nil || !due {
			return Reply{}, err
		}
	}
	if m.Failed {
		m.Token = m.Token.failure()
	}
	e, err := n.begin(turnRole, m)
	if err != nil {
		return Reply{}, err
	}
	if isMachine && e.outcome != Postpone {
		machine.Next(machine.State() + 1)
	}
	t := &turn{actor{node: n, ctx: self, self: self, state: s, execution: e}, m}
	t.describe()
	if e.op.Takes >= stall && !t.harmless() {
		defer n.w.during(&n.w.noises, "stall")()
	}
	reply, err := t.run()
	if e.outcome == Postpone {
		n.w.finish(e, errPostponed)
	} else {
		n.w.finish(e, err)
	}
	return reply, err
}

// nextRound gives each occurrence of a repeating reminder its own token, and cancels the reminder at the last.
func nextRound(c *Core, self *banyan.Self, op *Op, m *Message) (due bool, err error) {
	first, round := m.Token, c.Rounds[string(m.Token)]
	if round+1 >= op.times() {
		err = place.Remind(self, nameOf(op, first), time.Time{}, nil)
	}
	if round >= op.times() { // a dead letter of it was retried
		return false, err
	}
	if c.Rounds == nil {
		c.Rounds = map[string]int{}
	}
	c.Rounds[string(first)]++
	_, n := first.parts()
	m.Token = newToken(op.ID, n+round)
	return true, err
}

// checkExtraRound is called for a repeating reminder that fires after it has canceled itself.
func (w *world) checkExtraRound(op *Op, t token) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.deadLetters) == 0 && len(w.restores) == 0 && w.successes(op) <= 1 {
		w.fail(revokedRan, w.factsOf(t), "%s has fired at %v, after its last round", t, now())
	}
}

// turn is an execution in a process.
type turn struct {
	actor
	message Message
}

// harmless reports whether the turn's wait holds up no process.
func (t *turn) harmless() bool {
	op := t.execution.op
	return op.has(Deferred) && op.Takes <= 2*second && t.node.w.plan.parents[op.ID] == nil
}

// describe fills in the execution, and checks the state that the turn has found.
func (t *turn) describe() {
	w, e := t.node.w, t.execution
	found, cause, carried := t.state.view(), place.TurnID(t.self), carriedBy(t.self)
	w.mu.Lock()
	defer w.mu.Unlock()
	_, n := e.token.parts()
	switch {
	case t.message.Failed:
		e.process = w.plan.senderOf(e.op)
	case e.op.has(Scattered):
		e.process = addressOf(e.op, n)
	default:
		e.process = w.plan.hostOf(e.op)
	}
	traits := traitsOf(e.process)
	// A process that does not roll back must fail before it changes anything.
	failsFirst := !traits.atomic && e.op.Do == Call && e.outcome != Success && !e.op.has(Deferred) || e.outcome == Postpone
	e.changes = declarationOf(e.process) != relay && !t.message.ReadOnly && !t.message.Idempotent && !failsFirst
	e.previous = found.head
	e.cause = cause
	w.checkHolder(t.node, place.Token(t.self))
	w.checkCarried(e, carried)
	w.checkView(stateDiffers, e.process, found)
	if t.message.IfExists && found.head == 0 {
		w.fail(stateDiffers, []string{string(IfExists)}, "%v runs although its entity does not exist", e)
	}
	if found.head == 0 && traits.keyed && w.isOwnWork(e) {
		w.fail(stateDiffers, nil, "%v has brought back the entity that has added it", e)
	}
	if _, key := splitAddress(e.process); traits.keyed && key != place.Key(t.self) {
		w.fail(stateDiffers, nil, "%v runs for the key %q", e, place.Key(t.self))
	}
}

// isOwnWork reports whether a turn handles what an earlier change of its process has added: a post or a cast to
// itself, a reminder, a timer, or the result of a job. mu must be held.
func (w *world) isOwnWork(e *execution) bool {
	if slices.Contains([]Verb{Remind, Timer, Answer}, e.op.Do) || e.report != nil {
		return true
	}
	sender := w.execution(e.from)
	sent := e.op.Do == Post || e.op.Do == Cast
	return sent && sender != nil && sender.role == turnRole && sender.process == e.process && sender.changes
}

func (t *turn) run() (Reply, error) {
	e, op := t.execution, t.execution.op
	reply := Reply{Execution: e.id}
	switch {
	case t.message.Failed:
		return reply, t.change(nil)
	case e.outcome == Postpone:
		return Reply{}, t.state.(*Gate).Postpone()
	case op.has(Deferred):
		t.deferReply(reply)
		return Reply{}, t.change(nil)
	case !traitsOf(e.process).atomic && op.Do == Call && e.outcome != Success:
		return Reply{}, t.node.conclude(t.self, e)
	}
	if err := t.change(op.Body); err != nil {
		return Reply{}, err
	}
	if t.isSpedUp() {
		return reply, t.node.conclude(t.self, e)
	}
	if op.has(SlowReply) {
		reply.Text = slowText{op.Takes}
		t.node.w.locked(func() {
			t.node.w.noises = append(t.node.w.noises, &period{now(), now() + op.replyTime(), string(SlowReply)})
		})
	} else if !op.has(SlowStart) {
		sleep(op.Takes) // like most handlers, it ignores its context
	}
	return reply, t.node.conclude(t.self, e)
}

// isSpedUp reports whether the fixed program no longer stalls in this turn. Its reply is not stored, so a caller with a
// shorter timeout could never succeed.
func (t *turn) isSpedUp() bool {
	e := t.execution
	stored := traitsOf(e.process).durable && !e.op.has(ReadOnly)
	return !stored && e.op.Takes >= stall && t.node.w.isFixed()
}

// change adds the turn to the chain of its state, and performs its effects.
func (t *turn) change(body []*Op) error {
	w, e := t.node.w, t.execution
	if !e.changes {
		return t.performAll(body, e.token)
	}
	core := t.state.core()
	core.Head = e.id
	core.Turns++
	t.state.stamp()
	// A Saved process would store the error of a call, so that a retry could never succeed.
	t.persistent = !traitsOf(e.process).atomic && e.op.Do == Call
	err := t.performAll(body, e.token)
	if w.plan.volatile[e.process] {
		err = errors.Join(err, t.node.build.recorder.Add(t.self, e.id))
	}
	after := t.state.view()
	w.locked(func() { e.view = after })
	return err
}

// deferReply performs the body in a goroutine of the process.
func (t *turn) deferReply(reply Reply) {
	later := banyan.Defer[Reply](t.self)
	e := t.execution
	t.self.Go(func(ctx context.Context) error {
		outside := actor{node: t.node, ctx: ctx, execution: e, persistent: true}
		err := errors.Join(outside.performAll(e.op.Body, e.token), sleepFor(ctx, e.op.Takes))
		switch {
		case err != nil: // the process is stopping
		case e.outcome == Success:
			_ = later.Reply(reply) // the caller may have given up
		default:
			_ = later.Fail(errRefused)
		}
		return nil
	})
}

// checkView compares a state with what its last turn has left. mu must be held.
func (w *world) checkView(symptom Symptom, process string, got view) {
	want := view{note: got.note}
	if last := w.execution(got.head); last != nil {
		if last.process != process {
			w.fail(symptom, nil, "%s has the state of %v", process, last)
		}
		want = last.view
		want.note = w.lastNote(last)
	}
	// An operator's edit on a build that lacks a field may drop it.
	if got.note < 0 || w.edited[process] {
		want.note = got.note
	}
	if got != want || got.total != got.sum || got.amount != got.turns {
		w.fail(symptom, w.restoreFacts(), "%s has %+v at %v, want %+v", process, got, now(), want)
	}
}

// lastNote returns the last turn of a chain that has run on a build with the field Note, or 0.
func (w *world) lastNote(e *execution) int {
	for ; e != nil; e = w.execution(e.previous) {
		if e.view.note >= 0 {
			return e.id
		}
	}
	return 0
}

// replyTime bounds how long a process marshals a SlowReply after its handler has returned: it is stored, and sent.
func (op *Op) replyTime() Duration { return 3 * op.Takes }
