// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
)

// Once returns an option that names a call, a post or a job with an idempotency key, which makes it safe to repeat:
//
//	n, err := banyan.Call(ctx, carts.Of("ann"), AddItem{"tea"}, place.Once(requestID))
//
// A later call to the same entity or singleton with the same key, from any node, returns the stored reply without
// running the handler. A duplicate that arrives while the first call is being handled waits for its reply. The
// destination must be [Transactional] or [Saved], and must be stored in the database.
//
// The key can be up to 255 bytes; a longer one fails with [ErrInvalidKey]. An empty id sets no key. A call that
// reuses a key with a different message fails with [ErrKeyReused]. Messages are compared by the fields that both
// builds have, so a deploy may add, remove and rename fields.
//
// An error from the handler is stored like a reply, unless it is temporary. Temporary errors are timeouts, I/O
// errors, the unavailability of another process or of the database, and errors marked with [Temporary].
//
// The reply is stored for 24 hours, or for the time set by [KeepReceipts], even if the entity is deleted. If the
// call is made by a job, workflow step, post or reminder, the reply remains available to its retries for at least
// seven days after its last use. A retry after that fails with [banyan.ErrReplyLost], and does not run the
// handler.
//
// What a job, step, log entry, turn or request with an Idempotency-Key sends takes effect once without a key. Use one
// there for a message that a retry may send for the first time, in place of another.
//
// The key of a post lasts for at least seven days.
// [Post] does not wait for the receiver, so a post that reuses a key with a different message becomes a [DeadLetter].
// In a turn, a job cannot have a key: use [Named].
//
// Use each key for one request. After a key has expired, the handler runs again, but an equal job that it adds has the
// same [JobID] as before. Give a deferred reply before the key expires.
func Once(id string) OnceOption {
	key := turn.Key{ID: id}
	return onceOption{hooks.Once(key), postOptions{key: key}}
}

// OnceOption is the result of [Once].
type OnceOption interface {
	banyan.CallOption
	PostOption
}

type onceOption struct {
	banyan.CallOption
	postOptions
}

// IdempotencyKey implements turn.Keyed.
func (o onceOption) IdempotencyKey() turn.Key { return o.key }

type sentKey struct{}

// WatchOnce returns a context for a call with Once. sent is set when that call has passed the caller's interceptors.
func (internals) WatchOnce(ctx context.Context) (_ context.Context, sent *atomic.Bool) {
	sent = new(atomic.Bool)
	return context.WithValue(ctx, sentKey{}, sent), sent
}

func onceTicket(ctx context.Context, to target, query any, key turn.Key, deadline time.Time) (turn.Ticket, error) {
	if err := to.checkRows("place.Once"); err != nil {
		return nil, err
	}
	if len(key.ID) > maxOnceKey {
		return nil, fmt.Errorf("place: %w: it has %d bytes, and the limit is %d", ErrInvalidKey, len(key.ID), maxOnceKey)
	}
	digest, d, err := describeKeyed(ctx, query)
	if err != nil {
		return nil, codecError{fmt.Errorf("place: Once cannot compare messages of type %T: %w", query, err)}
	}
	compared := placehook.ComparedValue(ctx, query)
	if key.Request != nil {
		d.sender = digestOf(key.Request.Identity(key.OfUser))
		if key.OfUser {
			d.sender = namedUser + d.sender
		}
		if request := key.Request.Fingerprint(digestOf(to.d.name, to.key, key.ID), digest); request != "" {
			d.request = digestOf(request)
		}
	}
	s := stamp{sort: stampOnce, id: key.ID, ttl: time.Until(deadline), fingerprint: fingerprint{digest, d.encode()}}
	s.origin = digestOf(key.ID)
	if _, addsJob := query.(addJob); addsJob { // a desk does not know the type of the argument
		s.origin = digestOf(key.ID, contentOf(compared))
	}
	t := &ticket{stamp: s, repeatable: to.d.saving == transactional}
	if err := t.bindKey(ctx, to); err != nil {
		return nil, err
	}
	if sent, ok := ctx.Value(sentKey{}).(*atomic.Bool); ok {
		sent.Store(true)
	}
	return t, nil
}

// describeKeyed is describeMessage for a call with a key.
func describeKeyed(ctx context.Context, query any) (digest string, d detail, err error) {
	digest, d, err = describeMessage(reflect.ValueOf(query), true)
	if compared := placehook.ComparedValue(ctx, query); err == nil && compared.Type() != reflect.TypeOf(query) {
		// The digest stays, and is all that matches a receipt of an earlier release: its columns have another name.
		d.columns = columnsOf(compared, messageName(reflect.TypeOf(query))+" by value", true)
	}
	return digest, d, err
}
