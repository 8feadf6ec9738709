// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/logs"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A log entry and a request store no trail before they send. The hold of an entry stores its calls, so that a late
// retry is refused.

// resumeRowless sets the trail of a run. calls is a stored trail, or empty.
func (r *workRun) resumeRowless(ctx context.Context, calls []byte) {
	if len(calls) == 0 {
		calls = calltrail.Unknown()
	}
	lifetime := internals{}.ReceiptLifetime(ctx, retry.Policy{}, 2)
	r.trail = calltrail.Resume(calls, lifetime, func(context.Context, []byte) error { return nil })
}

// consumerMark is a row which says that the entries of a consumer have premises. A batch has none, so it must not read.
type consumerMark string

// consumerMarks has the times at which a node has last written them.
type consumerMarks struct {
	recentMap[consumerMark, time.Time]
}

const maxConsumerMarks = 1 << 10

func (m consumerMark) row() store.Sent {
	id := deriveID(consumerPrefix, string(m), "premises")
	return store.Sent{Bucket: store.BucketOf(id), ID: id}
}

// set writes the row, which outlasts the premises that are written until it is set again.
func (m consumerMark) set(ctx context.Context, p *Placer, ttl time.Duration) error {
	const period = time.Hour
	now, marks := p.clock.Now(), nodelocal.Shared[consumerMarks](p.node)
	if written, ok := marks.get(m); ok && now.Sub(written) < period {
		return nil
	}
	row := m.row()
	row.Expires = storedTime(now.Add(ttl + period))
	err := dbHooks.Update(ctx, p.db, func(tx *db.Tx) error { return p.store.PutSent(tx, row) })
	if err == nil {
		marks.put(m, now, maxConsumerMarks)
	}
	return err
}

func (m consumerMark) isSet(ctx context.Context, p *Placer) (found bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	err := dbHooks.View(ctx, p.db, func(tx *db.Tx) (err error) {
		_, found, err = p.store.FindSent(tx, m.row())
		return err
	})
	return found, premiseError(err)
}

// runEntry calls the function of a consumer with one entry. An entry that has the id of an earlier one, and another
// cursor, is another instance: see lineage.
func runEntry(ctx context.Context, consumer, id, cursor string, run func(context.Context) error) error {
	r := &workRun{name: consumerJob(consumer), id: id, root: digestOf(consumerPrefix, consumer, id)}
	r.instance = deriveID(cursor)[:instanceLength]
	r.sends = digestOf(r.root, cursor)
	held := logs.TrailOf(ctx)
	if held == nil || string(held.Entry) != cursor {
		held = &logs.Trail{}
	}
	r.resumeRowless(ctx, []byte(held.Calls))
	r.consumer = consumerMark(consumer)
	err := run(turn.WithCause(ctx, r))
	if err == nil {
		return nil
	}
	err = r.end(ctx, err)
	r.trail.Use() // so that Close returns the trail
	held.Calls = string(r.trail.Close())
	return err
}

var errBatchSends = fmt.Errorf("%w: the entries of this batch are delivered again, one at a time, so that what each "+
	"sends takes effect once", context.Canceled)

// runBatch calls the function of a consumer with several entries. Batches differ between runs, so nothing identifies
// what one sends without a key. The first such send is refused, and cancels the call. So does a read, if it may be the
// premise of what an entry has sent.
func runBatch(ctx context.Context, consumer string, run func(context.Context) error) (sends bool, _ error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var returned atomic.Bool
	r := &workRun{batch: true}
	r.prepare = func() error {
		if returned.Load() {
			return errors.New("the consumer has returned: send before it does")
		}
		cancel(errBatchSends)
		return errBatchSends
	}
	var unmarked atomic.Bool
	r.beforeRead = func(ctx context.Context) (string, error) {
		found, ok := placers.Load(banyan.NodeOf(ctx))
		if !ok || unmarked.Load() || returned.Load() {
			return "", nil
		}
		marked, err := consumerMark(consumer).isSet(ctx, found.(*Placer))
		if marked {
			return "", r.ready()
		}
		unmarked.Store(err == nil)
		return "", err
	}
	err := run(turn.WithCause(ctx, r))
	returned.Store(true)
	return context.Cause(ctx) == errBatchSends, err
}
