// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

const (
	// storedAttempts is from which one on the attempts that have not reached a receiver are stored. A failover causes
	// a few for every post.
	storedAttempts = 4
	// lastUnreachedRetry is the longest pause after an attempt that did not reach the handler.
	lastUnreachedRetry = 5 * time.Second

	// The timeout of a delivery doubles, so that even a slow handler gets to answer.
	firstDeliveryTime = 2 * store.Timeout
	lastDeliveryTime  = 10 * time.Minute

	// holdMargin is how long a receiver keeps a postponed post beyond the time at which the next attempt is expected.
	holdMargin = store.Timeout
	// postponedPoll is the pause between two attempts at a postponed post that cannot wait for its result.
	postponedPoll = 10 * time.Second
	// harmlessWait is the timeout after which a postponed post is no longer suspected of killing its node.
	harmlessWait = 4 * firstDeliveryTime
)

// Deliver makes one attempt at a post. It returns how long to wait for the next, or 0 if the post is finished.
func (c *courier) Deliver(r *queue.Tries, p *queue.Parcel, floor store.Seq) time.Duration {
	to, stream := c.p.office.receivers[p.To], c.stream
	if p.Stream != "" { // other shards have inherited posts of it, too, so its floor must stay
		stream, floor = p.Stream, ""
	}
	if !c.p.office.pauses.await(c.Running(), AllWork) {
		return lastUnreachedRetry
	}
	if wait := c.p.clock.Until(p.RetryAt); p.RetryAt != 0 && r.Retries == 0 && wait > 0 { // an earlier holder has set it
		if current, err := c.IsCurrent(p); current || err != nil {
			r.Refused = p.Attempts > 0
			return min(wait, pace.MaxSleep)
		}
	}
	release, unread := c.BorrowBody(p, r)
	if unread != nil {
		return pace.ScanRetry
	}
	defer release()
	c.p.step("before post", p.From)
	witness, intact := dbHooks.LastCommit(c.p.db)
	if !intact || !c.t.valid() {
		return lastUnreachedRetry
	}
	if current, err := c.IsCurrent(p); err != nil {
		return pace.ScanRetry
	} else if !current {
		return c.removeVoid(p)
	}
	if p.Run != "" && r.Retries == 0 { // the note of an earlier holder
		return c.countCrash(p)
	}
	// A note costs a commit before the attempt, so only a post that may have killed a node gets one.
	noted, ctx := p.Inherited || p.Deaths > 0, c.Context()
	if noted { // finish interrupts it, and waits until the note is gone
		if !c.Begin() {
			return lastUnreachedRetry
		}
		defer c.Work(-1)
		ctx = c.Running()
		if c.Note(p, "post", "") != nil {
			r.Retries++
			return pace.ScanRetry
		}
	}
	var err error = otherBuildError{fmt.Errorf("%w: node %s does not declare %q", banyan.ErrNotDelivered, c.p.node.Name(), p.To)}
	deadline, hold := time.Now().Add(deliveryTime(r)), holdOf(r)
	if to != nil {
		call := callOf(&p.Item, witness)
		call.Stream = stream
		call.Seq = p.Seq()
		call.Floor = floor
		call.After = c.PostponedBefore(p)
		call.Hold = hold
		call.Awaits = r.Awaits
		call.Timeout = deliveryTime(r)
		call.Inherited = (p.Inherited || p.HandedOff()) && r.Retries == 0
		r.Handled, err = to.deliver(ctx, p.Key, call, call.Timeout)
		err = timeoutIfLate(err, deadline)
	}
	if err == nil {
		c.p.step("after post", p.From)
		c.p.office.delivered.Add(1)
		c.p.office.reportHandled(&p.Item)
		c.Remove(p)
		return 0
	}
	if r.Postponed && !errors.Is(err, banyan.ErrNotDelivered) { // the receiver may run its copy until the hold ends
		p.Uncertain = later(time.Now().Add(hold-holdMargin), deadline)
	}
	afterCrash := c.judge(r, p, err, noted)
	if isPostponed(r, err) {
		return max(afterCrash, askAgain(r, p, err))
	}
	r.Retries++
	return max(afterCrash, c.retryPost(r, p, to, stream, err))
}

// timeoutIfLate replaces a handler's error by the timeout of its delivery, if that has passed. A handler that fails
// with its context races with the sender's timer, and must get more time whichever of them comes first.
func timeoutIfLate(err error, deadline time.Time) error {
	if _, fromRuntime := err.(*banyan.OpError); err == nil || fromRuntime || time.Now().Before(deadline) {
		return err
	}
	return &banyan.OpError{Op: "call", What: "post", Err: banyan.ErrTimeout}
}

// holdOf returns postCall.Hold for the next attempt.
func holdOf(r *queue.Tries) time.Duration {
	if r.Postponed && !r.Awaits {
		return postponedPoll + holdMargin
	}
	return holdMargin
}

