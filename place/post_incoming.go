// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file makes the posts and jobs of a user's SQL transaction take effect once, with the rows of post_sent.go.
//
// Nothing reports whether such a transaction commits, and a run may roll it back and try again. So the sender does not
// know the position of a post, only an upper bound. The work is divided:
//
//  1. The sender follows the trail and renews the rows of earlier runs, for each position up to that bound. It refuses
//     a post that would be refused at every position that it can have.
//  2. The sender inserts the item with a store.RunTag.
//  3. The node that moves the item counts the committed items of its run, which gives the position. It drops a repeat,
//     and makes a dead letter of a post in place of an earlier one.

// incomingSeries is the txRow.name of such work. Its positions are counted apart from those that the sender assigns.
const incomingSeries = "incoming"

// tag gives the item its store.RunTag. It returns nil unless a rerun can repeat r. The caller must end the result.
func (r *txRow) tag(ctx context.Context) (*sentRows, error) {
	r.name = incomingSeries
	sent, err := r.sentRows(ctx, nil)
	if sent == nil || err != nil {
		return nil, err
	}
	scope := sent.scope
	t := runTag{Bucket: scope.bucket, Series: sent.series, Run: scope.positions.runToken(), Expires: sent.byContent.Expires,
		Digest: sent.byPosition.Digest, Detail: sent.byPosition.Detail, Exclusive: sent.exclusive}
	r.item.RunTag = store.RunTag(t).Encode()
	// An equal post may replace one that was rolled back. If both counted, a retry would seem to have left one out.
	sent.unlogged = scope.positions.reached(t.contentSort()) > 1
	if scope.trail != nil && scope.trail.IsFirst() {
		return sent, nil
	}
	if err := r.to.p.office.checkRunTag(ctx, t, sent); err != nil {
		sent.end(banyan.ErrNotDelivered)
		return nil, err
	}
	return sent, nil
}

// runToken returns a random text that is the same for all calls.
func (p *positions) runToken() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.token == "" {
		p.token = digestOf(rand.Text())
	}
	return p.token
}

// reached returns the highest position of a sort that is in use.
func (p *positions) reached(sort string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int(p.count[keyOf(sort)])
}

// checkRunTag is the sender's part for a run that may not be the first. sent has the rows at the upper bound.
func (o *office) checkRunTag(ctx context.Context, t runTag, sent *sentRows) error {
	reached := sent.scope.positions.reached(t.Series)
	if reached == 1 && sent.scope.isRetry() {
		o.movePending(ctx)
	}
	d := o.p.store
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	return dbHooks.Update(ctx, o.p.db, func(tx *db.Tx) error {
		// The trail will say that the rows are renewed, also if the user's transaction is rolled back.
		repeated, err := d.ExtendSent(tx, sent.byContent)
		if err != nil {
			return err
		}
		occupied, err := d.ExtendSent(tx, *sent.byPosition)
		if err != nil || repeated || !occupied || !t.Exclusive {
			return err
		}
		return t.refusal(tx, d, sent.to, reached)
	})
}

// isRetry reports whether an earlier run is known to have sent something. Entries and requests cannot tell.
func (s *sentScope) isRetry() bool {
	return s.trail != nil && !s.trail.IsFirst() && (s.run == nil || s.run.log != nil)
}

// runTag is a store.RunTag with the methods that derive its rows.
type runTag store.RunTag

func (t runTag) contentSort() string { return digestOf(t.Series, t.Digest) }

// row returns a row of the run tag without a fingerprint.
func (t runTag) row(id string) store.Sent {
	return store.Sent{Bucket: t.Bucket, ID: id, Expires: t.Expires}
}

// counter returns the row that counts the moved items of the run that have a sort.
func (t runTag) counter(sort string) store.Sent { return t.row(deriveID(sort, "count", t.Run)) }

// rowsAt returns the rows of the item for its positions among equal items, and in its series.
func (t runTag) rowsAt(to string, amongEqual, inSeries int) *sentRows {
	byPosition := t.row(idAt(t.Series, inSeries))
	byPosition.Digest = t.Digest
	byPosition.Detail = t.Detail
	byContent := t.row(idAt(t.contentSort(), amongEqual))
	return &sentRows{byContent: byContent, byPosition: &byPosition, exclusive: t.Exclusive, to: to}
}

// refusal returns the error for an item that is refused wherever it lands: after the moved items of its run, and at
// most at the position reached.
func (t runTag) refusal(tx *db.Tx, d *store.DB, to string, reached int) error {
	equal, _, err := d.FindSent(tx, t.counter(t.contentSort()))
	if err != nil {
		return err
	}
	moved, _, err := d.FindSent(tx, t.counter(t.Series))
	if err != nil {
		return err
	}
	for position := max(reached, moved.Count+1); position > moved.Count; position-- {
		_, _, err = t.rowsAt(to, equal.Count+1, position).judge(tx, d)
		if !errors.Is(err, errDiverged) {
			break
		}
	}
	return err
}

// admitRunTag is the mover's part. It implements store.Admit.
func (o *office) admitRunTag(tx *db.Tx, item store.Item, stored store.RunTag) (store.Admission, error) {
	t, d := runTag(stored), o.p.store
	amongEqual, err := d.CountSent(tx, t.counter(t.contentSort()))
	if err != nil {
		return store.Admission{}, err
	}
	inSeries, err := d.CountSent(tx, t.counter(t.Series))
	if err != nil {
		return store.Admission{}, err
	}
	to := item.From // the desk of a job
	if item.To != "" {
		to = receiverName(item.To, item.Key)
	}
	repeated, err := t.rowsAt(to, amongEqual, inSeries).write(tx, d)
	if errors.Is(err, errDiverged) {
		return store.Admission{Refusal: err}, nil
	}
	return store.Admission{Repeated: repeated}, err
}
