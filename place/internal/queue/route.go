// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"time"

	"github.com/banyan-go/banyan/place/internal/budget"
	"github.com/banyan-go/banyan/place/internal/store"
)

const maxDeliveries = 128 // of one shard at a time

type routeID struct {
	from, to, key string
	urgent        bool      // such posts do not wait behind the others
	alone         store.Seq // of an urgent post that is postponed, and has left its route
}

// postRoute is the posts of one sender to one receiver, in order.
type postRoute struct {
	routeID
	parcels []*Parcel
	active  bool // it is runnable, its first post is under way, or it waits to retry that
	tries   Tries
	pause   *time.Timer // resumes it; nil unless it waits to retry its first post
	// inherited says that an earlier holder may have finished the first post, and attempted the next. The row of a
	// finished post is removed later, so a node that dies of the next one leaves both.
	inherited bool
	// refused is Tries.Refused for any attempt at the first post of an urgent route.
	refused bool
}

// Tries counts the attempts at the first post of a route. The host updates it.
type Tries struct {
	Retries, Timeouts int
	// Handled says that the last attempt has taken effect, and was no repeat.
	Handled bool
	// Refused says that the post waits for something other than a failover, such as a handler that stops failing.
	Refused bool
	// Postponed says that the receiver keeps the post for later. Awaits, which the outbox sets, says that the next
	// attempt may wait for that: it has a goroutine of its own, and does not count toward maxDeliveries.
	Postponed, Awaits bool
	Polls             bool // the next attempt must not wait
}

func routeOf(p *Parcel) routeID { return routeID{from: p.From, to: p.To, key: p.Key, urgent: p.Urgent} }

// route returns the route of a post. With mu held.
func (c *Outbox) route(p *Parcel) *postRoute {
	id := routeOf(p)
	r := c.routes[id]
	if r == nil {
		r = &postRoute{routeID: id}
		c.routes[id] = r
	}
	return r
}

// schedule makes a route runnable if its first post is ready. With mu held.
func (c *Outbox) schedule(r *postRoute) {
	if r.active {
		return
	}
	for len(r.parcels) > 0 && r.parcels[0].state == parcelGone {
		r.parcels = r.parcels[1:]
	}
	switch {
	case len(r.parcels) == 0:
		delete(c.routes, r.routeID)
		if r.urgent {
			c.routesChanged.Tell()
		}
	case r.parcels[0].handoff == handoffPending:
	case r.parcels[0].state == parcelReady:
		r.parcels[0].Inherited = r.parcels[0].Inherited || r.inherited && r.tries == Tries{}
		r.active = true
		mayWait := r.tries.Postponed && !r.tries.Polls && r.parcels[0].size <= workerSize
		r.tries.Awaits = mayWait && c.waiters.Allows(2*workerSize, budget.Useful)
		if r.tries.Awaits {
			c.waiters.Add(2 * workerSize) // for its stack, and for the body of the post
			c.cfg.Spawn(func() { c.await(r) })
			return
		}
		c.runnable = append(c.runnable, r)
		if c.workers < minDeliveries || c.workers < maxDeliveries && c.stacks.Allows(workerSize, budget.Essential) {
			c.workers++
			c.stacks.Add(workerSize)
			c.cfg.Spawn(c.deliverAll)
		}
	}
}

// deliverAll is a worker. It returns when no route is runnable.
func (c *Outbox) deliverAll() {
	for {
		c.mu.Lock()
		if len(c.runnable) == 0 || c.phase != phaseRunning || c.ctx.Err() != nil {
			c.workers--
			c.stacks.Add(-workerSize)
			c.mu.Unlock()
			return
		}
		r := c.runnable[0]
		c.runnable = c.runnable[1:]
		c.attempt(r)
	}
}

// await makes one attempt at a postponed post.
func (c *Outbox) await(r *postRoute) {
	defer c.waiters.Add(-2 * workerSize)
	c.mu.Lock()
	if c.phase != phaseRunning || c.ctx.Err() != nil {
		c.mu.Unlock()
		return
	}
	c.attempt(r)
}

// attempt delivers the first post of a route once. It is called with mu held, and returns without it.
func (c *Outbox) attempt(r *postRoute) {
	p, floor := r.parcels[0], c.posts.Front().Value.(*Parcel).Seq()
	c.mu.Unlock()
	wait := c.host.Deliver(&r.tries, p, floor)
	if wait > 0 && r.urgent {
		c.noteSetback(r)
	}
	if wait > 0 {
		c.resumeAfter(r, p, wait)
	} else {
		c.resume(r, true)
	}
}

// resume continues a route, with its next post if the first is finished.
func (c *Outbox) resume(r *postRoute, finished bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if finished && r.alone != "" {
		c.forgetPostponed(r.parcels[0])
	}
	if finished {
		r.refused = false
		r.inherited = r.inherited && !r.tries.Handled
		r.parcels[0], r.parcels, r.tries = nil, r.parcels[1:], Tries{}
	}
	if finished && r.urgent {
		c.routesChanged.Tell()
	}
	r.active, r.pause = false, nil
	if c.ctx.Err() == nil {
		c.schedule(r)
	}
}

// endPause resumes a route that waits to retry a void post, so that its attempt removes the post. With mu held.
func (c *Outbox) endPause(void *Parcel) {
	r := c.routes[routeOf(void)]
	if r != nil && r.pause != nil && r.parcels[0] == void && r.pause.Stop() {
		c.cfg.Spawn(func() { c.resume(r, false) })
	}
}
