// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/txwork"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Work in the function of a db transaction, or with its context, takes effect once, and only if that commits:
//
//	the transaction                        the work
//	has the self of a turn as its context  joins the turn after the commit, and so keeps its sender, order and id
//	is an Update of the node's database    is a row of the commit
//	is a View, or of another node (tests)  is stored on its own after the transaction has succeeded
//	is an Update of another database       is refused, because a crash after the commit would lose it
//
// What would be a call outside a transaction becomes a post: see post_once.go and post_await.go. For a
// transaction that is repeated, see post_sent.go.

var dbHooks = friend.Of[db.DB]()

// txWork is a post or a job that may have the context of a transaction.
type txWork struct {
	p      *Placer // nil on a client
	name   string  // of the message or the job
	size   int
	inTurn bool
	// named and replaces are as in txwork.Work. A turn replaces named work on its own.
	named    string
	replaces bool
	// asRow makes it a part of tx.
	asRow func(tx *db.Tx) (txwork.Work, error)
	// alone returns what stores it later. That must not use memory of the caller, who may change it meanwhile.
	alone func() (func(context.Context) error, error)
}

// join reports false if the work is to be stored now, because ctx has no transaction that is running or has failed.
func (w txWork) join(ctx context.Context) (joined bool, err error) {
	var home *db.DB
	if w.p != nil {
		home = w.p.db
	}
	joined, err = dbHooks.Join(ctx, home, func(tx *db.Tx, writable bool) (txwork.Work, error) {
		work, err := w.build(ctx, tx, writable)
		if !w.inTurn {
			work.Name, work.Replaces = w.named, w.replaces
		}
		return work, err
	})
	if err != nil && w.inTurn {
		refuseTurnOf(ctx, err)
	}
	return joined, err
}

func (w txWork) build(ctx context.Context, tx *db.Tx, writable bool) (txwork.Work, error) {
	switch {
	case !w.inTurn && ctx.Err() != nil:
		return txwork.Work{}, ctx.Err()
	case !w.inTurn && writable:
		return w.asRow(tx)
	case !w.inTurn && dbHooks.IsUpdate(tx) && (w.p == nil || !dbHooks.IsOf(tx, w.p.db)):
		return txwork.Work{}, errOtherDatabase
	}
	send, err := w.alone()
	return txwork.Work{Size: w.size, Finish: func(o txwork.Outcome) error { return w.finishAlone(ctx, o, send) }}, err
}

func refuseTurnOf(ctx context.Context, err error) {
	if a, _ := hooks.Sender(ctx).(*activation); a != nil {
		a.work().refuseTurn(err)
	}
}

func (w txWork) finishAlone(ctx context.Context, o txwork.Outcome, send func(context.Context) error) error {
	switch o.State {
	case txwork.RolledBack:
		return nil
	case txwork.Unknown:
		err := fmt.Errorf("place: %q depends on a transaction: %w", w.name, db.ErrUnknown)
		if w.inTurn {
			refuseTurnOf(ctx, err)
		}
		return err
	}
	// The caller has typically canceled ctx by now, and can no longer take the work back.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), store.Timeout)
	defer cancel()
	again := w // a View may be inside an Update
	again.alone = func() (func(context.Context) error, error) { return send, nil }
	again.asRow = func(*db.Tx) (txwork.Work, error) {
		return txwork.Work{Size: w.size, Finish: func(o txwork.Outcome) error { return w.finishAlone(ctx, o, send) }}, nil
	}
	if joined, err := again.join(ctx); joined {
		return err
	}
	return send(ctx)
}

var errOtherDatabase = fmt.Errorf("it cannot commit with a transaction of another database than that of the node of "+
	"its context: keep the table in the node's database, or add it after the transaction: %w", errors.ErrUnsupported)

// InTx reports whether work with ctx depends on a transaction that has not committed.
func (internals) InTx(ctx context.Context) bool { return inTx(ctx) }

func inTx(ctx context.Context) bool {
	joined, _ := dbHooks.Join(ctx, nil, func(*db.Tx, bool) (txwork.Work, error) { return txwork.Work{}, nil })
	return joined && usersql.TxOf(ctx) == nil
}

// inUpdate reports whether work with ctx would join a running Update.
func inUpdate(ctx context.Context) (found bool) {
	_, _ = dbHooks.Join(ctx, nil, func(tx *db.Tx, _ bool) (txwork.Work, error) { // the work itself gets any error
		found = dbHooks.IsUpdate(tx)
		return txwork.Work{}, nil
	})
	return found
}

// replacedCall is a call that a post stands for in a transaction.
type replacedCall struct {
	note  reflect.Type
	query reflect.Value
	opts  []banyan.CallOption
	call  func(context.Context) error
}

type replacedCallKey struct{}

// InPlaceOfCall returns a context for a Post of a note, which is a row of the transaction of ctx if it can be. It then
// shares the idempotency key in opts with calls of query, and Update waits briefly until it has been handled.
// Otherwise call runs in its place.
func (internals) InPlaceOfCall(ctx context.Context, note reflect.Type, query reflect.Value, opts []banyan.CallOption,
	call func(context.Context) error) context.Context {
	return context.WithValue(ctx, replacedCallKey{}, &replacedCall{note, query, opts, call})
}

// postWithTx reports false if the post is to be stored now.
func postWithTx[S any, M banyan.Note[S]](ctx context.Context, to banyan.Dest[S], m M, opts []PostOption) (bool, error) {
	replaced := replacedCallOf(ctx, reflect.TypeOf(m))
	if replaced == nil && !inTx(ctx) {
		return false, nil
	}
	receiver, item, err := newPost(ctx, to, m)
	alone := func(ctx context.Context, m reflect.Value, opts []PostOption) error {
		return post(ctx, to, m.Interface().(M), opts)
	}
	return txPost{receiver, item, reflect.ValueOf(m), slices.Clone(opts), replaced, alone}.join(ctx, err)
}

