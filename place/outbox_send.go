// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/place/internal/store"
)

const (
	storedAttempts = 4 // from this one on, the failures of a post are counted in its row, and survive a move
	// lastUnreachedRetry is the longest pause after an attempt that did not reach the handler.
	lastUnreachedRetry = 5 * time.Second

	// The timeout of a delivery doubles, so that even a slow handler gets to answer.
	firstDeliveryTime = 2 * store.Timeout
	lastDeliveryTime  = 10 * time.Minute

	maxDeliveries = 128 // of one shard at a time
)

type routeID struct{ from, to, key string }

// postRoute is the posts of one sender to one receiver, in order.
type postRoute struct {
	routeID
	parcels []*parcel
	active  bool // it is runnable, its first post is under way, or it waits to retry that
	// Of the first post.
	retries, timeouts int
}

// route returns the route of a post. With mu held.
func (c *courier) route(p *parcel) *postRoute {
	id := routeID{p.From, p.To, p.Key}
	r := c.routes[id]
	if r == nil {
		r = &postRoute{routeID: id}
		c.routes[id] = r
	}
	return r
}

// schedule makes a route runnable if its first post is ready. With mu held.
func (c *courier) schedule(r *postRoute) {
	if r.active {
		return
	}
	for len(r.parcels) > 0 && r.parcels[0].state == parcelGone {
		r.parcels = r.parcels[1:]
	}
	switch {
	case len(r.parcels) == 0:
		delete(c.routes, r.routeID)
	case r.parcels[0].state == parcelReady:
		r.active, c.runnable = true, append(c.runnable, r)
		if c.workers < maxDeliveries {
			c.workers++
			c.p.office.spawn(c.deliverAll)
		}
	}
}

// deliverAll is a worker. It returns when no route is runnable.
func (c *courier) deliverAll() {
	for {
		c.mu.Lock()
		if len(c.runnable) == 0 || c.phase != courierRunning || c.ctx.Err() != nil {
			c.workers--
			c.mu.Unlock()
			return
		}
		r := c.runnable[0]
		p, floor := r.parcels[0], c.posts.Front().Value.(*parcel).Seq()
		c.runnable = c.runnable[1:]
		c.mu.Unlock()
		wait := c.deliver(r, p, floor)
		if wait > 0 {
			time.AfterFunc(wait, func() { c.resume(r, false) })
		} else {
			c.resume(r, true)
		}
	}
}

// resume continues a route, with its next post if the first is finished.
func (c *courier) resume(r *postRoute, finished bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if finished {
		r.parcels[0], r.parcels, r.retries, r.timeouts = nil, r.parcels[1:], 0, 0
	}
	if r.active = false; c.ctx.Err() == nil {
		c.schedule(r)
	}
}

// deliver makes one attempt at a post. It returns how long to wait for the next, or 0 if the post is finished.
func (c *courier) deliver(r *postRoute, p *parcel, floor store.Seq) time.Duration {
	to, stream := c.p.office.receivers[p.To], c.stream
	if p.Stream != "" { // other shards have inherited posts of it, too, so its floor must stay
		stream, floor = p.Stream, ""
	}
	if c.p.step("before post", p.From); !c.t.valid() {
		return lastUnreachedRetry
	}
	if current, err := c.isCurrent(p); err != nil {
		return scanRetry
	} else if !current {
		c.remove(p)
		return 0
	}
	if p.Run != "" && r.retries == 0 { // the note of an earlier holder
		c.update(p, func(i *store.Item) { i.Run, i.Deaths = "", i.Deaths+1 })
	}
	noted, ctx := p.inherited || p.Deaths > 0, c.ctx
	if noted { // finish interrupts it, and waits until the note is gone
		if !c.begin() {
			return lastUnreachedRetry
		}
		defer c.work(-1)
		if ctx = c.running; c.note(p, "post", "") != nil {
			r.retries++
			return scanRetry
		}
	}
	err := fmt.Errorf("%w: node %s does not declare %q", banyan.ErrNotDelivered, c.p.node.Name(), p.To)
	if to != nil {
		err = to.deliver(ctx, p.Key, postCall{stream, p.Seq(), floor, p.ID, p.Name, p.Fields, p.Data, p.Carried,
			p.Attempts, p.Reminder, p.Deaths}, backoff(1+r.timeouts, firstDeliveryTime, lastDeliveryTime))
	}
	if err == nil {
		c.p.step("after post", p.From)
		c.p.office.delivered.Add(1)
		c.remove(p)
		return 0
	}
	r.retries++
	c.judge(p, err, noted)
	return c.retryPost(r, p, to, stream, err)
}

