// SPDX-License-Identifier: Apache-2.0

package turn

import (
	"context"
	"errors"
	"reflect"
	"sync"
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
	Ready(state any) error //lint:any the user's state

	// Begin opens a turn, or adds a message to the open one. It may refuse a new call, which then fails as not
	// delivered, with that error.
	Begin(m Message) (refusal error)
	// Repeated is called for a call with a stamp, after Begin. If it returns true, the gate answers the call, and its
	// handler is not called. kept says that a banyan.Behaviour has postponed this very call, and now runs it again.
	Repeated(r Stamped, kept bool) bool
	// End closes the open turn, if there is one. An error stops the server. End is not called after a panic.
	End(o Outcome) error
	// Current identifies the open turn.
	Current() uint64
	// Defer is Current for a handler that defers its reply. deadline is that of the call, or zero.
	Defer(deadline time.Time) uint64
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
	// NewCall is a call that no handler has seen yet.
	NewCall  bool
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

// Reply is a reply that has not been sent. Exactly one method must be called, once. None of them blocks.
type Reply interface {
	Send()
	// Replace answers with err, as if the handler had returned it.
	Replace(err error)
	// Fail tells the caller that the server exited during the call.
	Fail(reason error)
}

// Cast sends a held message. It may block as banyan.Cast does.
type Cast func() error

// Runtime is what the runtime does for the owner of a gate. The functions may be called from any goroutine.
type Runtime[P, O, L any] struct {
	// WithGate is the spawn option that installs a gate. Plain processes ignore it.
	WithGate func(Gate[P]) O
	// GateOf returns the gate of a live server, or nil.
	GateOf func(P) Gate[P]
	// Sender returns the gate of the server that sends or calls with ctx, or nil.
	Sender func(ctx context.Context) Gate[P]
	// Bypassed returns the gate of a server if ctx is its Context and is used on its turn, and otherwise nil.
	Bypassed func(ctx context.Context) Gate[P]
	// Queued returns the number of messages behind the current one. Call it on the server's turn.
	Queued func(P) int
	// StopAfterTurn stops a server with reason shutdown before its next message. It interrupts nothing.
	StopAfterTurn func(P)
	// Interrupt sends an exit signal that the server cannot trap. Terminate still runs.
	Interrupt func(self P, reason error)
	// Owed returns the number of deferred replies that a caller still waits for.
	Owed func(P) int
	// Inert reports whether stopping a server would affect nothing but its state: it has no Terminate, timer, link,
	// monitor, goroutine or deferred reply, and its turn has sent nothing. Call it on the server's turn.
	Inert func(P) bool
	// OnDormant sets the waker of the node of ctx.
	OnDormant func(ctx context.Context, w Waker) (remove func())
	// Do queues f as a turn of the server, regardless of the bounds of its mailbox.
	Do func(self P, f func())
	// NewLeftover is banyan.NewLeftover for the type of the server's state.
	NewLeftover func(self P, name string, fields int) (L, bool)
	// Deliver queues a cast that another process left. It fails if the server is dead or its mailbox is full.
	Deliver func(P, L) error
	// Taken reports whether the running handler has deferred or postponed its call.
	Taken func(P) bool
	// Once returns the banyan.CallOption that carries an idempotency key.
	Once func(key Key) any //lint:any of a type of the runtime
	// Handle runs the handler of a stored message with its carried values, inside the interceptor.
	Handle func(self P, kind string, message any, carried carry.Set, handle func() error) error //lint:any of any type
	// Intercept runs f inside the interceptor of the node of ctx, if there is one.
	Intercept func(ctx context.Context, handling bool, kind, to string, message any, f func(context.Context) error) error //lint:any likewise
	// FromTimer reports whether a leftover is the cast of a timer, also one that has fired.
	FromTimer func(L) bool
	// Carried points to the context values of a leftover.
	Carried func(*L) *carry.Set
	// OnLateCast is Node.OnLateCast for the node of ctx, with the context values of each cast.
	OnLateCast func(ctx context.Context, f LateFunc) (remove func())
}

// LateFunc receives a cast from another node whose process has exited. It must not block.
type LateFunc func(to term.PID, message any, carried carry.Set) //lint:any of any type

// Hooks is the [Runtime], set when package banyan is initialized.
var Hooks any //lint:any a Runtime of the runtime's types

// Strict holds, by *banyan.Node, a func(error) for nodes in tests. Such a node checks that read-only messages leave
// the state as it is and that messages to Transactional processes can cross nodes. It calls the function if not.
var Strict sync.Map

// Verdict is an error of a banyan.Via that explains a failed message better than the failure of the last try.
type Verdict struct{ Err error }

func (v Verdict) Error() string { return v.Err.Error() }
func (v Verdict) Unwrap() error { return v.Err }
