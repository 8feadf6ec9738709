// SPDX-License-Identifier: Apache-2.0

package place

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/place/internal/store"
)

// courier delivers the posts and starts the jobs of one shard, for one tenure. Senders need not be awake for that.
//
// Each item that is ready has a row and a parcel in memory:
//
//	staged ──commit──▶ ready ──delivered or run──▶ finished ──row deleted──▶ gone
//	   └──commit failed──▶ in doubt ──▶ ready, or gone
//
// Invariants:
//
//   - Nothing is sent before the rows of earlier holders have been loaded.
//   - The posts of one sender to one receiver form a route, and only the first of a route is under way.
//   - A post is in posts until its row is known to be gone, so no number below the first is ever sent again.
//
// outbox_send.go delivers posts, jobs.go runs jobs, and outbox_office.go has what all couriers of a node share.
type courier struct {
	t      *tenure
	p      *Placer
	stream string
	ctx    context.Context // until the tenure ends
	cancel context.CancelFunc
	kick   chan struct{}
	erased atomic.Int64 // when the receipts of the latest deletion expire; 0: they have

	mu       sync.Mutex
	loaded   bool
	early    []*parcel // staged before loaded
	paused   bool      // the tenure is about to end: nothing more starts
	last     uint64    // the counter of the last number
	posts    list.List // of *parcel, in the order of their numbers
	routes   map[routeID]*postRoute
	runnable []*postRoute
	workers  int // goroutines that deliver
	busy     int // attempts and commits under way
	settled  news

	bySender    map[string]int
	count, size int
	jobs        int

	doubts []*parcel
	due    int64 // no delayed item is due earlier; 0: there is none
	posted bool  // other nodes may have written items
}

type parcel struct {
	store.Queued
	c     *courier
	state parcelState
	since time.Time
	// uncertain is when the last attempt at a post ended that may have taken effect; zero if there is none.
	uncertain time.Time
	inPosts   *list.Element // nil for a job
}

type parcelState uint8

const (
	parcelStaged parcelState = iota // or in doubt
	parcelReady
	parcelGone
)

// An outbox is full at any of these.
const (
	maxPerSender  = 10_000
	maxOutbox     = 100_000
	maxOutboxSize = 64 << 20
)

const itemPage = 256

// newCourier starts the courier of a tenure.
func newCourier(t *tenure, retention time.Duration) *courier {
	at := t.store.Address()
	c := &courier{t: t, p: t.p, stream: at.Stream(), kick: make(chan struct{}, 1),
		last: uint64(t.p.clock.Now().UnixNano()), routes: map[routeID]*postRoute{}, bySender: map[string]int{}}
	c.ctx, c.cancel = context.WithCancel(t.p.node.Context(t.p.office.life))
	t.p.office.enter(at, c)
	t.p.office.spawn(func() {
		defer t.p.office.leave(at, c)
		c.run(retention)
	})
	return c
}

func (c *courier) poke() {
	select {
	case c.kick <- struct{}{}:
	default:
	}
}

// admits returns ErrOutboxFull if a sender may not add an item to the given number that its turn has. A turn that
// handles a post has twice the limits, because it is what drains an outbox.
func (c *courier) admits(sender string, inTurn int, handlesPost bool) error {
	factor := 1
	if handlesPost {
		factor = 2
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch n := c.bySender[sender] + inTurn; {
	case n >= factor*maxPerSender:
		return fmt.Errorf("%w: %d of its posts and jobs are waiting; try again later, and check their receivers", ErrOutboxFull, n)
	case c.count >= factor*maxOutbox || c.size >= factor*maxOutboxSize:
		return fmt.Errorf("%w: %d posts and jobs of its shard are waiting, with %d MiB; try again later, and check their receivers",
			ErrOutboxFull, c.count, c.size>>20)
	}
	return nil
}

// full reports whether items that are on disk must stay there. They may take only half of the outbox from the turns.
func (c *courier) full() bool { return c.count >= maxOutbox/2 || c.size >= maxOutboxSize/2 }

// stage gives items their rows, and returns the parcels of those that are not delayed. Call committed afterwards.
func (c *courier) stage(items []store.Queued) (parcels []*parcel) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, q := range items {
		c.last++
		q.Stream = "" // it gets a number of this one
		seq := store.NewSeq(c.t.token.Value(), c.last)
		if q.Due != 0 {
			items[i] = q.Delayed(string(seq))
			continue
		}
		items[i] = q.Ready(seq)
		p := c.newParcel(items[i])
		if parcels = append(parcels, p); c.loaded {
			c.enqueue(p)
		} else {
			c.early = append(c.early, p)
		}
	}
	return parcels
}

