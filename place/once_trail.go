// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The calls of a job, step, post or reminder take effect once for as long as that work can run again:
// see package calltrail. A job or a step stores its trail in its row. A turn stores it as a receipt of its process.

// ReceiptLifetime returns how long the receipts for the calls of an attempt live.
func (internals) ReceiptLifetime(ctx context.Context, p retry.Policy, attempt int) time.Duration {
	retention := max(calltrail.Retention, time.Duration(min(p.Attempts, 1<<20))*2*retry.LastPause, 2*min(p.Period, maxTTL))
	if attempt > 1 || p.Attempts == 1 { // it is likely to become a dead letter
		retention = max(retention, calltrail.RetryRetention)
	}
	return calltrail.Lifetime(cmp.Or(limitsOf(ctx).Retention, retention))
}

// bindKey extends the receipt of a keyed call to the stored work that makes it, if there is any.
func (t *ticket) bindKey(ctx context.Context, to target) (err error) {
	var trail *calltrail.Attempt
	var ownID string
	if c := liveCause(ctx); c != nil && c.work != "" {
		t.work, t.workTTL = c.work, max(time.Until(c.until), c.workTTL)
		ownID = turnIDOf(c.a.name, c.id())
		trail, err = c.loadTrail()
	} else if r := runOf(ctx); r != nil && r.id != "" {
		t.work, t.workTTL = digestOf(r.id), r.trail.Lifetime()
		ownID, trail = r.id, r.trail
	}
	if entry := entryIn(ctx, t.id); entry != "" { // also in a batch
		t.work, t.workTTL = digestOf(entry), max(t.workTTL, internals{}.ReceiptLifetime(ctx, retry.Policy{}, 1))
		ownID = entry
	}
	if err != nil || t.work == "" {
		return err
	}
	t.workTTL = max(t.workTTL, calltrail.Lifetime(to.d.retention))
	if strings.Contains(t.id, ownID) { // no other work has a use for the key, so one receipt is enough
		t.ttl, t.workTTL = max(t.ttl, t.workTTL), 0
	}
	return t.follow(ctx, trail, to.name())
}

// follow adds the call to a trail, which may be nil.
func (t *ticket) follow(ctx context.Context, trail *calltrail.Attempt, to string) (err error) {
	if trail == nil {
		return nil
	}
	now := wallclock.Of(banyan.NodeOf(ctx)).Now()
	t.ended, err = trail.Call(ctx, digestOf(to, t.receiptID()), now, max(t.ttl, t.workTTL))
	if errors.Is(err, calltrail.ErrTooOld) {
		t.late, t.journal = true, tooOld{to}
		return nil
	}
	return err
}

var errTooOld = fmt.Errorf("%w: %w", banyan.ErrReplyLost, calltrail.ErrTooOld)

func init() { banyan.RegisterError("place.too_old", errTooOld) }

// tooOld is the turn.Journal of a call that is refused. An error of its stamp would match banyan.ErrNotDelivered.
type tooOld struct{ to string }

func (j tooOld) Replay(turn.ReplyPointer) (done bool, _ error) {
	return true, &banyan.OpError{Op: "call", To: j.to, Err: Permanent(errTooOld)}
}

func (tooOld) Record(_ turn.ReplyPointer, err error) error { return err }

func deliveryOf(err error) calltrail.Delivery {
	switch {
	case errors.Is(err, banyan.ErrNotDelivered):
		return calltrail.Unsent
	case isUndecided(err), err == banyan.ErrKilled, errors.Is(err, ErrKeyReused):
		return calltrail.Unanswered
	}
	return calltrail.Answered
}

// loadTrail returns nil unless stored work has caused the turn, and the turn's outcome will be stored.
func (c *cause) loadTrail() (*calltrail.Attempt, error) {
	if c.call != nil && c.call.late {
		return calltrail.Expired(), nil
	}
	if c.trail.Load() != nil || !c.hasTrail() {
		return c.trail.Load(), nil
	}
	found, err := c.a.calls.findReceipt(c.trailID(), &stamp{})
	if err != nil {
		return nil, err
	}
	save := func(_ context.Context, trail []byte) error {
		if c.handled.Load() { // a goroutine calls, and nothing would delete the row
			return nil
		}
		c.saving.Store(true)
		err := c.a.calls.awaitReceipt(c.trailReceipt(trail))
		if err == nil && c.handled.Load() { // the deletion may have come first
			return c.a.calls.awaitReceipt(store.Receipt{ID: c.trailID()})
		}
		return err
	}
	c.trail.CompareAndSwap(nil, calltrail.Resume(found.Outcome, max(time.Until(c.until), c.workTTL), save))
	return c.trail.Load(), nil
}

func (c *cause) hasTrail() bool {
	return c.work != "" && c.a.asTarget().hasRows() && (c.call == nil || !c.call.causeOnly)
}

func (c *cause) trailID() string { return trailID(c.work, c.id()) }

// trailReceipt returns the row of a trail: see trail_rows.go.
func (c *cause) trailReceipt(trail []byte) store.Receipt {
	// Each new expiry has a row of its own, which a handler that is polled would add each time.
	grain := min(c.trailLifetime()/4, time.Hour)
	expires := c.a.clock().Now().Add(c.trailLifetime() + grain).Truncate(grain)
	return store.Receipt{ID: c.trailID(), Expires: storedTime(expires), Outcome: trail}
}

// closeTrail stores the calls of a run that has failed.
func (c *cause) closeTrail() {
	var trail []byte
	if attempt := c.trail.Load(); attempt != nil {
		trail = attempt.Close()
	}
	if trail == nil {
		c.renewTrail()
		return
	}
	c.a.calls.commitReceipt(nil, c.trailReceipt(trail))
}

// dropTrail returns what must commit with the outcome of the turn.
func (c *cause) dropTrail() []store.Receipt {
	c.handled.Store(true)
	// A run that has made no call has not looked for the trail of an earlier one. That of a call may be left to expire.
	unknown := c.call == nil && c.hasTrail() && c.a.tenure.store.MayHaveTrails()
	if c.trail.Load() == nil && !unknown {
		return nil
	}
	return []store.Receipt{{ID: c.trailID()}}
}

// saveTrail is the calltrail.Save of a job. Unless this node holds the job's row, it waits for the holder's poll.
func (e *execution) saveTrail(ctx context.Context, trail []byte) error {
	if e.saveHere != nil && e.saveHere(trail) == nil {
		return nil
	}
	if e.trail.CompareAndSwap(nil, &trail) {
		close(e.hasTrail)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*store.Timeout)
	defer cancel()
	return e.trailSaved.Wait(ctx)
}