func replacedCallOf(ctx context.Context, note reflect.Type) *replacedCall {
	if r, _ := ctx.Value(replacedCallKey{}).(*replacedCall); r != nil && r.note == note { // else an interceptor posts
		return r
	}
	return nil
}

// txPost is the arguments of postWithTx without their types.
type txPost struct {
	to       target
	item     store.Item
	message  reflect.Value
	opts     []PostOption
	replaced *replacedCall // or nil
	alone    func(context.Context, reflect.Value, []PostOption) error
}

// join is postWithTx. err is that of making the item.
func (p txPost) join(ctx context.Context, err error) (bool, error) {
	receiver, item, replaced := p.to, p.item, p.replaced
	o := combine(p.opts)
	inTurn := inSavedTurn(ctx)
	switch {
	case err != nil && replaced != nil && receiver.c != nil: // a client can call
	case err != nil && replaced != nil:
		return true, err
	case err != nil, !o.suitsPost(inTurn): // the caller fails in the same way
		return false, nil
	}
	w := txWork{p: receiver.p, name: p.message.Type().String(), size: item.Size(), inTurn: inTurn}
	w.asRow = func(tx *db.Tx) (txwork.Work, error) {
		if err := o.applyTo(&item, receiver.p.clock); err != nil {
			return txwork.Work{}, err
		}
		content := placehook.ComparedValue(ctx, p.message.Interface())
		if _, err := identifyDetached(ctx, tx, &item, "", content); err != nil {
			return txwork.Work{}, err
		}
		row := txRow{to: receiver, item: item, content: content, awaited: replaced != nil}
		row.query, row.key = p.message, o.key
		if replaced != nil {
			row.query, row.key = replaced.query, hooks.KeyOf(replaced.opts)
		}
		return row.joinTo(ctx, tx)
	}
	w.alone = func() (func(context.Context) error, error) {
		if replaced != nil {
			return replaced.call, nil
		}
		copied := reflect.New(p.message.Type())
		err := itemcodec.DecodeValue(item.Data, copied)
		return func(ctx context.Context) error { return p.alone(ctx, copied.Elem(), p.opts) }, err
	}
	joined, err := w.join(ctx)
	switch {
	case !joined && replaced != nil:
		return true, replaced.call(ctx)
	case err != nil:
		return true, fmt.Errorf("place: post %s: %w", w.name, err)
	}
	return joined, nil
}

// suitsPost reports whether applyTo accepts o for a post.
func (o postOptions) suitsPost(hasSender bool) bool {
	return !o.urgent && (hasSender || !o.named) && o.check() == nil
}

// txRow is a post, or a job of the desk to, that is written by a transaction.
type txRow struct {
	to      target
	item    store.Item
	content reflect.Value // the message or the argument; invalid for work with a name
	name    string        // what it does to which named job, incomingSeries, or ""
	awaited bool
	// query is the call that it stands for, if that has a key.
	query reflect.Value
	key   turn.Key
}

func (r txRow) joinTo(ctx context.Context, tx *db.Tx) (txwork.Work, error) {
	p := r.to.p
	shard := r.to.space.Address(r.to.part)
	if p.office.stalled(shard) {
		return txwork.Work{}, errStalled(r.to)
	}
	sent, err := r.sentRows(ctx, tx)
	var keyed *ticket
	if err == nil && r.key.ID != "" {
		keyed, err = r.keyTicket(ctx)
	}
	if err == nil && keyed != nil {
		err = r.wrap(keyed)
	}
	if err != nil {
		sent.end(banyan.ErrNotDelivered)
		return txwork.Work{}, err
	}
	r.item.ToSpace, r.item.ToSlot = shard.Space, shard.Slot
	var handled *awaitedPost
	if r.awaited {
		handled = p.office.awaitPost(&r.item)
	}
	at := p.office.nextTime()
	repeated := false
	write := func() (err error) {
		repeated, err = sent.write(tx, p.store)
		if repeated || err != nil {
			return err
		}
		return p.store.Post(tx, shard, at, r.item)
	}
	finish := func(o txwork.Outcome) error {
		defer handled.forget()
		sent.end(deliveryErrors[o.State])
		if keyed != nil {
			_ = keyed.End(deliveryErrors[o.State]) // it returns its argument
		}
		if o.State != txwork.RolledBack {
			p.office.notify(r.to, shard)
		}
		if o.State == txwork.Committed && !repeated { // the report for an earlier transaction does not come here
			handled.wait(tx.Context(), o.At)
		}
		return nil
	}
	return txwork.Work{Size: r.item.Size(), Write: write, Finish: finish}, nil
}

// writeNow is joinTo for a caller that has the transaction, and so gets the error of the write.
func (r txRow) writeNow(ctx context.Context, tx *db.Tx) error {
	var sent *sentRows
	var err error
	if r.key.ID != "" {
		err = r.wrapKey(ctx)
	} else {
		sent, err = r.sentRows(ctx, tx)
	}
	if err != nil {
		return err
	}
	if sent != nil {
		dbHooks.OnRollback(tx, func() { sent.end(deliveryErrors[txwork.Unknown]) })
		tx.OnCommit(func() { sent.end(nil) })
	}
	return r.to.p.postUnlessSent(tx, r.to, r.item, sent)
}

// deliveryErrors has the errors with which a call would have the same outcome.
var deliveryErrors = map[txwork.State]error{txwork.RolledBack: banyan.ErrNotDelivered, txwork.Unknown: context.Canceled}