// newParcel returns a parcel that counts toward the limits. With mu held.
func (c *courier) newParcel(q store.Queued) *parcel {
	c.bySender[q.From]++
	if c.count, c.size = c.count+1, c.size+q.Size(); q.To == "" {
		c.jobs++
	}
	return &parcel{Queued: q, c: c, since: time.Now()}
}

// enqueue puts a parcel behind those with lower numbers. With mu held.
func (c *courier) enqueue(p *parcel) {
	if p.To != "" && p.state != parcelGone {
		p.inPosts = c.posts.PushBack(p)
		c.route(p).parcels = append(c.route(p).parcels, p)
	}
	if p.state == parcelReady {
		c.release(p)
	}
}

// release lets a parcel that is ready go. With mu held.
func (c *courier) release(p *parcel) {
	switch {
	case !c.loaded:
	case p.To == "":
		c.p.office.runner(p.Name).add(p)
	default:
		c.schedule(c.route(p))
	}
}

// forget removes a parcel whose row is gone, or never was there. With mu held.
func (c *courier) forget(p *parcel) {
	wasFull := c.full()
	if c.bySender[p.From]--; c.bySender[p.From] == 0 {
		delete(c.bySender, p.From)
	}
	if c.count, c.size = c.count-1, c.size-p.Size(); p.To == "" {
		c.jobs--
	}
	if wasStaged := p.state == parcelStaged; p.inPosts != nil {
		c.posts.Remove(p.inPosts)
		if p.state = parcelGone; wasStaged {
			c.schedule(c.route(p))
		}
	}
	if p.state = parcelGone; wasFull && !c.full() {
		c.poke()
	}
}

// committed receives the outcome of the commit of items and their parcels. It does not block.
func (c *courier) committed(items []store.Queued, parcels []*parcel, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, q := range items {
		if at := q.Row.At; store.Earlier(c.due, at) != c.due {
			c.due = at
			c.poke()
		}
	}
	if err != nil {
		c.doubts = append(c.doubts, parcels...)
		c.poke()
		return
	}
	for _, p := range parcels {
		p.state = parcelReady
		c.release(p)
	}
}

// notify says that another node has written an item.
func (c *courier) notify() {
	c.mu.Lock()
	c.posted = true
	c.mu.Unlock()
	c.poke()
}

// run does the courier's reading, until the tenure ends.
func (c *courier) run(retention time.Duration) {
	select {
	case <-c.p.store.WhenUpgraded():
	case <-c.ctx.Done():
		return
	}
	for c.load() != nil {
		if !sleep(c.ctx, scanRetry) {
			return
		}
	}
	c.p.office.spawn(func() { c.expireReceipts(retention) })
	timer := doze.Of(c.p.node).NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.kick:
		case <-timer.C:
		}
		err := errors.Join(c.resolveDoubts(), c.pickUp(), c.promote())
		c.mu.Lock()
		due, full := c.due, c.full()
		c.mu.Unlock()
		switch {
		case err != nil:
			timer.ResetDeadline(scanRetry, maxSleep)
		case due != 0 && !full:
			timer.ResetDeadline(max(c.p.clock.Until(due), minScanPause), maxSleep)
		}
	}
}

// expireReceipts deletes the shard's expired receipts now and then, until the tenure ends.
func (c *courier) expireReceipts(retention time.Duration) {
	period := min(max(retention/4, time.Second), time.Hour)
	next := time.Now().Add(min(period, time.Minute))
	for doze.Of(c.p.node).Sleep(c.ctx, min(period, time.Minute)) {
		now := time.Now()
		if erased := c.erased.Load(); c.p.clock.Expired(erased, store.ReceiptLifetime) {
			c.erased.CompareAndSwap(erased, 0)
		} else if now.Before(next) && erased == 0 {
			continue
		}
		if c.t.store.ExpireReceipts(c.ctx) == nil {
			next = now.Add(period)
		}
	}
}

// expireSoon has the receipts that a deletion leaves removed within a minute of their expiry, unless they have a key.
func (c *courier) expireSoon(list []store.Receipt) {
	for _, r := range list {
		if r.ID[0] == byte(stampNumbered) && r.Expires > c.erased.Load() && c.p.clock.Until(r.Expires) < time.Hour {
			c.erased.Store(r.Expires)
		}
	}
}