// isPostponed reports whether an attempt has ended because the receiver is keeping the post for later.
func isPostponed(r *queue.Tries, err error) bool {
	_, fromRuntime := err.(*banyan.OpError)
	waited := r.Awaits && fromRuntime && errors.Is(err, banyan.ErrTimeout) && !errors.Is(err, banyan.ErrNotDelivered)
	return waited || errors.Is(err, errPostponed)
}

// askAgain returns the pause after an attempt for which isPostponed is true. That is no failure.
func askAgain(r *queue.Tries, p *queue.Parcel, err error) time.Duration {
	p.Uncertain = later(p.Uncertain, time.Now())
	polled := r.Postponed && !r.Awaits
	r.Postponed, r.Retries = true, 1
	timedOut := errors.Is(err, banyan.ErrTimeout)
	suspect := p.Inherited || p.Deaths > 0
	r.Polls = suspect && timedOut && deliveryTime(r) >= harmlessWait // only an answer clears it
	if timedOut {
		r.Timeouts++
	}
	if polled {
		return postponedPoll
	}
	return time.Nanosecond
}

// judge counts the crash of the receiver's node, or clears the count. It returns the pause after a crash, or 0.
func (c *courier) judge(r *queue.Tries, p *queue.Parcel, err error, noted bool) time.Duration {
	_, fromRuntime := err.(*banyan.OpError)
	switch {
	case c.Context().Err() != nil:
		return 0
	case r.Postponed && !r.Awaits && errors.Is(err, errPostponed): // the receiver holds the post, and has survived it
		c.clearCrashes(p)
	case c.Running().Err() != nil, errors.Is(err, banyan.ErrNotDelivered), errors.Is(err, errPostponed),
		!fromRuntime && receivedSetback(err).OtherBuild:
		// The attempt was interrupted, has not reached the handler, or is to be handled later, so it proves nothing.
	case fromRuntime && errors.Is(err, banyan.ErrNoConnection):
		p.Inherited = true // so that the next attempt is noted
		if noted {
			return c.countCrash(p)
		}
	case fromRuntime && deliveryTime(r) < lastDeliveryTime: // the handler may still be running
	default: // the receiver has answered, or has survived the longest attempt
		c.clearCrashes(p)
	}
	if noted {
		_ = c.Note(p, "", "") // if the note stays, a move costs the post one crash
	}
	return 0
}

func (c *courier) clearCrashes(p *queue.Parcel) {
	p.Inherited = false
	c.Update(p, func(i *store.Item) { i.Deaths = 0 })
}

func deliveryTime(r *queue.Tries) time.Duration {
	return backoff.Nth(r.Timeouts, firstDeliveryTime, lastDeliveryTime)
}

// countCrash replaces the note of a post by a crash, and returns the pause. Only the receiver can give the post up,
// because only it knows that the post has not taken effect.
func (c *courier) countCrash(p *queue.Parcel) time.Duration {
	now := c.p.clock.Now()
	d := retry.Policy{}.Next(p.ID, p.History(), retry.Crash, now)
	c.Update(p, func(i *store.Item) {
		i.Deaths = d.Crashes
		i.RetryAt = storedTime(now.Add(d.Wait))
	})
	c.Work(1)
	defer c.Work(-1)
	_ = c.Note(p, "", "") // if it fails, the next holder finds the same note
	return d.Wait
}

// isFailover reports whether a post has not been delivered because its receiver is between two nodes, or busy.
func isFailover(err error) bool {
	passing := []error{ErrNowhere, banyan.ErrNoConnection, banyan.ErrTimeout, banyan.ErrMailboxFull, banyan.ErrShutdown}
	return slices.ContainsFunc(passing, func(e error) bool { return errors.Is(err, e) })
}

