// SPDX-License-Identifier: Apache-2.0

package turn

import (
	"context"
	"time"
)

// A stamp identifies a call, so that the gate of its server can recognize a repeat. The runtime carries it unread.

// Stamper is a destination whose calls may have stamps.
type Stamper interface {
	// Name returns the name of the kind or singleton.
	Name() string
	// Stamp returns the ticket of a call, or nil if it needs none. key is that of the option Once, or zero.
	Stamp(ctx context.Context, query any, key Key, deadline time.Time) (Ticket, error)
}

// Stamping is embedded in a banyan.Via that has a Stamper. It adds no method to the public API of that type.
type Stamping[F StamperFinder] struct{}

// StamperFinder returns the Stamper of the Via that names it in [Stamping], or nil.
type StamperFinder interface{ StamperOf(via StampedVia) Stamper }

// StampedVia is a banyan.Via that embeds [Stamping].
type StampedVia interface{ finder() StamperFinder }

func (Stamping[F]) finder() StamperFinder { return *new(F) }

// StamperOf returns the Stamper of a banyan.Via, or nil.
func StamperOf(via any) Stamper {
	if v, ok := via.(StampedVia); ok {
		return v.finder().StamperOf(v)
	}
	return nil
}

// Ticket is the identity of one call, for all its attempts.
type Ticket interface {
	// Stamp returns the stamp of an attempt; resent says that an earlier one may have been handled.
	Stamp(resent bool) string
	// Resends reports whether the call may be sent again if its outcome is unknown.
	Resends() bool
	// Journal returns nil unless the caller must remember the outcome, because the server cannot.
	Journal() Journal
	// Unchanged is called before End if the server has reported that the call changed nothing.
	Unchanged()
	// End is called once, with the result, when no further attempt will be made. It returns the error for the caller.
	End(err error) error
}

// Journal remembers the outcome of a call for the reruns of the turn that makes it.
type Journal interface {
	// Replay reports whether an earlier run has made the call, and returns its outcome. The call is then not sent.
	Replay(reply ReplyPointer) (done bool, err error)
	// Record stores the outcome, unless it has been replayed. It may replace the reply, and returns the error for the
	// caller. It is not called if the caller has given up.
	Record(reply ReplyPointer, err error) error
}

// ReplyPointer points to the value of a reply.
type ReplyPointer = any

// Temporary wraps the error of a call with an idempotency key if it is not stored: a repeat runs the handler again.
type Temporary struct{ Err error }

func (e *Temporary) Error() string { return e.Err.Error() }
func (e *Temporary) Unwrap() error { return e.Err }

// Stamped is the Reply to a call with a stamp.
type Stamped interface {
	Reply
	Stamp() string
	// Result returns a pointer to the value of the reply, or its error.
	Result() (value any, err error)
	// Set replaces the result. fill gets a pointer to a zero value, and returns the reply's error.
	Set(fill func(value any) error)
	// Unchanged makes the reply report that the call has changed nothing. It must precede Send.
	Unchanged()
	// Reclaim takes the call back from a handler that has deferred its reply. It reports false if that has been given.
	Reclaim() bool
}