// judge counts the death of the receiver's node, or clears a post of suspicion.
func (c *courier) judge(p *parcel, err error, noted bool) {
	_, fromRuntime := err.(*banyan.OpError)
	switch {
	case c.ctx.Err() != nil:
		return
	case c.running.Err() != nil, errors.Is(err, banyan.ErrNotDelivered), receivedSetback(err).Text == errOtherSuspect.Error():
	case fromRuntime && errors.Is(err, banyan.ErrNoConnection):
		if p.inherited = true; noted {
			c.update(p, func(i *store.Item) { i.Deaths++ })
		}
	case fromRuntime: // the handler may still be running
	default:
		p.inherited = false
		c.update(p, func(i *store.Item) { i.Deaths = 0 })
	}
	if noted {
		_ = c.note(p, "", "") // if the note stays, a move costs the post one death
	}
}

func (c *courier) update(p *parcel, change func(*store.Item)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&p.Item)
}

// retryPost handles the error of an attempt, and returns as deliver does.
func (c *courier) retryPost(r *postRoute, p *parcel, to *declaration, stream string, err error) time.Duration {
	_, fromRuntime := err.(*banyan.OpError)
	unreached := errors.Is(err, banyan.ErrNotDelivered)
	again := func() time.Duration { // without counting an attempt
		c.logRetry(p.Item, r.retries, guard.ErrorText(err))
		return jitter(backoff(r.retries, firstItemRetry, lastUnreachedRetry), p.ID, r.retries)
	}
	switch {
	case c.running.Err() != nil || errors.Is(err, errInbox) || fromRuntime && !unreached:
		p.uncertain = time.Now()
		wait := again()
		switch {
		case fromRuntime && errors.Is(err, banyan.ErrTimeout):
			// The handler may still be running, and only a pending call sees it kill its node.
			r.timeouts, wait = r.timeouts+1, time.Nanosecond
		case errors.Is(err, banyan.ErrNoConnection): // the next attempt also has to wait for a failover
			r.timeouts++
		}
		return wait
	case unreached && !p.uncertain.IsZero(): // a dead letter is sent under a new number, so it must not have taken effect
		settled := time.Since(p.uncertain) > 2*store.Timeout // no commit of that attempt is under way
		arrived, failed := c.p.store.Arrived(c.ctx, p.Item, store.Delivery{Stream: stream, Seq: p.Seq()})
		if arrived && failed == nil {
			c.remove(p)
			return 0
		}
		if failed != nil || !settled {
			return again()
		}
	}
	p.uncertain = time.Time{}
	item, s := p.Item, receivedSetback(err)
	wait, dead := c.failed(&item, s, to)
	if dead {
		c.replace(p, item, asDead)
		return 0
	}
	c.update(p, func(i *store.Item) { *i = item })
	if s.After == 0 && p.Attempts >= storedAttempts {
		_ = c.note(p, "", "") // if it fails, the next holder makes one more attempt
	}
	if unreached && p.Attempts < positiveOr(to.itemRetries().attempts, defaultAttempts)/2 { // a failover must not delay it for long
		return min(wait, lastUnreachedRetry)
	}
	return wait
}

