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
// outbox_send.go delivers posts, job_runner.go starts jobs, outbox_backlog.go bounds what is in memory, and
// outbox_office.go has what all couriers of a node share.
type courier struct {
	t        *tenure
	d        *declaration
	began    int64     // what was due before, an earlier holder may have attempted
	firstSeq store.Seq // below all numbers that it gives
	p        *Placer
	stream   string
	ctx      context.Context // until the tenure ends
	cancel   context.CancelFunc
	running  context.Context // until the phase is no longer courierRunning
	pause    context.CancelFunc
	kick     chan struct{}
	erased   atomic.Int64 // when the receipts of the latest deletion expire; 0: they have

	mu       sync.Mutex
	loaded   bool
	early    []*parcel // staged before loaded
	phase    courierPhase
	last     uint64    // the counter of the last number
	posts    list.List // of *parcel, in the order of their numbers
	routes   map[routeID]*postRoute
	runnable []*postRoute
	workers  int // goroutines that deliver
	busy     int // attempts and commits under way
	settled  news

	inMemory volume // posts
	// What counts toward maxPerSender: in memory, and in the backlog. The latter has only senders with many items.
	bySender, spilled map[string]int

	queues    map[store.Queue]*queueState
	uncounted store.Key // the rows of earlier holders in the backlog have been counted up to here; zero: all
	names     map[store.Key]*nameState
	runs      map[*parcel]jobRun

	doubts []*parcel
	due    int64 // no delayed item is due earlier; 0: there is none
	posted bool  // other nodes may have written items
}

type courierPhase uint8

const (
	courierRunning    courierPhase = iota
	courierPaused                  // the tenure is about to end: nothing more starts
	courierHandedOver              // the results of running jobs are for the next holder
)

