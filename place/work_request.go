// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/effects"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// failedRequests has the workID.sends of those that have failed temporarily on a node. Two runs of a request may be
// under way together, so only the next run after such a failure lets a call without an effect have one.
type failedRequests struct{ recentMap[string, bool] }

const maxFailedRequests = 1 << 13

// RequestContext returns the context for one run of a request with an idempotency key. All that is sent with it takes
// effect once for that key and user, and is refused with ErrKeyReused if another request has used them. safe
// says that its method is one like GET.
//
// identify is called when the request first sends something, and for each read, which may come before the request knows
// its user. Call end with the error of the response, or nil. After a temporary error, a repeat asks again where it was
// refused.
func (internals) RequestContext(ctx context.Context, key string, safe bool,
	identify func() placehook.RequestID) (_ context.Context, end func(error)) {
	failed := nodelocal.Shared[failedRequests](banyan.NodeOf(ctx))
	r := &workRun{name: "request", option: &requestOption{}, premiseScope: digestOf("request", key), safe: safe}
	r.beforeRead = func(context.Context) (string, error) {
		id := identify()
		return digestOf(id.User, id.Digest), nil
	}
	var identified atomic.Bool
	r.prepare = sync.OnceValue(func() error {
		id := identify()
		r.sends = digestOf("request", key, id.User)
		r.request = digestOf(id.Digest)
		r.root = r.sends // so another request with the key reaches the same receivers, which refuse it
		r.option.key = id.Option
		r.probes = !failed.take(r.sends)
		r.resumeRowless(ctx, nil)
		identified.Store(true)
		if id.OnBody == nil {
			return nil
		}
		return id.OnBody(func(hash string) error { return r.compareBody(ctx, hash) })
	})
	return turn.WithCause(ctx, r), func(err error) {
		if err != nil && identified.Load() && isTemporary(err) {
			failed.put(r.sends, true, maxFailedRequests)
			releasePremises(ctx, r.premises.Load())
		}
	}
}

var errOtherBody = fmt.Errorf("%w: the request has another body", ErrKeyReused)

// compareBody stores the hash of a request's body, and refuses one that differs from that of an earlier run.
func (r *workRun) compareBody(ctx context.Context, hash string) error {
	found, ok := placers.Load(banyan.NodeOf(ctx))
	if !ok { // nothing that it sends has a receipt
		return nil
	}
	p := found.(*Placer)
	id := deriveID(r.sends, "body", r.request)
	row := store.Sent{Bucket: store.BucketOf(id), ID: id, Digest: digestOf(hash)}
	row.Expires = storedTime(p.clock.Now().Add(p.longestRetention))
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	return dbHooks.Update(ctx, p.db, func(tx *db.Tx) error {
		first, found, err := p.store.FindSent(tx, row)
		switch {
		case err != nil:
			return err
		case !found:
			return p.store.PutSent(tx, row)
		case first.Digest != row.Digest:
			return errOtherBody
		}
		return nil
	})
}

func (p *Placer) findLongestRetention() time.Duration {
	longest := defaultRetention
	for d := range p.declarations {
		longest = max(longest, d.keepsReceipts())
	}
	return longest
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