// failed adds a setback to an item. It returns when to try again, or that the item has failed for good.
func (c *courier) failed(i *store.Item, s setback, d *declaration) (wait time.Duration, dead bool) {
	o, now := c.p.office, c.p.clock.Now()
	history := failures{i.Attempts, i.FirstFailed}
	wait, dead = d.itemRetries().next(i.ID, &history, s, now)
	i.Attempts, i.FirstFailed, i.Error, i.Failed = history.count, history.first, s.Text, now.UnixMicro()
	if s.After == 0 {
		o.failures.Add(1)
	}
	if s.After == 0 && !dead {
		o.failing.note(i.ID, i.Attempts, wait)
		c.logRetry(*i, i.Attempts, s.Text)
	}
	return wait, dead
}

// logRetry logs the attempts whose number is a power of two.
func (c *courier) logRetry(i store.Item, attempts int, cause string) {
	if attempts&(attempts-1) == 0 && c.running.Err() == nil {
		c.p.node.Logger().Warn("post or job failed, retrying", append(attrsOf(i), "attempts", attempts, "error", cause)...)
	}
}

func attrsOf(i store.Item) []any { //lint:any as slog takes them
	if i.To == "" {
		return []any{"id", i.ID, "from", i.From, "job", i.Name} //lint:any likewise
	}
	return []any{"id", i.ID, "from", i.From, "to", receiverName(i.To, i.Key), "message", i.Name} //lint:any likewise
}

// work counts something that finish waits for.
func (c *courier) work(delta int) {
	c.mu.Lock()
	c.busy += delta
	idle := c.busy == 0
	c.mu.Unlock()
	if idle {
		c.settled.tell()
	}
}

// remove deletes the row of an item that is done, in the background.
func (c *courier) remove(p *parcel) {
	c.work(1)
	done := func(err error) {
		defer c.work(-1)
		if err != nil && c.ctx.Err() == nil {
			time.AfterFunc(scanRetry, func() { c.remove(p) })
		} else if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.forget(p)
		}
	}
	if p.Attempts > 0 {
		c.p.office.failing.forget(p.ID)
	}
	if p.To != "" && p.Named == "" {
		c.t.store.Forget(p.Row, done)
	} else {
		c.moveLast(p, nil, done)
	}
}

// moveLast deletes the row of an item and gives its name up, and writes other items in the same commit.
func (c *courier) moveLast(p *parcel, to []store.Queued, done func(error)) {
	if p.Named == "" {
		c.t.store.Move([]store.Key{p.Row}, to, done)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.t.store.Move(c.lastRows(p), to, func(err error) { c.p.office.spawn(func() { done(err) }) })
}

// succession says what replace makes of an item.
type succession uint8

const (
	asRetry succession = iota
	asDead
	asNew // another item
)

// replace puts an item in the place of a parcel. It returns when that is durable, or the tenure has ended.
func (c *courier) replace(p *parcel, item store.Item, as succession) {
	with := []store.Queued{item.Delayed(item.ID)}
	var parcels []*parcel
	switch as {
	case asDead:
		item.Named, item.Run = "", ""
		with[0] = item.Dead()
		c.p.node.Logger().Error("post or job became a dead letter", append(attrsOf(item), "attempts", item.Attempts, "error", item.Error)...)
	case asNew:
		parcels = c.stage(with, false)
	}
	for result := make(chan error, 1); ; {
		if done := func(err error) { result <- err }; as == asRetry {
			c.t.store.Move([]store.Key{p.Row}, with, done)
		} else {
			c.p.office.failing.forget(p.ID)
			c.moveLast(p, with, done)
		}
		var stays bool
		select {
		case err := <-result:
			stays = err != nil
		case <-c.p.office.life.Done():
			return
		}
		for unknown := stays; unknown; {
			if !sleep(c.ctx, scanRetry) {
				return
			}
			var err error
			stays, err = c.t.store.Has(c.ctx, p.Row)
			unknown = err != nil
		}
		if !stays {
			break
		}
	}
	c.mu.Lock()
	c.forget(p)
	c.mu.Unlock()
	if c.committed(with, parcels, nil); as == asDead {
		c.p.office.poke()
	}
}
