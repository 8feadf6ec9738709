// SPDX-License-Identifier: Apache-2.0

package statem

import (
	"errors"

	"github.com/banyan-go/banyan"
)

// What a machine is told, or ends with.
var (
	// ErrTooManyPostponed is the answer to a call that cannot be postponed because as many events wait as may. It is a
	// banyan.ErrMailboxFull.
	ErrTooManyPostponed error = tooMany{}
	// ErrMisplaced ends a machine that changes its state, postpones or inserts where that cannot be: in Enter, or, for
	// Postpone, in the constructor. In an entity it fails the turn.
	ErrMisplaced = errors.New("not allowed here")
)

type tooMany struct{}

func (tooMany) Error() string        { return "too many postponed events" }
func (tooMany) Is(target error) bool { return target == banyan.ErrMailboxFull }

// Enterer is what a machine's type may have to be told when it enters a state: at its start, when the state changes, and
// on Repeat. from is the state before (at the start, and on Repeat, the same one). Enter may set time-outs, send and stop;
// it may not change the state, postpone or insert. An error ends the machine; in an entity it is the error of the
// message. OTP: state enter calls.
//
// An entity enters its first state once, with the first message that writes; a singleton or a child of a tree, when it
// first starts. An entity that was stored before its type had a Machine or Enter counts as having entered: use Repeat.
type Enterer[St comparable] interface {
	Enter(self *banyan.Self, from St) error
}

// Machine makes the struct that embeds it a state machine, with states of type St. Set it by In. Its methods and the
// functions of this package that take the machine are for its own handlers, its constructor and its Enter; what they say
// holds when the handler has returned without an error.
//
// In JSON and in a message, a Machine is a field "Machine" with its state. A copy has only that state. A handler that
// assigns another Machine has the effect of Next.
// It keeps the named timeouts, and cannot call Postpone afterward. In Enter, another state is [ErrMisplaced].
type Machine[St comparable] struct {
	visible[St] // first: see typereg.MachineState

	limits banyan.Limits `etf:"-"` // of the postponed events
	link   link[St]      `etf:"-"`
}

// visible is what encoders see of a Machine. The method State hides its field from programs.
type visible[St comparable] struct {
	// State is the next state from the moment a handler sets it, so that a reply shows it.
	State St `json:"Machine"`
}

// link leads from a Machine to its engine. It is nil until that is needed.
type link[St comparable] struct{ engine *engine[St] }

// Clone keeps the engine out of messages.
func (link[St]) Clone() link[St] { return link[St]{} }

// embeds is any type that embeds a Machine.
type embeds interface{ base() base }

// base is what the functions of this package need of a Machine, whatever its states are.
type base interface {
	insert(banyan.Message, error)
	order(order[banyan.Message], error)
}

func (m *Machine[St]) base() base { return m }

// Option changes a machine: Postponed.
type Option func(*options)

type options struct{ limits banyan.Limits }

// Postponed bounds the events that may wait for another state: 10,000 and 64 MiB by default. Past it a call is
// answered ErrTooManyPostponed, and a cast or plain message is dropped, with one log record. Calls whose callers
// have given up make room.
// In an entity, a post, a stored cast, a reminder or an inserted event also fails with ErrTooManyPostponed.
func Postponed(l banyan.Limits) Option { return func(o *options) { o.limits = l } }

// In gives a machine that begins in a state, to be embedded.
func In[St comparable](initial St, opts ...Option) Machine[St] {
	var o options
	for _, f := range opts {
		f(&o)
	}
	l := &o.limits
	if l.Messages == 0 {
		l.Messages = 10_000
	}
	if l.Bytes == 0 {
		l.Bytes = 64 << 20
	}
	return Machine[St]{visible: visible[St]{initial}, limits: o.limits}
}

// State is the state that the machine is in. In a handler that has called Next it is still the old one.
func (m *Machine[St]) State() St {
	if e := m.link.engine; e != nil && e.machine == m && e.phase == handling {
		return e.core.state
	}
	return m.visible.State
}

// Next sets the state that the machine goes to when the handler has returned. If that is another one, it is entered,
// postponed events are tried again, and the state time-out is cancelled. In a constructor, and in the Restore method of
// an entity, it sets the state at once. OTP: next_state.
// A reply shows the new state, but is made before Enter runs. In Terminate of an entity, Next has no effect.
func (m *Machine[St]) Next(s St) {
	switch e := m.engine(); {
	case e.phase == entering:
		e.wrong("Next in Enter")
	case e.phase == resting && e.saving != nil: // as in Terminate: no transition follows, so the state must not be saved
	default:
		m.visible.State = s
	}
}

// Repeat has the present state entered again, without any other effect of a change. OTP: repeat_state.
func (m *Machine[St]) Repeat() {
	e := m.engine()
	if e.phase == entering {
		e.wrong("Repeat in Enter")
		return
	}
	e.said.repeat = true
}

// Postpone has the present event handled again after the next change of state, before newer ones. The reply of a call
// stays open meanwhile: return the error that Postpone gives, and any value. The error is ErrTooManyPostponed, for a call,
// a post or a reminder, or banyan.ErrWrongTicket if the handler has deferred the reply. OTP: the action postpone.
func (m *Machine[St]) Postpone() error { return m.engine().postpone() }

// CancelStateTimeout cancels the state time-out, if it runs.
func (m *Machine[St]) CancelStateTimeout() { m.cancel(timerKey{kind: stateTimer}) }

// CancelEventTimeout cancels the event time-out that the same handler has set; any event does so too.
func (m *Machine[St]) CancelEventTimeout() { m.cancel(timerKey{kind: eventTimer}) }

// CancelTimeout cancels the time-out of that name, if it runs. In an entity, place.Cancel does not cancel it.
func (m *Machine[St]) CancelTimeout(name string) { m.cancel(timerKey{namedTimer, name}) }

func (m *Machine[St]) cancel(k timerKey) {
	m.order(order[banyan.Message]{key: k, op: cancelTimer}, nil)
}

func (m *Machine[St]) insert(event banyan.Message, err error) {
	switch e := m.engine(); {
	case err != nil:
		e.fail(err)
	case e.phase == entering:
		e.wrong("Insert in Enter")
	default:
		e.said.inserts = append(e.said.inserts, event)
	}
}

func (m *Machine[St]) order(o order[banyan.Message], err error) {
	e := m.engine()
	if err != nil {
		e.fail(err)
		return
	}
	e.said.orders = append(e.said.orders, o)
}
