// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/plaintext"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/typereg"
)

// Exit reasons. A process that ends with nil or ErrNormal, ErrShutdown or Shutdown(...) ended as it should; any other
// reason is a crash. They are Erlang's and keep their meaning on the wire.
var (
	ErrNormal       = errors.New("normal")
	ErrShutdown     = errors.New("shutdown")
	ErrKill         = errors.New("kill")          // given to SendExit: cannot be trapped
	ErrKilled       = errors.New("killed")        // what links and monitors hear of a process that got ErrKill
	ErrNoProcess    = errors.New("no process")    // there is no such process, or no longer
	ErrNoConnection = errors.New("no connection") // the node cannot be reached, or the link to it broke
)

// Outcomes of a call or send, besides the server's own errors. What happened to the message is told by two more that
// these wrap: errors.Is(err, ErrNotDelivered) means that it surely was not handled and may be sent again.
var (
	// ErrNotDelivered: no handler has seen the message, nor will.
	ErrNotDelivered = errors.New("not delivered")
	// ErrDied: the server ended while it handled the call, which may have had effects; or the link to its node broke, which
	// is ErrNoConnection too.
	ErrDied = errors.New("process died in the call")
	// ErrReplyLost: the call was handled, but its reply cannot be brought to the caller, most often because its type is not
	// registered: see RegisterType. Sent again, the message would be handled twice.
	ErrReplyLost = errors.New("the call was handled, but its reply is lost")
	// ErrTimeout: the deadline passed. The message may have been handled, or may yet be, unless ErrNotDelivered too.
	// It is context.DeadlineExceeded as well.
	ErrTimeout error = timeoutError{}
	// ErrMailboxFull: the receiver has as many messages, or bytes, queued as it may. Slow down, or drop.
	ErrMailboxFull = errors.New("mailbox full")
	// ErrNodeBusy: the node's byte budget for queued messages is used up.
	ErrNodeBusy = errors.New("byte budget of the node for queued messages is used up")
	// ErrNotUnderstood: the receiver has no handler for this type of message.
	ErrNotUnderstood = errors.New("message not understood")
	// ErrCallingSelf: a process called itself, which could only time out.
	ErrCallingSelf = errors.New("a process cannot call itself")
	// ErrNoNode: neither the context nor the target says which node is calling. Use node.Context(ctx).
	ErrNoNode = errors.New("the context carries no node: use node.Context(ctx), or self inside a handler")
	// ErrNameTaken: another process has the name.
	ErrNameTaken = errors.New("name is taken")
	// ErrNotRegistered: the message type has no wire name, so it cannot go to another node. Use RegisterCall and the like.
	ErrNotRegistered = errors.New("type is not registered for the wire")
	// ErrLinkFull: a link's buffer has no room (a transport's answer; callers wait instead of seeing it, but for NoWait).
	ErrLinkFull = errors.New("link buffer full")
	// ErrNodeStopped: the node has stopped, or is stopping.
	ErrNodeStopped = errors.New("node stopped")
	// ErrTooManyProcesses: the node has as many processes as MaxProcesses allows.
	ErrTooManyProcesses = errors.New("too many processes")
	// ErrStuck: a handler did not return after its process was killed.
	ErrStuck = errors.New("handlers did not return")
	// ErrGoexit: runtime.Goexit was called in a handler.
	ErrGoexit = errors.New("runtime.Goexit was called in a handler")
	// ErrWrongTicket: Defer was asked for a ticket of another type than the call's reply, or outside of a call.
	ErrWrongTicket = errors.New("deferred reply of the wrong type")
	// ErrBadArgument: an argument is not what the function takes. It is Erlang's badarg.
	ErrBadArgument = errors.New("bad argument")
)

type timeoutError struct{}

func (timeoutError) Error() string        { return "timeout" }
func (timeoutError) Timeout() bool        { return true }
func (timeoutError) Is(target error) bool { return target == context.DeadlineExceeded }

// OpError says what was tried with whom. errors.Is and errors.As see through it.
type OpError struct {
	Op   string // call, cast, send, spawn...
	To   string // the target: a pid, or name@node
	What string // the type of the message, may be empty
	Err  error
}

// Error is "op to (what): cause".
func (e *OpError) Error() string {
	s := e.Op
	if e.To != "" {
		s += " " + e.To
	}
	if e.What != "" {
		s += " (" + e.What + ")"
	}
	return s + ": " + e.Err.Error()
}

// Unwrap gives the cause.
func (e *OpError) Unwrap() error { return e.Err }

// ProcessError is what a caller gets when the process it called ended before it answered. It is also what he gets when the
// link to the other node broke meanwhile: Reason is ErrNoConnection then, and the process may well live.
type ProcessError struct {
	PID       PID
	Reason    error // why it ended; nil is normal
	Delivered bool  // the handler had begun: it may have had effects
}

// Error tells whether the handler had begun.
func (e *ProcessError) Error() string {
	if e.Delivered && e.Reason == ErrNoConnection {
		return "connection lost in the call"
	}
	if e.Delivered {
		return fmt.Sprintf("process died in the call: %v", reasonOrNormal(e.Reason))
	}
	return fmt.Sprintf("process died before the call: %v", reasonOrNormal(e.Reason))
}

// Unwrap gives the exit reason, and ErrDied or ErrNotDelivered. The reason may be the end of another call, made by the
// process that died: what that says of its own delivery does not count here.
func (e *ProcessError) Unwrap() []error {
	reason := internals{}.Nested(reasonOrNormal(e.Reason))
	if e.Delivered {
		return []error{reason, ErrDied}
	}
	return []error{reason, ErrNotDelivered}
}

