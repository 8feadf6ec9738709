// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/logs"
)

// A log entry and a request store no trail before they send, so a node remembers the outcomes of the runs that have
// failed on it. A run that finds none gets all stored outcomes. If it fails because of one, the next run on that node
// asks again. The hold of an entry stores its calls, so that a late retry is refused.

// rowlessTrails has them by workID.sends.
type rowlessTrails struct{ recentMap[string, []byte] }

const maxRowlessTrails = 1 << 13

func trailsOf(ctx context.Context) *rowlessTrails {
	return nodelocal.Shared[rowlessTrails](banyan.NodeOf(ctx))
}

// resumeRowless sets the trail of a run whose ids are set. calls is a stored trail, or empty.
func (r *workRun) resumeRowless(ctx context.Context, calls []byte) {
	stored := trailsOf(ctx).take(r.sends)
	if stored == nil {
		stored = calltrail.Unknown()
	}
	if len(calls) > 0 {
		stored = calltrail.WithCalls(stored, calls)
	}
	lifetime := internals{}.ReceiptLifetime(ctx, retry.Policy{}, 2)
	r.trail = calltrail.Resume(stored, lifetime, func(context.Context, []byte) error { return nil })
}

// failRowless ends a run that has failed and is expected again. It returns its trail.
func (r *workRun) failRowless(ctx context.Context, err error) []byte {
	r.failed(err)
	r.trail.Use() // so that Close returns the trail
	trail := r.trail.Close()
	if outcomes := calltrail.Outcomes(trail); outcomes != nil {
		trailsOf(ctx).put(r.sends, outcomes, maxRowlessTrails)
	}
	return trail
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
	err := run(turn.WithCause(ctx, r))
	if err != nil {
		held.Calls = string(r.failRowless(ctx, err))
	}
	return err
}

var errBatchSends = fmt.Errorf("%w: the entries of this batch are delivered again, one at a time, so that what each "+
	"sends takes effect once", context.Canceled)

// runBatch calls the function of a consumer with several entries. Batches differ between runs, so nothing identifies
// what one sends without a key. The first such send is refused, and cancels the call.
func runBatch(ctx context.Context, run func(context.Context) error) (sends bool, _ error) {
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
	err := run(turn.WithCause(ctx, r))
	returned.Store(true)
	return context.Cause(ctx) == errBatchSends, err
}
