// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/txwork"
	"github.com/banyan-go/banyan/place/internal/premise"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Work that runs again repeats its transactions, and the posts that are not part of a turn. Each post or job commits
// with a store.Sent, and a repeat that finds that row stores nothing. So there is never a second copy, however long the
// first takes to arrive.
//
// Each has two rows. The id of the first depends on the message, because goroutines post in any order. The id of the
// second depends on its position in its series. That recognizes a message with the fields of another build, and refuses
// a post in place of an earlier one.
//
// For a transaction of the user's own connection, see post_incoming.go.
//
// The rows expire. Each is an entry in the work's trail, which refuses a repeat from then on.

// sentRows is what makes the work of one transaction take effect once. A nil one stores the work each time.
type sentRows struct {
	byContent  store.Sent
	byPosition *store.Sent // nil for work with a name
	exclusive  bool        // it is a post, and not a job, which is another one if its argument differs
	tickets    []*ticket
	releases   []func() // free its positions; nil in a transaction, which does that itself
	unlogged   bool     // the work's add log does not get it
	keyed      bool     // it has a key of Once

	scope      *sentScope
	to, series string
}

// rerunnable returns the cause of ctx if a rerun of its turn must not repeat work.
func rerunnable(ctx context.Context) *cause {
	if c := liveCause(ctx); c != nil && c.a.asTarget().hasRows() {
		return c
	}
	return nil
}

// sentScope is what the rows of one run have in common.
type sentScope struct {
	id        string
	positions *positions
	trail     *calltrail.Attempt // may be nil
	ttl       time.Duration
	bucket    int
	request   string
	run       *workRun // nil for a turn
}

// sentScopeOf returns nil unless the work of ctx may run again.
func sentScopeOf(ctx context.Context, to target) (*sentScope, error) {
	if r := liveRun(ctx); r != nil {
		if err := r.ready(); err != nil {
			return nil, err
		}
		if err := beforeUntracked(ctx, to.name()); err != nil {
			return nil, err
		}
		return &sentScope{id: r.sends, positions: &r.sent, trail: r.trail, ttl: r.lifetime(to.d.keepsReceipts()),
			bucket: store.BucketOf(to.name()), request: r.request, run: r}, nil
	}
	c := rerunnable(ctx)
	if c == nil {
		return nil, nil
	}
	if c.isProbe() {
		return nil, c.failProbe()
	}
	if err := beforeUntracked(ctx, to.name()); err != nil {
		return nil, err
	}
	c.changed.Store(true)
	c.noteChange(to.name(), premise.Untracked)
	ttl := max(time.Until(c.until), c.workTTL)
	c.keepKeyUntil(c.a.clock().Now().Add(ttl + clockSkew))
	trail, err := c.loadTrail()
	return &sentScope{id: c.rerunID(), positions: &c.sent, trail: trail, ttl: ttl, bucket: store.BucketOf(c.a.name)}, err
}

// sentRows returns nil unless a rerun can repeat r. tx is nil for a post with a transaction of its own.
func (r txRow) sentRows(ctx context.Context, tx *db.Tx) (*sentRows, error) {
	scope, err := sentScopeOf(ctx, r.to)
	if scope == nil || err != nil {
		return nil, err
	}
	var f fingerprint
	if r.content.IsValid() {
		f = nestedFingerprint(r.content).within(scope.request)
	}
	s := &sentRows{scope: scope, to: r.to.name(), exclusive: r.item.To != "" || scope.request != ""}
	s.keyed = r.key.ID != ""
	s.series = digestOf(scope.id, "sent", r.item.To, r.item.Key, r.item.Name, r.name, r.key.ID)
	next := func(sort string) string {
		if tx != nil {
			return scope.positions.nextIn(tx, sort)
		}
		id, release := scope.positions.take(sort)
		s.releases = append(s.releases, release)
		return id
	}
	s.byContent = store.Sent{Bucket: scope.bucket, ID: next(digestOf(s.series, f.digest)), Expires: storedTime(r.to.p.clock.Now().Add(scope.ttl))}
	err = s.follow(ctx, scope, s.byContent.ID)
	if err == nil && r.content.IsValid() {
		s.byPosition = new(s.byContent)
		s.byPosition.ID = next(s.series)
		s.byPosition.Digest = f.digest
		s.byPosition.Detail = f.detail
		err = s.follow(ctx, scope, s.byPosition.ID)
	}
	if err != nil {
		s.end(banyan.ErrNotDelivered)
		return nil, err
	}
	return s, nil
}