func reasonOrNormal(err error) error {
	if err == nil {
		return ErrNormal
	}
	return err
}

// PanicError is the exit reason of a process that panicked.
type PanicError struct {
	Value string // what was panicked with, printed
	Stack string // where
	Err   error  // the value, if it was an error
}

// Error is the panic's value; the stack is in Stack.
func (e *PanicError) Error() string { return "panic: " + e.Value }

// Unwrap gives the error that was panicked with, if it was one.
func (e *PanicError) Unwrap() error { return e.Err }

// TermError is an exit reason or error that came as an Erlang term without a Go meaning. It goes back as the same term.
type TermError struct {
	Term any
	// Answer says that a process which ends with it did not crash: this is what it was started to find out, for who
	// monitors it. It is not logged. It does not travel.
	Answer bool

	class string `etf:"-" place:"-"` // see package errclass
}

// Error prints the term in Erlang's syntax. An atom, a binary or a charlist alone is printed as its text.
func (e *TermError) Error() string {
	if terms := typereg.Terms.Load(); terms != nil {
		return plaintext.Of(terms.Text(e.Term))
	}
	return plaintext.Of(fmt.Sprintf("%v", e.Term))
}

// Is is like [RemoteError.Is], for an error whose code this node has not registered.
func (e *TermError) Is(target error) bool { return typereg.MatchError(e.class, target) }

// RemoteError is an error of another Go node, or a stored one, whose type is not registered. It has the text of the
// original. Between Go nodes it also keeps the sentinels in its chain: see [RemoteError.Is]. A reply keeps what
// place.Classify says of it.
type RemoteError struct {
	Text string

	class string `etf:"-" place:"-"` // see package errclass
}

// Error is the text.
func (e *RemoteError) Error() string { return e.Text }

// Is reports whether the original error has matched target. An unregistered target matches by its type, text and
// fields. A text alone never matches a sentinel of Banyan, or one that it acts on, such as io.EOF.
func (e *RemoteError) Is(target error) bool { return typereg.MatchError(e.class, target) }

type shutdownError struct{ reason error }

// Shutdown is the exit reason {shutdown, Reason}: an orderly end that says more. errors.Is(it, ErrShutdown) holds.
func Shutdown(reason error) error { return &shutdownError{reasonOrNormal(reason)} }

func (e *shutdownError) Error() string        { return "shutdown: " + e.reason.Error() }
func (e *shutdownError) Is(target error) bool { return target == ErrShutdown }
func (e *shutdownError) Unwrap() error        { return e.reason }

// ShutdownReason gives what was wrapped by Shutdown.
func ShutdownReason(err error) (reason error, ok bool) {
	s, ok := err.(*shutdownError)
	if !ok {
		return nil, false
	}
	return s.reason, true
}

// Abnormal reports whether an exit reason is a crash: anything but normal, shutdown and {shutdown, _}.
func Abnormal(reason error) bool {
	if reason == nil || reason == ErrNormal || reason == ErrShutdown {
		return false
	}
	_, ok := reason.(*shutdownError)
	return !ok
}

// notDelivered marks an error as safe to send again.
type notDelivered struct{ err error }

func (e *notDelivered) Error() string   { return e.err.Error() }
func (e *notDelivered) Unwrap() []error { return []error{e.err, ErrNotDelivered} }

// NestedError is an error that came of a call of somebody else: a server called another one, and answered with what that came
// to. Text and meaning are those of Err, but for what the runtime said of that other call: errors.Is finds neither
// ErrNotDelivered nor ErrDied, and errors.As no ProcessError. So they always speak of the call at hand.
type NestedError struct{ Err error }

// Error is the text of Err.
func (e *NestedError) Error() string { return e.Err.Error() }

// Is looks into Err.
func (e *NestedError) Is(target error) bool {
	if _, ok := target.(*notDelivered); ok || target == ErrNotDelivered || target == ErrDied {
		return false
	}
	return errors.Is(e.Err, target)
}

// As looks into Err.
func (e *NestedError) As(target any) bool {
	if _, ok := target.(**ProcessError); ok {
		return false
	}
	return errors.As(e.Err, target)
}

// Nested gives the error of a server, or another function of a user, as the answer to a call: a NestedError if something in it
// could be taken for the runtime's word on that call, else err itself. The runtime does so with each answer; it is for packages
// that carry answers in their own way.
func (internals) Nested(err error) error {
	err = finite(err)
	switch e := err.(type) {
	case nil, *NestedError:
		return err
	case *notDelivered:
		return internals{}.Nested(e.err)
	case *OpError, *ProcessError:
		return &NestedError{err}
	}
	if err == ErrNotDelivered || err == ErrDied {
		return &NestedError{err}
	}
	nested := false
	guard.Call(func() { // what users' errors unwrap to
		nested = errors.Is(err, ErrNotDelivered) || errors.Is(err, ErrDied) || errors.Is(err, turn.ErrRetryAfter)
	})
	if nested {
		return &NestedError{err}
	}
	return err
}

// undelivered marks an error as the runtime's word that the message was not handled. err may be why the sender is to end,
// and that what a call of somebody else came to.
func undelivered(err error) error {
	for _, u := range undeliveredErrors {
		if err == u.err {
			return u
		}
	}
	return &notDelivered{internals{}.Nested(err)}
}

// undeliveredErrors are the usual ones: made once, and known on the wire.
var undeliveredErrors = []*notDelivered{{ErrNoProcess}, {ErrMailboxFull}, {ErrNodeBusy}, {ErrNotUnderstood}, {ErrNodeStopped}}
