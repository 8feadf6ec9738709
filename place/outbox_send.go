// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/plaintext"
	"github.com/banyan-go/banyan/place/internal/store"
)

// MaxAttempts sets after how many failures a job, or a post to the declared process, becomes a [DeadLetter]. The
// default is 20. The pause between attempts doubles from 100 ms to a minute, so 20 attempts take about ten minutes.
func MaxAttempts(n int) Option { return option{"MaxAttempts", func(d *declaration) { d.attempts = n }} }

const (
	defaultAttempts = 20
	storedAttempts  = 4 // from this one on, the failures of a post are counted in its row, and survive a move
	firstItemRetry  = 100 * time.Millisecond
	lastItemRetry   = time.Minute
	// lastUnreachedRetry is the longest pause after an attempt that did not reach the handler.
	lastUnreachedRetry = 5 * time.Second

	// The timeout of a delivery doubles, so that even a slow handler gets to answer.
	firstDeliveryTime = 2 * store.Timeout
	lastDeliveryTime  = 10 * time.Minute

	maxDeliveries = 128 // of one shard at a time
	maxErrorText  = 1000
)

func (d *declaration) maxAttempts() int {
	if d == nil {
		return defaultAttempts
	}
	return positiveOr(d.attempts, defaultAttempts)
}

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
		if len(c.runnable) == 0 || c.paused || c.ctx.Err() != nil {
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
	err := fmt.Errorf("%w: node %s does not declare %q", banyan.ErrNotDelivered, c.p.node.Name(), p.To)
	if c.p.step("before post", p.From); !c.t.valid() {
		return lastUnreachedRetry
	}
	if to != nil {
		err = to.deliver(c.ctx, p.Key, postCall{stream, p.Seq(), floor, p.ID, p.Name, p.Fields, p.Data, p.Carried},
			backoff(1+r.timeouts, firstDeliveryTime, lastDeliveryTime))
	}
	if err == nil {
		c.p.step("after post", p.From)
		c.p.office.delivered.Add(1)
		c.remove(p)
		return 0
	}
	r.retries++
	_, fromRuntime := err.(*banyan.OpError)
	switch unreached := errors.Is(err, banyan.ErrNotDelivered); {
	case c.ctx.Err() != nil || errors.Is(err, errInbox) || fromRuntime && !unreached:
		if p.uncertain = time.Now(); errors.Is(err, banyan.ErrTimeout) {
			r.timeouts++
		}
		c.logRetry(p, r.retries, err)
		return backoff(r.retries, firstItemRetry, lastUnreachedRetry)
	case !unreached && plaintext.Mentions(guard.ErrorText(err), ErrOutboxFull.Error()): // back pressure, not a failure
		p.uncertain = time.Time{}
		c.logRetry(p, r.retries, err)
		return backoff(r.retries, firstItemRetry, lastUnreachedRetry)
	case !unreached:
		p.uncertain = time.Time{}
	case !p.uncertain.IsZero(): // a dead letter is sent under a new number, so it must not have taken effect
		settled := time.Since(p.uncertain) > 2*store.Timeout // no commit of that attempt is under way
		arrived, failed := c.p.store.Arrived(c.ctx, p.Item, store.Delivery{Stream: stream, Seq: p.Seq()})
		if arrived && failed == nil {
			c.remove(p)
			return 0
		}
		if failed != nil || !settled {
			c.logRetry(p, r.retries, err)
			return backoff(r.retries, firstItemRetry, lastUnreachedRetry)
		}
		p.uncertain = time.Time{}
	}
	if c.failed(p, err, to.maxAttempts()) {
		c.replace(p, p.Dead())
		return 0
	}
	if p.Attempts >= storedAttempts {
		stored := make(chan error, 1)
		c.t.store.Move(nil, []store.Queued{p.Queued}, func(err error) { stored <- err })
		<-stored // if it fails, the next holder makes one more attempt
	}
	if errors.Is(err, banyan.ErrNotDelivered) && p.Attempts < to.maxAttempts()/2 { // a failover must not delay it for long
		return backoff(p.Attempts, firstItemRetry, lastUnreachedRetry)
	}
	return backoff(p.Attempts, firstItemRetry, lastItemRetry)
}

// failed counts a failure, and reports whether the item is to become a dead letter.
func (c *courier) failed(p *parcel, err error, limit int) (dead bool) {
	c.p.office.failures.Add(1)
	text := guard.ErrorText(err)
	c.mu.Lock()
	c.size -= p.Size()
	p.Attempts, p.Error, p.Failed = p.Attempts+1, text[:min(len(text), maxErrorText)], c.p.clock.Now().UnixMicro()
	c.size += p.Size()
	c.mu.Unlock()
	if p.Attempts < limit {
		c.logRetry(p, p.Attempts, err)
		return false
	}
	c.p.node.Logger().Error("post or job became a dead letter", append(p.attrs(), "attempts", p.Attempts, "error", p.Error)...)
	return true
}

// logRetry logs the attempts whose number is a power of two.
func (c *courier) logRetry(p *parcel, attempts int, err error) {
	if attempts&(attempts-1) == 0 && c.ctx.Err() == nil {
		c.p.node.Logger().Warn("post or job failed, retrying", append(p.attrs(), "attempts", attempts, "error", guard.ErrorText(err))...)
	}
}

func (p *parcel) attrs() []any { //lint:any as slog takes them
	if p.To == "" {
		return []any{"id", p.ID, "from", p.From, "job", p.Name} //lint:any likewise
	}
	return []any{"id", p.ID, "from", p.From, "to", receiverName(p.To, p.Key), "message", p.Name} //lint:any likewise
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
	if p.To != "" {
		c.t.store.Forget(p.Row, done)
	} else {
		c.t.store.Move([]store.Key{p.Row}, nil, done)
	}
}

// replace moves an item to another row. It returns when that is durable, or the tenure has ended.
func (c *courier) replace(p *parcel, with store.Queued) {
	for result := make(chan error, 1); ; {
		c.t.store.Move([]store.Key{p.Row}, []store.Queued{with}, func(err error) { result <- err })
		stays := <-result != nil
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
	c.committed([]store.Queued{with}, nil, nil)
	if with.Row.At == 0 {
		c.p.office.poke()
	}
}
