// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/effects"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
)

// RequestContext returns the context for one run of a request with an idempotency key. All that is sent with it takes
// effect once for that key and user, and is refused with ErrKeyReused if another request has used them.
//
// identify is called once, when the request first sends something, and its error fails all that it sends. Call end with
// the error of the response, or nil. After a temporary error, a repeat asks again where it was refused.
func (internals) RequestContext(ctx context.Context, identify func() (placehook.RequestID, error)) (_ context.Context, end func(error)) {
	r := &workRun{name: "request", option: &requestOption{}}
	var identified atomic.Bool
	r.prepare = sync.OnceValue(func() error {
		id, err := identify()
		if err != nil {
			return err
		}
		r.sends = digestOf("request", id.Key, id.User)
		r.request = digestOf(id.Digest)
		r.root = r.sends // so another request with the key reaches the same receivers, which refuse it
		r.option.key = id.Option
		r.resumeRowless(ctx, nil)
		identified.Store(true)
		return nil
	})
	return turn.WithCause(ctx, r), func(err error) {
		if err != nil && identified.Load() && isTemporary(err) {
			r.failRowless(ctx, err)
		}
	}
}

// recordTicket tells the record of a request what the ticket of its call promises. t may be nil.
func recordTicket(ctx context.Context, t turn.Ticket) {
	op := effects.Current(ctx)
	own, _ := t.(*ticket)
	if op == nil || own == nil {
		return
	}
	op.Internal = false
	op.Once = op.Once || own.sort != stampNumbered && !own.causeOnly
	own.recorded = op
}

// recordEffect adds a write that has ended with err to the record of the request of ctx, if there is one.
func recordEffect(ctx context.Context, err error, once bool) {
	if record := effects.From(ctx); record != nil && (err == nil || classify(err).Maybe) {
		record.Add(once)
	}
}
