// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/place/internal/pace"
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
		return min(wait, pace.MaxSleep)
	}
	c.p.step("before post", p.From)
	if !c.t.valid() {
		return lastUnreachedRetry
	}
	if current, err := c.IsCurrent(p); err != nil {
		return pace.ScanRetry
	} else if !current {
		c.Remove(p)
		return 0
	}
	if p.Run != "" && r.Retries == 0 { // the note of an earlier holder
		c.Update(p, func(i *store.Item) { i.Run, i.Deaths = "", i.Deaths+1 })
	}
	// A note costs a commit before the attempt, so only a post that may have killed a node gets one: see maxDeaths.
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
	err := fmt.Errorf("%w: node %s does not declare %q", banyan.ErrNotDelivered, c.p.node.Name(), p.To)
	if to != nil {
		err = to.deliver(ctx, p.Key, postCall{
			Stream:   stream,
			Seq:      p.Seq(),
			Floor:    floor,
			ID:       cmp.Or(p.Cause, p.ID),
			Name:     p.Name,
			Fields:   p.Fields,
			Data:     p.Data,
			Carried:  p.Carried,
			Failures: p.Attempts,
			Reminder: p.Reminder,
			Deaths:   p.Deaths,
			Own:      p.From == receiverName(p.To, p.Key),
			Origin:   p.Origin,
			Instance: p.Instance,
		}, backoff(1+r.Timeouts, firstDeliveryTime, lastDeliveryTime))
	}
	if err == nil {
		c.p.step("after post", p.From)
		c.p.office.delivered.Add(1)
		c.Remove(p)
		return 0
	}
	r.Retries++
	c.judge(p, err, noted)
	return c.retryPost(r, p, to, stream, err)
}

// judge counts the death of the receiver's node, or clears a post of suspicion.
func (c *courier) judge(p *queue.Parcel, err error, noted bool) {
	_, fromRuntime := err.(*banyan.OpError)
	switch {
	case c.Context().Err() != nil:
		return
	case c.Running().Err() != nil, errors.Is(err, banyan.ErrNotDelivered), classify(err).Withheld:
		// The attempt was interrupted, or has not reached the handler, so it proves nothing.
	case fromRuntime && errors.Is(err, banyan.ErrNoConnection):
		p.Inherited = true // so that the next attempt is noted
		if noted {
			c.Update(p, func(i *store.Item) { i.Deaths++ })
		}
	case fromRuntime: // the handler may still be running
	default: // the receiver has answered, so its node has survived
		p.Inherited = false
		c.Update(p, func(i *store.Item) { i.Deaths = 0 })
	}
	if noted {
		_ = c.Note(p, "", "") // if the note stays, a move costs the post one death
	}
}

// retryPost handles the error of an attempt, and returns as Deliver does.
func (c *courier) retryPost(r *queue.Tries, p *queue.Parcel, to *declaration, stream string, err error) time.Duration {
	_, fromRuntime := err.(*banyan.OpError)
	unreached := errors.Is(err, banyan.ErrNotDelivered)
	again := func() time.Duration { // without counting an attempt
		c.logRetry(p.Item, r.Retries, guard.ErrorText(err))
		return queue.Jitter(backoff(r.Retries, queue.FirstRetry, lastUnreachedRetry), p.ID, r.Retries)
	}
	switch {
	case c.Running().Err() != nil || errors.Is(err, errInbox) || fromRuntime && !unreached:
		// The post may have taken effect, so this attempt must not bring it closer to being a dead letter.
		p.Uncertain = time.Now()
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
	p.Uncertain = time.Time{}
	item, s := p.Item, receivedSetback(err)
	stillBlocked := s.Repeats(item) // so its row has nothing to learn
	wait, dead := c.failed(&item, s, to)
	if dead {
		c.bury(p, item)
		return 0
	}
	if unreached && item.Attempts < positiveOr(to.itemRetries().Attempts, defaultAttempts)/2 { // a failover must not delay it for long
		wait = min(wait, lastUnreachedRetry)
	}
	item.RetryAt = storedTime(c.p.clock.Now().Add(wait))
	c.Update(p, func(i *store.Item) { *i = item })
	if !stillBlocked && (!unreached || item.Attempts >= storedAttempts) {
		c.Work(1)
		defer c.Work(-1)
		_ = c.Note(p, "", "") // if it fails, the next holder makes one more attempt
	}
	return wait
}

// failed adds a setback to an item. It returns when to try again, or that the item has failed for good.
func (c *courier) failed(i *store.Item, s queue.Setback, d *declaration) (wait time.Duration, dead bool) {
	o, now := c.p.office, c.p.clock.Now()
	history := queue.Failures{Count: i.Attempts, First: i.FirstFailed}
	wait, dead = d.itemRetries().Next(i.ID, &history, s, now)
	if s.Repeats(*i) {
		wait = max(wait, queue.LongerPause(now.Sub(time.UnixMicro(i.Failed))))
	}
	i.Attempts = history.Count
	i.FirstFailed = history.First
	i.Error = s.Text
	i.Failed = now.UnixMicro()
	if s.After == 0 { // RetryAfter and back pressure are not failures
		o.failures.Add(1)
	}
	if s.After == 0 && !dead {
		o.failing.Note(i.ID, i.Attempts, wait)
		c.logRetry(*i, i.Attempts, s.Text)
	}
	return wait, dead
}

// logRetry logs the attempts whose number is a power of two.
func (c *courier) logRetry(i store.Item, attempts int, cause string) {
	if attempts&(attempts-1) == 0 && c.Running().Err() == nil {
		logqueue.Of(c.p.node).Warn("post or job failed, retrying", append(attrsOf(i), "attempts", attempts, "error", cause)...)
	}
}

func attrsOf(i store.Item) []any { //lint:any as slog takes them
	if i.To == "" {
		return []any{"id", i.ID, "from", i.From, "job", i.Name} //lint:any likewise
	}
	return []any{"id", i.ID, "from", i.From, "to", receiverName(i.To, i.Key), "message", i.Name} //lint:any likewise
}

// bury replaces a parcel with a dead letter.
func (c *courier) bury(p *queue.Parcel, item store.Item) {
	c.keepOtherLetter(&item)
	logqueue.Of(c.p.node).Error("post or job became a dead letter", append(attrsOf(item), "attempts", item.Attempts, "error", item.Error)...)
	c.Replace(p, item, queue.AsDead)
	c.p.office.poke()
}

// keepOtherLetter changes the id of an item whose dead letter would replace that of other work: see lineage.
func (c *courier) keepOtherLetter(item *store.Item) {
	page, _ := c.t.store.Items(c.Context(), item.Dead().Row, 1) // if that fails, so does the commit
	if len(page) == 0 || page[0].ID != item.ID || page[0].Instance == item.Instance {
		return
	}
	if item.To != "" {
		item.Cause = cmp.Or(item.Cause, item.ID)
	} else if bytes.Equal(page[0].Data, item.Data) { // other systems take them for one job
		return
	}
	item.ID = deriveID(item.ID, item.Instance)
}
