// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// postCall is one attempt at a post, without the type of its receiver.
type postCall struct {
	Stream     string
	Seq, Floor store.Seq
	ID, Name   string
	Fields     int
	Data       []byte
	Carried    string `etf:",omitempty"`
	Failures   int    `etf:",omitempty"`
	Reminder   bool   `etf:",omitempty"` // the message is stored as that of a reminder
	// Deaths is the sender's count of crashes: see courier.countCrash.
	Deaths   int  `etf:",omitempty"`
	Own      bool `etf:",omitempty"` // the receiver is its sender
	IfExists bool `etf:",omitempty"` // see store.Item
	Cast     bool `etf:",omitempty"` // it was sent as a cast, which is what interceptors see
	// After is the cast of the same stream that must precede it, if the order of attempts does not ensure that.
	After store.Seq `etf:",omitempty"`
	// See lineage.
	Origin   []byte `etf:",omitempty"`
	Instance string `etf:",omitempty"`
	Repeat   []byte `etf:",omitempty"` // see post_repeat.go
	// Hold is how long after this attempt a state machine may keep the post. Awaits says
	// that the attempt waits for the result of a post that is held already. See machine_posts.go.
	Hold   time.Duration `etf:",omitempty"`
	Awaits bool          `etf:",omitempty"`
	// Session and Commit are the witness of the commit that has the post, on an external engine. Timeout is that of the
	// attempt, from which the receiver knows the age of the witness.
	Session, Commit uint64        `etf:",omitempty"`
	Timeout         time.Duration `etf:",omitempty"`
	// Failed is the time of the last failure that the sender has recorded. Inherited says that the attempt is the first
	// of a holder that may lack the result of the one before, or of a handoff. See post_unanswered.go.
	Failed    int64 `etf:",omitempty"`
	Inherited bool  `etf:",omitempty"`

	Anchor string `etf:",omitempty"` // see store.Item
}

// callOf returns the part of a postCall that is the same for each way to send an item.
func callOf(i *store.Item, witness external.Witness) postCall {
	return postCall{
		ID:       cmp.Or(i.Cause, i.ID),
		Name:     i.Name,
		Fields:   i.Fields,
		Data:     i.Data,
		Carried:  i.Carried,
		Failures: i.Attempts,
		Reminder: i.Reminder,
		Deaths:   i.Deaths,
		Own:      i.From == receiverName(i.To, i.Key),
		IfExists: i.IfExists,
		Anchor:   i.Anchor,
		Cast:     i.Urgent && i.From != "",
		Origin:   i.Origin,
		Instance: i.Instance,
		Repeat:   i.Repeat,
		Session:  witness.Session,
		Commit:   witness.Seq,
		Failed:   i.Failed,
	}
}

func (m postCall) delivery() store.Delivery { return store.Delivery{Stream: m.Stream, Seq: m.Seq} }

// delivery is the call that delivers a post. Its reply waits for the commit that records it. It is not
// banyan.Idempotent, because the courier must see each death of a receiver's node.
type delivery[S any] struct{ Post postCall }

func (delivery[S]) MessageLabel() string { return "post" }

func (m delivery[S]) WrappedName() string { return m.Post.Name }

// deliverer sends a delivery to the process of a declaration with the given key. isNew is false for a repeat.
type deliverer func(ctx context.Context, key string, m postCall, timeout time.Duration) (isNew bool, _ error)

func delivererOf[S any](dest func(key string) banyan.Dest[S]) deliverer {
	banyan.RegisterCall[delivery[S]]("%banyan_post")
	banyan.RegisterCast[handoff[S]](handoffName)
	return func(ctx context.Context, key string, m postCall, timeout time.Duration) (bool, error) {
		return banyan.Call(ctx, dest(key), delivery[S]{m}, banyan.Timeout(timeout))
	}
}

// errInbox is the answer of a receiver that cannot tell whether it has had a post. Any other answer with an error
// proves that the post has not taken effect.
var errInbox = errors.New("the receiver cannot read its inbox")

func (m delivery[S]) Call(state S, self *banyan.Self) (bool, error) {
	a := activationOf(self)
	if a == nil {
		return false, errInbox
	}
	if a.machine != nil {
		return m.deliverTo(a.machine, state, self)
	}
	return m.deliver(a, state, self)
}