// parcel is an item in memory. Only its one attempt changes Queued, with the courier's mu held.
type parcel struct {
	store.Queued
	c      *courier
	size   int
	loaded bool // from the backlog
	// inherited says that its next attempt is noted in its row first: a node may have died of the last.
	inherited bool
	state     parcelState
	since     time.Time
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

// An outbox is full at any of these. Only the first applies to jobs.
const (
	maxPerSender  = 10_000
	maxOutbox     = 100_000
	maxOutboxSize = 64 << 20
)

const itemPage = 256

// newCourier starts the courier of a tenure.
func newCourier(t *tenure, d *declaration) *courier {
	at := t.store.Address()
	c := &courier{t: t, p: t.p, stream: at.Stream(), kick: make(chan struct{}, 1),
		last: uint64(t.p.clock.Now().UnixNano()), routes: map[routeID]*postRoute{}, bySender: map[string]int{}, spilled: map[string]int{},
		d: d, began: t.p.clock.Now().UnixMicro(), queues: map[store.Queue]*queueState{}, names: map[store.Key]*nameState{}, runs: map[*parcel]jobRun{}}
	c.firstSeq = store.NewSeq(t.token.Value(), c.last)
	c.ctx, c.cancel = context.WithCancel(t.p.office.context)
	c.running, c.pause = context.WithCancel(c.ctx)
	t.p.office.enter(at, c)
	t.p.office.spawn(func() {
		defer t.p.office.leave(at, c)
		c.run(d.keepsReceipts())
	})
	return c
}

func (c *courier) poke() { poke(c.kick) }

// admits returns ErrOutboxFull if a sender may not add an item to the given number that its turn has. A turn that
// handles a post has twice the limits, because it is what drains an outbox.
func (c *courier) admits(item store.Item, inTurn int, handlesPost bool) error {
	factor := 1
	if handlesPost {
		factor = 2
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch n, q := c.bySender[item.From]+c.spilled[item.From]+inTurn, c.queues[item.Queue()]; {
	case item.To == "" && q != nil && q.stored >= maxBacklog:
		return fmt.Errorf("%w: %d jobs of this type are waiting in its shard; try again later", ErrOutboxFull, q.stored)
	case n >= factor*maxPerSender && c.limitsSender(item):
		return fmt.Errorf("%w: %d of its posts and jobs are waiting; try again later, and check their receivers", ErrOutboxFull, n)
	case item.To != "" && !c.inMemory.below(bound{count: factor * maxOutbox, size: factor * maxOutboxSize}):
		return fmt.Errorf("%w: %d posts of its shard are waiting, with %d MiB; try again later, and check their receivers",
			ErrOutboxFull, c.inMemory.count, c.inMemory.size>>20)
	}
	return nil
}

// limitsSender reports whether an item counts toward maxPerSender.
func (c *courier) limitsSender(i store.Item) bool { return i.Tenant == "" && c.d.name != deskKind }

// countSpilled counts a job that enters the backlog, or with sign -1 leaves it. With mu held.
func (c *courier) countSpilled(i store.Item, sign int) {
	const many = 4096
	n, known := c.spilled[i.From]
	switch {
	case i.To != "" || !c.limitsSender(i):
	case n+sign <= 0:
		delete(c.spilled, i.From)
	case known || c.bySender[i.From] > 0 && len(c.spilled) < many:
		c.spilled[i.From] = n + sign
	}
}

// stage gives items their rows, and returns the parcels of those that are ready. Call committed afterwards.
func (c *courier) stage(items []store.Queued, ofTurn bool) (parcels []*parcel) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, q := range items {
		if q.IsName() {
			c.useName(q.Row, nil, 1)
		}
		if q.Direct {
			continue
		}
		c.last++
		q.Stream = "" // it gets a number of this one
		seq, queue := store.NewSeq(c.t.token.Value(), c.last), c.queue(q.Queue())
		switch {
		case q.Due != 0 && q.Named != "": // see rename
			items[i] = q.Delayed(q.ID)
		case q.Due != 0:
			items[i] = q.Delayed(string(seq))
		case !q.Waits() && !(ofTurn && q.To != "") && !queue.takesDirectly(q.Lane()):
			items[i], queue.waits = q.InBacklog(seq), true
			c.countSpilled(q.Item, 1)
		default:
			items[i] = q.Ready(seq)
			p := c.newParcel(items[i], q.Waits())
			if parcels = append(parcels, p); c.loaded {
				c.enqueue(p)
			} else {
				c.early = append(c.early, p)
			}
		}
	}
	return parcels
}

// newParcel returns a parcel that counts toward the limits. With mu held.
func (c *courier) newParcel(q store.Queued, loaded bool) *parcel {
	p := &parcel{Queued: q, c: c, size: q.Size(), loaded: loaded, since: time.Now()}
	c.count(p, 1)
	return p
}

// count adds a parcel to the totals, or with sign -1 removes it. With mu held.
func (c *courier) count(p *parcel, sign int) {
	if q := c.queue(p.Queue()); q.count(p, sign) {
		q.hunger()
		c.poke()
	}
	if p.Named != "" {
		c.useName(c.nameRow(p.Item), p, sign)
	}
	if p.To != "" {
		c.inMemory.add(sign, p.size)
	}
	if !c.limitsSender(p.Item) {
		return
	}
	if c.bySender[p.From] += sign; c.bySender[p.From] == 0 {
		delete(c.bySender, p.From)
	}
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
	case !c.loaded || c.phase != courierRunning:
	case p.To == "" && p.Run == "" && c.isVoid(p):
		c.p.office.spawn(func() { c.remove(p) })
	case p.To == "":
		c.p.office.runner(p.Name).add(p)
	default:
		c.schedule(c.route(p))
	}
}

// forget removes a parcel whose row is gone, or never was there. With mu held.
func (c *courier) forget(p *parcel) {
	c.count(p, -1)
	if wasStaged := p.state == parcelStaged; p.inPosts != nil {
		c.posts.Remove(p.inPosts)
		if p.state = parcelGone; wasStaged {
			c.schedule(c.route(p))
		}
	}
	p.state = parcelGone
}