// load reads the items that earlier holders have left.
func (c *courier) load() error {
	var left []store.Queued
	var due int64
	for from := store.FirstReady; due == 0; {
		page, err := c.t.store.Items(c.ctx, from, min(1+len(left), itemPage))
		if err != nil {
			return err
		}
		if len(page) == 0 {
			break
		}
		for _, q := range page {
			if from = q.Row; q.Seq() == "" {
				due = q.Row.At
				break
			}
			left = append(left, q)
		}
		from.Name += "\x00"
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loaded, c.due = true, store.Earlier(c.due, due)
	own := map[store.Key]bool{}
	for _, p := range c.early {
		own[p.Row] = true
	}
	for _, q := range left {
		if !own[q.Row] {
			p := c.newParcel(q)
			p.state, p.uncertain = parcelReady, p.since
			c.enqueue(p)
		}
	}
	for _, p := range c.early {
		c.enqueue(p)
	}
	c.early = nil
	return nil
}

// resolveDoubts finds out which items of failed commits have a row.
func (c *courier) resolveDoubts() error {
	for {
		c.mu.Lock()
		doubts := c.doubts
		c.mu.Unlock()
		if len(doubts) == 0 {
			return nil
		}
		p := doubts[0]
		stored, err := c.t.store.Has(c.ctx, p.Row)
		if err != nil {
			return err
		}
		c.mu.Lock()
		if c.doubts = c.doubts[1:]; stored {
			p.state = parcelReady
			c.release(p)
		} else {
			c.forget(p)
		}
		c.mu.Unlock()
	}
}

// pickUp moves the items that other nodes have written into the outbox.
func (c *courier) pickUp() error {
	c.mu.Lock()
	wanted := c.posted && !c.full()
	c.posted = c.posted && !wanted
	c.mu.Unlock()
	if !wanted {
		return nil
	}
	page, err := c.t.store.Items(c.ctx, store.FirstPosted, itemPage)
	if err == nil {
		err = c.take(page)
	}
	if err != nil {
		c.mu.Lock()
		c.posted = true
		c.mu.Unlock()
	} else if len(page) > 0 {
		c.notify() // there may be more
	}
	return err
}

// promote makes a page of the delayed items that are due ready.
func (c *courier) promote() error {
	c.mu.Lock()
	from := c.due
	wanted := from != 0 && from <= c.p.clock.Now().UnixMicro() && !c.full()
	if wanted {
		c.due = 0
	}
	c.mu.Unlock()
	if !wanted {
		return nil
	}
	page, err := c.t.store.Items(c.ctx, store.DelayedFrom(from), itemPage)
	var next int64
	for i, q := range page {
		if next = q.Row.At; next > c.p.clock.Now().UnixMicro() {
			page = page[:i]
			break
		}
	}
	if err == nil {
		err = c.take(page)
	}
	if err != nil {
		next = from
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.due = store.Earlier(c.due, next); len(page) == itemPage && err == nil {
		c.poke()
	}
	return err
}

// take moves items from their rows to the outbox.
func (c *courier) take(items []store.Queued) error {
	if len(items) == 0 {
		return nil
	}
	from := make([]store.Key, len(items))
	for i := range items {
		if from[i] = items[i].Row; items[i].Due <= c.p.clock.Now().UnixMicro() {
			items[i].Due = 0
		}
	}
	parcels, result := c.stage(items), make(chan error, 1)
	c.t.store.Move(from, items, func(err error) {
		c.committed(items, parcels, err)
		result <- err
	})
	return <-result
}

// leaveGrace is how long a tenure that ends gracefully waits for its running jobs.
const leaveGrace = 5 * time.Second

// finish pauses, and waits until what is under way has been recorded, so that the next holder does not repeat it.
func (c *courier) finish(ctx context.Context) {
	if c == nil {
		return
	}
	c.mu.Lock()
	c.paused = true
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, leaveGrace)
	defer cancel()
	for {
		settled := c.settled.wait()
		c.mu.Lock()
		busy := c.busy
		c.mu.Unlock()
		if busy == 0 || c.ctx.Err() != nil || settled.Wait(ctx) != nil {
			return
		}
	}
}

// stop ends the courier with its tenure.
func (c *courier) stop() {
	if c != nil {
		c.cancel()
		c.settled.tell()
	}
}