// rerunID is the same for all runs of a turn. Unlike root, it does not depend on the build that has sent its call.
func (c *cause) rerunID() string {
	return digestOf(c.a.name, c.id(), c.instance, c.idempotentDigest())
}

// keepKeyUntil extends the idempotency key of the turn, if it has one. A new use of the key would have the same ids.
func (c *cause) keepKeyUntil(t time.Time) {
	if c.call == nil || !c.call.reusable() {
		return
	}
	c.a.mu.Lock()
	defer c.a.mu.Unlock()
	c.call.keepUntil(t)
}

// follow adds a row to the trail. It fails if an earlier run has written that row, and it may have expired.
func (s *sentRows) follow(ctx context.Context, scope *sentScope, id string) error {
	t := &ticket{stamp: stamp{sort: stampDerived, id: id, ttl: scope.ttl}}
	if err := t.follow(ctx, scope.trail, s.to); err != nil {
		return err
	}
	if t.late {
		return t.refuseLate()
	}
	s.tickets = append(s.tickets, t)
	return nil
}

// write adds the rows to tx, or renews them. It reports whether an earlier transaction has stored the work. It writes
// nothing for work that it refuses.
func (s *sentRows) write(tx *db.Tx, d *store.DB) (repeated bool, _ error) {
	if s == nil {
		return false, nil
	}
	rows, repeated, err := s.judge(tx, d)
	if err != nil {
		return false, err
	}
	for _, row := range rows {
		if err := d.PutSent(tx, row); err != nil {
			return false, err
		}
	}
	return repeated, nil
}

// judge is write without the writes. It returns the rows for them.
func (s *sentRows) judge(tx *db.Tx, d *store.DB) (rows []store.Sent, repeated bool, _ error) {
	equal, repeated, err := d.FindSent(tx, s.byContent)
	rows = append(rows, s.byContent.Replacing(equal))
	if err != nil || s.byPosition == nil {
		return rows, repeated, err
	}
	first, found, err := d.FindSent(tx, *s.byPosition)
	if err != nil {
		return nil, false, err
	}
	rows = append(rows, s.byPosition.Replacing(first))
	own := fingerprint{s.byPosition.Digest, s.byPosition.Detail}
	switch {
	case repeated, !found, first.Digest == own.digest:
		return rows, repeated, nil
	case own.matches(fingerprint{first.Digest, first.Detail}): // it is from another build
		return rows, true, nil
	case s.exclusive:
		return nil, false, fmt.Errorf("place: post to %s: %w", s.to, errDiverged)
	}
	return rows, false, nil
}

// endWrite is end for the error of the one write that stores the work.
func (s *sentRows) endWrite(err error) {
	switch {
	case err == nil:
		s.end(nil)
	case classify(err).Maybe:
		s.end(deliveryErrors[txwork.Unknown])
	default:
		s.end(deliveryErrors[txwork.RolledBack])
	}
}

// end takes the error with which a call would have the outcome of the transaction.
func (s *sentRows) end(err error) {
	if s == nil {
		return
	}
	for _, t := range s.tickets {
		_ = t.End(err) // it returns its argument
	}
	if err != nil {
		for _, release := range s.releases { // the work may try again
			release()
		}
	}
	run := s.scope.run
	if run == nil {
		return
	}
	for _, t := range s.tickets {
		run.trail.OfRound(digestOf(s.to, t.receiptID()))
	}
	if !errors.Is(err, banyan.ErrNotDelivered) {
		run.builtOn(s.to, premise.Untracked)
	} else if premises := run.premises.Load(); premises != nil {
		premises.Undelivered(premise.Untracked)
	}
	if err == nil && s.byPosition != nil && !s.unlogged {
		run.noteSent(s.series, fingerprint{s.byPosition.Digest, s.byPosition.Detail}, s.keyed)
	}
}