// retryPost handles the error of an attempt, and returns as Deliver does.
func (c *courier) retryPost(r *queue.Tries, p *queue.Parcel, to *declaration, stream string, err error) time.Duration {
	_, fromRuntime := err.(*banyan.OpError)
	unreached := errors.Is(err, banyan.ErrNotDelivered)
	r.Refused = !fromRuntime || errors.Is(err, banyan.ErrNotUnderstood) || unreached && !isFailover(err)
	again := func() time.Duration { // without counting an attempt
		c.logRetry(p.Item, r.Retries, guard.ErrorText(err))
		return retry.Jitter(backoff.Nth(r.Retries-1, retry.FirstPause, lastUnreachedRetry), p.ID, r.Retries)
	}
	// A shard that is leaving may have made the handler fail, but has not made it ask for a delay.
	leaving := c.Running().Err() != nil && (c.Context().Err() != nil || fromRuntime || receivedSetback(err).After == 0)
	switch {
	case leaving || errors.Is(err, errInbox) || fromRuntime && !unreached:
		// The post may have taken effect, so this attempt must not bring it closer to being a dead letter.
		p.Uncertain = later(p.Uncertain, time.Now())
		wait := again()
		switch {
		case fromRuntime && errors.Is(err, banyan.ErrTimeout):
			// The handler may still be running, and only a pending call sees it kill its node.
			r.Timeouts, wait = r.Timeouts+1, time.Nanosecond
		case errors.Is(err, banyan.ErrNoConnection): // the next attempt also has to wait for a failover
			r.Timeouts++
		}
		return wait
	case fromRuntime && errors.Is(err, banyan.ErrTimeout) && !errors.Is(err, ErrNowhere):
		// It has waited behind the receiver's other messages, which does not count as a failure of the post.
		r.Timeouts++
		return again()
	case unreached && !p.Uncertain.IsZero(): // a dead letter is sent under a new number, so it must not have taken effect
		settled := time.Since(p.Uncertain) > 2*store.Timeout // no commit of that attempt is under way
		arrived, failed := c.p.store.Arrived(c.Context(), p.Item, store.Delivery{Stream: stream, Seq: p.Seq()})
		if arrived && failed == nil {
			c.Remove(p)
			return 0
		}
		if failed != nil || !settled {
			return again()
		}
	}
	p.Uncertain, r.Postponed = time.Time{}, false
	item, s := p.Item, receivedSetback(err)
	// Its row has nothing to learn then. A delay that the handler has asked for must survive a move, however.
	stillBlocked := s.Blocked && item.BlockedSince != 0 && s.Text == item.Error && s.After <= retry.FirstBlockedPause
	wait, dead := c.failed(&item, s, to)
	if dead {
		c.bury(p, item)
		return 0
	}
	if unreached { // that is not a result
		item.Deaths = p.Deaths
	}
	failover := unreached && !s.Blocked
	if failover && item.Attempts < positiveOr(to.itemRetries().Attempts, retry.DefaultAttempts)/2 { // it will be brief
		wait = min(wait, lastUnreachedRetry)
	}
	item.RetryAt = storedTime(c.p.clock.Now().Add(wait))
	c.Update(p, func(i *store.Item) { *i = item })
	if !stillBlocked && (!failover || item.Attempts >= storedAttempts) {
		c.Work(1)
		defer c.Work(-1)
		_ = c.Note(p, "", "") // if it fails, the next holder makes one more attempt
	}
	return wait
}

// failed adds a setback to an item. It returns when to try again, or that the item has failed for good.
func (c *courier) failed(i *store.Item, s retry.Setback, d *declaration) (wait time.Duration, dead bool) {
	policy := d.itemRetries()
	if i.Label != "" { // see LabeledPost
		policy = retry.Policy{}
	}
	next := c.p.office.decide(policy, i.ID, i.History(), s)
	if next.Failed && !next.GiveUp {
		c.logRetry(*i, next.Failures, s.Text)
	} else if s.OtherBuild && i.BlockedSince == 0 {
		logqueue.Of(c.p.node).Warn("post or job waits for another build", append(attrsOf(*i), "error", s.Text)...)
	}
	i.SetHistory(next.History)
	i.Error = s.Text
	i.Failed = c.p.clock.Now().UnixMicro()
	return next.Wait, next.GiveUp
}

// logRetry logs the attempts whose number is a power of two.
func (c *courier) logRetry(i store.Item, attempts int, cause string) {
	if attempts&(attempts-1) == 0 && c.Running().Err() == nil {
		logqueue.Of(c.p.node).Warn("post or job failed, retrying", append(attrsOf(i), "attempts", attempts, "error", cause)...)
	}
}

func attrsOf(i store.Item) []any {
	if i.To == "" {
		return []any{"id", i.ID, "from", i.From, "job", i.Name}
	}
	i = withoutStamp(i)
	return []any{"id", i.ID, "from", i.From, "to", receiverName(i.To, i.Key), "message", i.Name}
}

// bury replaces a parcel with a dead letter.
func (c *courier) bury(p *queue.Parcel, item store.Item) {
	c.keepOtherLetter(&item)
	logqueue.Of(c.p.node).Error("post or job became a dead letter", append(attrsOf(item), "attempts", item.Attempts, "error", item.Error)...)
	c.Replace(p, item, queue.AsDead)
	c.p.office.poke()
}

// keepOtherLetter changes the row of an item whose dead letter would replace that of other work: see lineage.
func (c *courier) keepOtherLetter(item *store.Item) {
	page, _ := c.t.store.Items(c.Context(), item.Dead().Row, 1) // if that fails, so does the commit
	if len(page) == 0 || page[0].ID != item.ID || page[0].Instance == item.Instance {
		return
	}
	if item.To == "" && bytes.Equal(page[0].Data, item.Data) && bytes.Equal(page[0].Trail, item.Trail) {
		return // other systems take them for one job
	}
	item.Cause = cmp.Or(item.Cause, item.ID)
	item.ID = deriveID(item.ID, item.Instance)
}