func (m delivery[S]) deliver(a *activation, state S, self *banyan.Self) (isNew bool, _ error) {
	message, err := unwrapOnce(m.Post.Name, m.Post.Fields, m.Post.Data)
	if err != nil {
		return false, err
	}
	m.Post.Name = message.Name
	m.Post.Fields, m.Post.Data = message.Fields, message.Data
	needsRecord, err := a.needsRecord(m.Post)
	if err != nil {
		return false, fmt.Errorf("%w: %s", errInbox, guard.ErrorText(err))
	}
	handle := func() error {
		if needsRecord && a.Absent() != nil {
			return nil
		}
		if m.Post.Reminder {
			handle, err := a.format.decodeReminder(store.Reminder{Name: carriedMark + m.Post.Carried, Message: m.Post.Name, Data: m.Post.Data})
			if err != nil {
				return otherBuildError{err}
			}
			return a.machine.runStep(func() error { return handle(state, self) })
		}
		l, ok := leftover.New[S](m.Post.Name, m.Post.Fields)
		if !ok {
			return otherBuildError{fmt.Errorf("node %s has not registered the cast %q for %v", self.Node().Name(), m.Post.Name, reflect.TypeFor[S]())}
		}
		if err := itemcodec.DecodeValue(m.Post.Data, reflect.ValueOf(l.Note)); err != nil {
			return err
		}
		note := l.Note.(banyan.Note[S])
		if turn.NeedsServer(note) && a.Absent() != nil {
			return nil
		}
		cast := func() error { return note.Cast(state, self) }
		if carry.Users.Load() == 0 {
			return a.machine.runStep(cast)
		}
		kind := "post"
		if m.Post.Cast {
			kind = "cast"
		}
		return a.machine.runStep(func() error {
			return hooks.Handle(self, kind, reflect.ValueOf(note).Elem().Interface(), carry.Set(m.Post.Carried), cast)
		})
	}
	return a.receive(m.Post, func() error { return a.calls.handleOnce(message, handle) })
}

// hasStaged reports whether a post has been handled by a turn that is not durable yet.
func (a *activation) hasStaged(id store.Delivery) bool {
	a.mu.Lock()
	staged := slices.ContainsFunc(a.batches, func(b batch) bool { return slices.Contains(b.Delivered, id) })
	a.mu.Unlock()
	return staged || slices.Contains(a.work().changes.Delivered, id)
}

// hasCommitted reports whether the inbox has a post. Call hasStaged first, because a save may end in between.
func (a *activation) hasCommitted(id store.Delivery, floor store.Seq) (bool, error) {
	if a.tenure.store.IsNew(id, floor) {
		return false, nil
	}
	var committed bool
	if err := aside(a.self, func(ctx context.Context) (err error) {
		committed, err = a.tenure.store.Delivered(ctx, id, floor)
		return err
	}); err != nil {
		return false, err
	}
	return committed, nil
}

// receive runs the handler of a post, unless that has taken effect already.
func (a *activation) receive(m postCall, handle func() error) (isNew bool, err error) {
	id := m.delivery()
	if err := a.asTarget().checkRows("a post"); err != nil {
		return false, fmt.Errorf("%w: %w", errInbox, err)
	}
	if a.hasStaged(id) {
		return false, nil
	}
	switch committed, err := a.hasCommitted(id, m.Floor); {
	case err != nil:
		return false, fmt.Errorf("%w: %s", errInbox, guard.ErrorText(err))
	case committed:
		a.createsNothing()
		return false, nil
	}
	if err := a.tenure.unanswered.take(m); err != nil {
		a.createsNothing()
		return false, err
	}
	if deadline, ok := a.self.Deadline(); ok {
		dbHooks.Adopt(a.tenure.p.db, external.Witness{Session: m.Session, Seq: m.Commit}, m.Timeout-time.Until(deadline))
	}
	second, receipts, err := a.calls.checkRepeat(m)
	switch {
	case errors.Is(err, errDiverged):
		handle = func() error { return Permanent(errDiverged) }
	case err != nil:
		return false, fmt.Errorf("%w: %s", errInbox, guard.ErrorText(err))
	case second:
		handle = func() error {
			a.createsNothing()
			return nil
		}
	case m.Deaths >= retry.MaxCrashes:
		handle = func() error { return Permanent(errors.New(retry.Crash.Text)) }
	}
	if m.Deaths > 0 { // an earlier release may have left its own count
		a.tenure.store.Forget([]store.Key{store.PostAttemptRow(a.key, deriveID(m.ID, m.Instance))}, func(error) {})
	}
	a.work().atomic, a.work().attempt = true, m.Failures+1
	a.work().causedBy(m.ID, lineage{string(m.Origin), m.Instance})
	a.cause.Load().inheritRepeat(m)
	began := time.Now()
	// A crash would fail this call just like one of a later turn, which leaves the sender in doubt.
	if p := guard.Call(func() { err = failure.Usable(handle()) }); p != nil {
		logqueue.Of(a.tenure.p.node).Error("handler of a post panicked", "name", a.name, "message", m.Name, "panic", p.Value, "stack", p.Stack)
		a.work().restart, err = true, &banyan.PanicError{Value: p.Value}
	}
	if err != nil {
		a.work().turnFailed(err)
		err = postFailureOf(err)
		if deadline, ok := a.self.Deadline(); ok && !time.Now().Before(deadline) {
			a.tenure.unanswered.add(id, err, time.Since(began))
		} else {
			a.tenure.unanswered.addAnswered(m, err)
		}
		return false, err
	}
	if a.hasPostponed() { // this function runs again
		return true, nil
	}
	a.work().changes.Delivered = append(a.work().changes.Delivered, id)
	a.work().addReceipts(receipts...)
	return true, nil
}
