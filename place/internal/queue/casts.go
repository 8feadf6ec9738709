// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The cast of a turn is an urgent post, so the casts of one sender to one receiver have a route of their own. The
// sender hands a copy to the receiver itself, and the first attempt follows that. Usually it finds the cast handled.

const (
	// HandoffLife is how long a receiver may handle such a copy.
	HandoffLife = 2 * store.Timeout
	// maxConfirmWait is how long the outbox may hold up a reply.
	maxConfirmWait = time.Second
)

// HoldForHandoff delays the first attempt at a staged post until EndHandoff.
func (c *Outbox) HoldForHandoff(p *Parcel) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.handoff = handoffPending
}

// Handoff is the position of a post for which HoldForHandoff has been called.
type Handoff struct {
	After store.Seq // the post that the receiver must have had first, or ""
	Floor store.Seq // as for Host.Deliver
}

// BeginHandoff waits briefly for Load. It reports false if the earlier posts of the route are still unknown.
func (c *Outbox) BeginHandoff(p *Parcel) (h Handoff, ok bool) {
	loaded := func() bool { return c.loaded }
	if c.waitUntil(c.ctx, time.Now().Add(maxConfirmWait), loaded) != nil {
		return h, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.state == parcelGone {
		return h, false
	}
	parcels := c.route(p).parcels
	at, _ := slices.BinarySearchFunc(parcels, p.Seq(), func(q *Parcel, s store.Seq) int { return cmp.Compare(q.Seq(), s) })
	h.After = c.postponedBefore(p)
	for _, earlier := range slices.Backward(parcels[:at]) {
		if earlier.state != parcelGone {
			h.After = earlier.Seq()
			break
		}
	}
	h.Floor = c.posts.Front().Value.(*Parcel).Seq()
	return h, true
}

// EndHandoff lets the attempts at a post begin. sent says that a copy is on its way.
func (c *Outbox) EndHandoff(p *Parcel, sent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.handoff = noHandoff
	if sent {
		p.handoff = handoffSent
		p.Uncertain = time.Now().Add(HandoffLife)
	}
	if !c.loaded || p.state == parcelGone {
		return
	}
	if p.state == parcelReady {
		c.release(p)
	}
}

// HandedOff reports whether the receiver has been sent a copy of the post. Only its attempt may call it.
func (p *Parcel) HandedOff() bool { return p.handoff == handoffSent }

// AwaitCasts returns when a call can no longer overtake the casts of its sender. It does not wait for a cast that the
// receiver has refused, or for those behind it. A zero deadline is none.
//
// A handoff that was sent proves nothing, because a node of an older release may drop it silently. So if a cast's
// handler calls the waiting process, the cycle ends with a timeout.
func (c *Outbox) AwaitCasts(ctx context.Context, from, to, key string, deadline time.Time) error {
	id := routeID{from: from, to: to, key: key, urgent: true}
	return c.waitUntil(ctx, deadline, func() bool {
		if c.phase != phaseRunning { // no attempt will be made
			return true
		}
		r := c.routes[id]
		return c.loaded && (r == nil || r.refused)
	})
}

// AwaitDelivery waits until a cast is handled, postponed or refused, but only for maxConfirmWait from its staging.
// Its handler may be waiting for a reply that the caller holds up.
func (c *Outbox) AwaitDelivery(p *Parcel) {
	_ = c.waitUntil(c.ctx, p.Since.Add(maxConfirmWait), func() bool {
		r := c.routes[routeOf(p)]
		return c.phase != phaseRunning || r == nil || r.refused || len(r.parcels) == 0 || r.parcels[0].Seq() > p.Seq()
	})
}

// waitUntil waits for a condition on the routes, which it calls with mu held. A zero deadline is none.
func (c *Outbox) waitUntil(ctx context.Context, deadline time.Time, holds func() bool) error {
	var timer *time.Timer
	for {
		c.mu.Lock()
		if holds() {
			c.mu.Unlock()
			return nil
		}
		changed := c.routesChanged.Wait()
		c.mu.Unlock()
		if timer == nil && !deadline.IsZero() {
			timer = time.AfterFunc(time.Until(deadline), c.routesChanged.Tell)
			defer timer.Stop()
		}
		if timer != nil && !time.Now().Before(deadline) {
			return banyan.ErrTimeout
		}
		if err := cmp.Or(c.ctx.Err(), ctx.Err()); err != nil {
			return err
		}
		if err := changed.Wait(ctx); err != nil {
			return err
		}
	}
}

// PostponedBefore returns the last post that has left the route of p ahead of it and is unfinished, or "".
func (c *Outbox) PostponedBefore(p *Parcel) store.Seq {
	if !p.Urgent {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.postponedBefore(p)
}

// postponedBefore is PostponedBefore with mu held.
func (c *Outbox) postponedBefore(p *Parcel) store.Seq {
	for _, earlier := range slices.Backward(c.postponed[routeOf(p)]) {
		if earlier.Seq() < p.Seq() && earlier.Stream == p.Stream {
			return earlier.Seq()
		}
	}
	return ""
}

// forgetPostponed is called when a post that has left its route is finished. With mu held.
func (c *Outbox) forgetPostponed(p *Parcel) {
	id := routeOf(p)
	c.postponed[id] = slices.DeleteFunc(c.postponed[id], func(q *Parcel) bool { return q == p })
	if len(c.postponed[id]) == 0 {
		delete(c.postponed, id)
	}
}

// noteSetback is called after an attempt that has not finished the first post of an urgent route.
func (c *Outbox) noteSetback(r *postRoute) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.routesChanged.Tell()
	if !r.tries.Postponed {
		r.refused = r.refused || r.tries.Refused
		return
	}
	if r.alone != "" {
		return
	}
	// A later cast may be the one that releases it, so it continues on a route of its own.
	rest := &postRoute{routeID: r.routeID, parcels: r.parcels[1:], inherited: r.inherited}
	c.postponed[r.routeID] = append(c.postponed[r.routeID], r.parcels[0])
	r.parcels = []*Parcel{r.parcels[0]}
	r.alone = r.parcels[0].Seq()
	c.routes[r.routeID] = r
	c.routes[rest.routeID] = rest
	c.schedule(rest)
}
