// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Nothing reports the commit of a user's transaction. So a node that has written to one polls for incoming items from
// then on, with backoff. If that node stops, the regular poll of the others finds them.
const (
	firstIncomingPoll = 4 * time.Millisecond
	lastIncomingPoll  = 250 * time.Millisecond
)

// postIncoming writes a post in a transaction of the user. If it has a key, its item has the stamp.
func (r txRow) postIncoming(ctx context.Context, tx usersql.Tx, o postOptions) error {
	if err := r.to.p.checkIncoming(o); err != nil {
		return err
	}
	if err := o.applyTo(&r.item, r.to.p.clock); err != nil {
		return err
	}
	if r.key.ID == "" {
		if _, err := identifyDetached(ctx, nil, &r.item, "", r.content); err != nil {
			return err
		}
	}
	return r.addIncoming(ctx, tx)
}

// enqueueIncoming writes a job in a transaction of the user. Its item has no id.
func (t *jobType) enqueueIncoming(ctx context.Context, tx usersql.Tx, item store.Item, arg reflect.Value, o postOptions,
	once []banyan.CallOption) error {
	office, err := t.officeOf(ctx)
	if err != nil {
		return err
	}
	if err := office.p.checkIncoming(o); err != nil {
		return err
	}
	keyed := hooks.KeyOf(once).ID != ""
	if !keyed {
		if _, err := identifyDetached(ctx, nil, &item, "", arg); err != nil {
			return err
		}
	}
	row, err := t.deskRow(ctx, office, item, arg, o, once)
	if err == nil && keyed {
		err = row.wrapKey(ctx)
	}
	if err != nil {
		return err
	}
	return row.addIncoming(ctx, tx)
}

// checkIncoming refuses what a transaction of the user cannot add.
func (p *Placer) checkIncoming(o postOptions) error {
	switch {
	case p.store.SQL() == nil:
		return errNoSQL
	case o.named:
		return fmt.Errorf("%w: place.Named in a pgx.Tx: post to an entity, and name it there", errors.ErrUnsupported)
	}
	return nil
}

// addIncoming inserts the item. Without a key it gets a run tag, by which it takes effect once: see post_incoming.go.
func (r txRow) addIncoming(ctx context.Context, tx usersql.Tx) (err error) {
	o := r.to.p.office
	shard := r.to.space.Address(r.to.part)
	if o.stalled(shard) {
		return errStalled(r.to)
	}
	r.item.ToSpace, r.item.ToSlot = shard.Space, shard.Slot
	ctx = usersql.WithTx(ctx, nil)
	var sent *sentRows
	if r.key.ID == "" {
		sent, err = r.tag(ctx)
	}
	if err != nil {
		return err
	}
	err = o.p.store.AddIncoming(ctx, tx, o.nextTime(), r.item)
	sent.endWrite(err)
	recordEffect(ctx, err, false) // as for a db transaction: a repeat of the request makes its other writes again
	if err != nil {
		return err
	}
	o.watchesIncoming.Do(func() { o.spawn(o.watchIncoming) })
	pace.Poke(o.incoming)
	return nil
}

// movePending moves the items that have been committed so far. After an error, they are left to the next poll.
func (o *office) movePending(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	now := o.nextTime()
	for {
		pending, err := o.p.store.HasIncoming(ctx, now)
		if err != nil || !pending || !o.moveIncoming() {
			return
		}
	}
}

// watchIncoming polls until the office is closed.
func (o *office) watchIncoming() {
	for wait := time.Duration(0); backoff.Sleep(o.life, firstIncomingPoll); {
		wait = min(2*wait+firstIncomingPoll, lastIncomingPoll)
		if o.moveIncoming() {
			wait = 0
		}
		select {
		case <-o.incoming:
			wait = 0
		case <-time.After(wait):
		case <-o.life.Done():
		}
	}
}

// moveIncoming moves a page of incoming items to their shards, and reports whether there may be more. After an error,
// the next poll tries again.
func (o *office) moveIncoming() bool {
	ctx, cancel := context.WithTimeout(o.life, store.Timeout)
	defer cancel()
	// The item of a long transaction must not make its shard look stalled.
	earliest := func() int64 { return o.nextTime() - maxPostedAge.Microseconds()/2 }
	moved, found, err := o.p.store.MoveIncoming(ctx, earliest, o.admitRunTag)
	if failing := err != nil && ctx.Err() == nil; !o.incomingFails.Swap(failing) && failing {
		logqueue.Of(o.p.node).Warn("posts and jobs of SQL transactions are delayed", "error", err)
	}
	for at, item := range moved {
		if d := o.receivers[cmp.Or(item.To, deskKind)]; d != nil {
			o.notify(target{d: d, key: item.Owner(at.Space)}, at)
		}
	}
	return found && err == nil
}
