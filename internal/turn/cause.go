// SPDX-License-Identifier: Apache-2.0

package turn

import (
	"context"
	"reflect"
	"time"

	"github.com/banyan-go/banyan/internal/term"
)

// Cause is the call, post or reminder that a turn handles, if the turn may run again. The calls that the turn makes
// get their stamps from it, so that a rerun repeats none of them.
type Cause interface {
	// Stamp is [Stamper.Stamp] for a process that the caller has named by its PID or its registered name. It may block.
	Stamp(ctx context.Context, to Address, query any, deadline time.Time) (Ticket, error)
}

// Address names a server.
type Address struct {
	PID   term.PID     // with a Name, only its node is set
	Name  term.Atom    // "" for none
	State reflect.Type // that the handler of the message takes; nil if the message is an Erlang term
}

// CauseKey is the context key of a [Cause].
type CauseKey struct{}

// CauseOf returns the cause on whose behalf ctx is used, or nil.
func CauseOf(ctx context.Context) Cause {
	c, _ := ctx.Value(CauseKey{}).(Cause)
	return c
}

// WithCause returns ctx with a cause, which may be nil.
func WithCause(ctx context.Context, c Cause) context.Context {
	if c == nil {
		return ctx
	}
	return context.WithValue(ctx, CauseKey{}, c)
}
