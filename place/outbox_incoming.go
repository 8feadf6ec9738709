// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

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

// addIncoming writes a post, or a job of the desk to, in a transaction of the user.
func (o *office) addIncoming(ctx context.Context, tx usersql.Tx, to target, item store.Item, opt postOptions) error {
	shard := to.space.Address(to.part)
	switch {
	case o.p.store.SQL() == nil:
		return errNoSQL
	case opt.named:
		return fmt.Errorf("%w: place.Named in a pgx.Tx: post to an entity, and name it there", errors.ErrUnsupported)
	case o.stalled(shard):
		return errStalled(to)
	}
	if err := opt.applyTo(&item, o.p.clock); err != nil {
		return err
	}
	item.ToSpace, item.ToSlot = shard.Space, shard.Slot
	if err := o.p.store.AddIncoming(usersql.WithTx(ctx, nil), tx, o.nextTime(), item); err != nil {
		return err
	}
	o.watchesIncoming.Do(func() { o.spawn(o.watchIncoming) })
	pace.Poke(o.incoming)
	return nil
}

// postIncoming writes a post in a transaction of the user. If it has a key, its item has the stamp.
func (r txRow) postIncoming(ctx context.Context, tx usersql.Tx, o postOptions) error {
	add := func() error { return r.to.p.office.addIncoming(ctx, tx, r.to, r.item, o) }
	if r.key.ID != "" {
		return add()
	}
	if _, err := identifyDetached(ctx, nil, &r.item, "", r.content); err != nil {
		return err
	}
	return addItemOnce(ctx, r.item, "", add)
}

// addIncomingJob is addIncoming for a job.
func addIncomingJob(ctx context.Context, tx usersql.Tx, desk stamped, item store.Item, opt postOptions) error {
	to, err := desk.locate(ctx)
	if err != nil {
		return err
	}
	item.From = to.name()
	return to.p.office.addIncoming(ctx, tx, to, item, opt)
}

// watchIncoming polls until the office is closed.
func (o *office) watchIncoming() {
	for wait := time.Duration(0); pace.Sleep(o.life, firstIncomingPoll); {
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
	moved, found, err := o.p.store.MoveIncoming(ctx, func() int64 { return o.nextTime() - maxPostedAge.Microseconds()/2 })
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