// committed receives the outcome of the commit of items and their parcels. It does not block.
func (c *courier) committed(items []store.Queued, parcels []*parcel, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, q := range items {
		switch at := q.Row.At; {
		case q.IsName():
			n := c.useName(q.Row, nil, -1)
			n.changes, n.known, n.id = n.changes+1, err == nil, q.ID
			c.dropVoid(n)
		case q.Direct:
		case q.Waits():
			if err != nil {
				c.countSpilled(q.Item, -1)
			}
			if queue := c.queue(q.Queue()); queue.spilled(q, err == nil) {
				queue.hunger()
				c.poke()
			}
		case store.Earlier(c.due, at) != c.due:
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
		err := errors.Join(c.resolveDoubts(), c.pickUp(), c.promote(), c.refill(), c.countBacklog())
		c.mu.Lock()
		due := c.due
		c.mu.Unlock()
		switch {
		case err != nil:
			timer.ResetDeadline(scanRetry, maxSleep)
		case due != 0:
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
	backlog, err := c.findBacklog()
	if err != nil {
		return err
	}
	c.findTenants(left)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loaded, c.due = true, store.Earlier(c.due, due)
	for _, first := range backlog {
		q := c.queue(first.Queue())
		q.spilled(first, false)
		q.hunger()
		c.uncounted = store.FirstBacklog
	}
	own := map[store.Key]bool{}
	for _, p := range c.early {
		own[p.Row] = true
	}
	for _, q := range left {
		if !own[q.Row] {
			p := c.newParcel(q, false)
			p.state, p.uncertain = parcelReady, p.since
			p.inherited = p.To == "" || len(c.route(p).parcels) == 0 // of a route, only the first was under way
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
	wanted := c.posted && c.queue(store.Queue{}).stored < maxBacklog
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
	wanted := from != 0 && from <= c.p.clock.Now().UnixMicro()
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
	c.findTenants(items)
	parcels, result := c.stage(items, false), make(chan error, 1)
	c.t.store.Move(from, items, func(err error) {
		c.committed(items, parcels, err)
		result <- err
	})
	return <-result
}

// finish pauses, and waits until what has been done is recorded, so that the next holder does not repeat it. It does
// not wait for running jobs: it notes where they run.
func (c *courier) finish(ctx context.Context) {
	if c == nil {
		return
	}
	c.mu.Lock()
	c.phase = max(c.phase, courierPaused)
	c.mu.Unlock()
	c.pause()
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	for {
		settled := c.settled.wait()
		c.mu.Lock()
		if c.busy == 0 || c.ctx.Err() != nil || ctx.Err() != nil {
			break
		}
		c.mu.Unlock()
		_ = settled.Wait(ctx) // checked above
	}
	var notes []store.Queued
	for p, run := range c.runs {
		if q := p.Queued; q.Run != run.id {
			q.Run, q.RunOn = run.id, string(run.node)
			notes = append(notes, q)
		}
	}
	if c.ctx.Err() == nil {
		c.phase = courierHandedOver
	}
	c.mu.Unlock()
	for len(notes) > 0 && c.ctx.Err() == nil {
		n := 0
		for size := 0; n < len(notes) && size < maxItem; n++ {
			size += notes[n].Size()
		}
		if c.move(nil, notes[:n]) != nil { // the next holder runs them again
			return
		}
		notes = notes[n:]
	}
}

// stop ends the courier with its tenure. Unless finish has handed them over, it cancels the jobs on this node.
func (c *courier) stop() {
	if c == nil {
		return
	}
	c.cancel()
	c.settled.tell()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, run := range c.runs {
		if run.local != nil && c.phase != courierHandedOver {
			run.local.cancel(errInterrupted)
		}
	}
	for id, q := range c.queues {
		if r, ok := c.p.office.runners.Load(id.Job); ok && len(q.lanes) > 0 {
			r.(*jobRunner).withdraw(c)
		}
	}
}
