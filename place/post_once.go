// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A post with an idempotency key may be stored several times. It has the stamp of a call with that key, and its
// receiver keeps the receipt of that call.
//
// The stamp wraps the message. A node of an earlier release then waits for another build, and does not ignore it.

const oncePostName = "%banyan_once_post"

// oncePost is the data of a post with a stamp.
type oncePost struct {
	Stamp  []byte
	Name   string
	Fields int
	Data   []byte
}

// wrapperLimit is for a value that contains an encoded message or argument, whose size has been checked.
var wrapperLimit = codec.Limit{Bytes: 2 * maxItem, What: "the message"}

func wrapOnce(item *store.Item, stamp string) error {
	wrapped := oncePost{[]byte(stamp), item.Name, item.Fields, item.Data}
	data, err := codec.MarshalWithin(reflect.ValueOf(wrapped), wrapperLimit)
	item.Name = oncePostName
	item.Fields = 0
	item.Data = data
	return asCodecError(err)
}

// unwrapOnce returns the message of a post, and its stamp if it has one.
func unwrapOnce(name string, fields int, data []byte) (m oncePost, err error) {
	if name != oncePostName {
		return oncePost{Name: name, Fields: fields, Data: data}, nil
	}
	err = itemcodec.DecodeValue(data, reflect.ValueOf(&m))
	return m, err
}

// keyTicket returns the ticket of a post with an idempotency key, or nil.
func (r txRow) keyTicket(ctx context.Context) (*ticket, error) {
	stamped, err := onceTicket(ctx, r.to, r.query.Interface(), r.key, time.Now().Add(store.Timeout))
	t, _ := stamped.(*ticket)
	if err == nil && t != nil && t.late {
		return nil, t.refuseLate()
	}
	return t, err
}

// wrapKey gives the post the stamp of its key, for a caller that cannot report whether the post is stored.
func (r *txRow) wrapKey(ctx context.Context) error {
	if err := noteOwnEffect(ctx, r.to.name()); err != nil {
		return err
	}
	keyed, err := r.keyTicket(ctx)
	if err != nil {
		return err
	}
	_ = keyed.End(nil) // it returns its argument
	return r.wrap(keyed)
}

// wrap gives the post the stamp of its ticket. All copies of a user's post are one piece of work, so that the second
// does not repeat the calls of a first that has failed. The key must then outlast the receipts of those calls.
func (r *txRow) wrap(keyed *ticket) error {
	s := keyed.stamp
	if !r.awaited && r.item.To != deskKind {
		r.item.Cause, r.item.Instance = deriveID(r.to.name(), "once", r.key.ID), ""
		s.ttl = max(s.ttl, calltrail.Lifetime(calltrail.Retention))
	}
	return wrapOnce(&r.item, s.encode())
}

// refuseLate ends a ticket whose receipt may have expired, and returns the error for that.
func (t *ticket) refuseLate() error {
	_, err := t.journal.Replay(new(bool))
	return t.End(err)
}

func (l *callLedger) receiptsOfPost(s stamp) []store.Receipt {
	reply := true // of each call that a post stands for
	receipt := store.Receipt{ID: s.receiptID(), Expires: storedTime(l.a.clock().Now().Add(s.ttl)), Digest: s.digest,
		Detail: s.storedDetail(), Outcome: encodeOutcome(&reply, nil)}
	return l.withCopy("", &s, receipt)
}

// handleOnce runs the handler of a post, unless a call or a post with its stamp has taken effect.
func (l *callLedger) handleOnce(m oncePost, handle func() error) error {
	a := l.a
	if len(m.Stamp) == 0 {
		return handle()
	}
	s, err := parseStamp(string(m.Stamp))
	if err != nil {
		return fmt.Errorf("invalid stamp: %w", err)
	}
	switch found, err := l.receiptOf("", &s); {
	case err != nil:
		return err
	case found.Outcome == nil:
	case s.sort == stampOnce && !s.matches(fingerprint{found.Digest, found.Detail}):
		return Permanent(s.mismatch())
	default:
		a.createsNothing()
		l.renew(&stampedCall{stamp: s}, found)
		return nil
	}
	a.cause.Load().unrepeatable = false // the key may come again
	if err := handle(); err != nil || a.hasPostponed() {
		return err
	}
	if s.sort == stampOnce {
		s.ttl = max(s.ttl, a.d.keepsReceipts())
	}
	a.work().addReceipts(l.receiptsOfPost(s)...)
	return nil
}
