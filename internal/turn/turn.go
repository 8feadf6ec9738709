// SPDX-License-Identifier: Apache-2.0

package turn

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/term"
)

// Gate observes the turns of one server and holds its output. Methods run on the server's own turn unless their
// comment says otherwise.
type Gate[P any] interface {
	// Attach runs on the spawner's goroutine when the server has a PID and has not run yet.
	Attach(self P)
	// Enter runs before the constructor and Ready after it. An error fails the start.
	Enter() error
	Ready(state any) error
	// Detach runs on any goroutine, before the server starts a goroutine or hands out its lifetime as a context. If it
	// refuses, it must have killed the server.
	Detach() (allowed bool)

	// Begin opens a turn, or adds a message to the open one. It may refuse a call, which then fails as not
	// delivered, with that error.
	Begin(m Message) (refusal error)
	// Repeated is called for a call with a stamp, after Begin. If it returns true, the gate answers the call, and its
	// handler is not called. It is called again for a call that a banyan.Behaviour has postponed.
	Repeated(r Stamped) bool
	// Absent is called in place of the handler of a message that is only for a server that exists. If it returns an
	// error, a call is answered with that, and a cast is dropped. Otherwise the handler is called.
	Absent() error
	// BeginStep and EndStep bracket the handler of a server that has a banyan.Behaviour. If BeginStep fails, its error
	// replaces the handler. EndStep is only for calls: it gets the handler's error, and returns that of the call.
	BeginStep() error
	EndStep(err error) error
	// End closes the open turn, if there is one. An error stops the server. End is not called after a panic.
	End(o Outcome) error
	// Current identifies the open turn.
	Current() uint64
	// Defer is Current for a handler that defers its reply. deadline is that of the call, or zero.
	// reclaimable says that the gate may answer in place of the handler: see Stamped.Reclaim.
	Defer(deadline time.Time) (turn uint64, reclaimable bool)
	// Keep is called when a banyan.Behaviour has postponed the message that is being handled.
	Keep()
	// Cause returns the cause of the open turn, or nil. It may run on any goroutine.
	Cause() Cause

	// HoldsReplies reports whether the reply of the open turn must go through Reply.
	HoldsReplies() bool
	// Reply takes over the reply to a call that was handled in the given turn. It may run on any goroutine; own says
	// that it runs on the server's turn.
	Reply(r Reply, turn uint64, own bool)
	// HoldsCasts reports whether a cast must go through Cast. to is the state that its handler takes, or nil.
	HoldsCasts(to reflect.Type) bool
	// Cast takes over a message of about size bytes.
	Cast(c Cast, to reflect.Type, size int) error
	// StoreCast is called in place of Cast for a destination that is no Ref. It reports whether the gate makes a durable
	// message of it, which it sends with the context later. If not, the cast goes through Cast.
	StoreCast(later context.Context, dest, message any) (stored bool, _ error)
	// HoldTimer takes over the start or the stop of a timer, or reports false if that takes effect immediately.
	HoldTimer(c TimerChange) bool
	// Flush runs before a blocking call, and returns when all earlier output has left.
	Flush() error

	// Terminating and Terminated bracket Terminate, also for a state that does not have the method.
	Terminating(reason error)
	Terminated(reason error)
	// Exit runs once, on any goroutine, when the server is dead and its names are free. After a kill, a handler may
	// still be running.
	Exit(reason error)
}

// ErrStopping is the refusal of a server that is about to stop. The caller may resend the call to its successor.
var ErrStopping = errors.New("the process is stopping")

// Message describes the message of a turn.
type Message struct {
	Type string // for errors
	// OfPlace says that package place declares the type, as for the delivery of a post.
	OfPlace bool
	// NewCall is a call that no handler has seen yet.
	NewCall bool
	// KeptCall is one that a banyan.Behaviour has postponed, and now runs again.
	KeptCall bool
	ReadOnly bool
	// Continues is what a banyan.Behaviour does after a handler. It is read-only if that handler was.
	Continues bool
	// WireError is why this call or cast could not have come from another node, with the remedy. It is nil for the cast
	// of a timer.
	WireError error
	// Now is the node's monotonic clock. Waited is how long a new call has been in the mailbox, and Left the time until
	// its deadline. All are 0 for other messages, and for a call without a deadline.
	Now, Waited, Left time.Duration
	Stamp             string // of a call, or ""
}

// Outcome is how a turn ended.
type Outcome struct {
	// Err is the error that the handler of a call returned.
	Err error
	// Crash is why the turn did not complete: the handler of a cast failed, or an exit signal interrupted it.
	Crash error
}

// Reply is a reply that has not been sent. Exactly one method must be called, once. None of them blocks, but
// they may run the user's code, unless the reply is [Plain].
type Reply interface {
	Send()
	// Replace answers with err, as if the handler had returned it.
	Replace(err error)
	// Fail tells the caller that the server exited during the call.
	Fail(reason error)
}

// Plain reports whether a reply is certain to call no marshaler and no method of a user's error when it is sent.
func Plain(r Reply) bool {
	p, ok := r.(interface{ Plain() bool })
	return ok && p.Plain()
}

// Cast sends a held message. It may block as banyan.Cast does.
type Cast func() error

// TimerChange is the start or the stop of a timer, which does not fire until the change is settled.
type TimerChange interface {
	// Settle applies the change if its turn has committed, and otherwise undoes it. It must be called once, on any
	// goroutine, and does not block.
	Settle(committed bool)
	// Replaces is called before both changes are undone. It reports whether one of them starts a timer in place of the
	// one that the other stops. The program keeps the new timer, whose Stop then applies to the old one.
	Replaces(other TimerChange) bool
}

// LateFunc receives a cast from another node whose process has exited. It must not block.
type LateFunc func(to term.PID, message any, carried carry.Set)

// Strict is a node-local value in tests. Such a node checks that read-only messages leave the state as it is and that
// messages to Transactional processes can cross nodes. It calls the function if not.
type Strict func(error)

// Verdict is an error of a banyan.Via that explains a failed message better than the failure of the last try.
type Verdict struct{ Err error }

func (v Verdict) Error() string { return v.Err.Error() }
func (v Verdict) Unwrap() error { return v.Err }
