// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/place/internal/budget"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The outboxes of a node share its budget. As a job type or the posts use up their part, they give up in this order:
//
//  1. the bodies of items, which are read again for each attempt, and the items of a lane beyond its concurrency;
//  2. all but the first item of each lane;
//  3. all but minItems of each shard, which keep its backlog moving.
//
// The posts of a turn keep their order only as parcels, so in the end those are refused.

const (
	parcelOverhead = 768     // the Parcel, and its entries in maps and queues
	workerSize     = 8 << 10 // the stack of a goroutine that delivers
	smallBody      = 256     // is not worth a read

	// A shard has these whatever the budget.
	minItems      = 8 // lanes or items of a queue, from its backlog; one lane gets half as many
	minPosts      = 32
	minDeliveries = 4

	maxRefillSize = 64 << 10
	// memoryPoll is how often a refill checks whether other shards have freed memory.
	memoryPoll = time.Second
)

// headerSize returns the memory of a parcel without its body.
func headerSize(i store.Item) int { return parcelOverhead + i.Size() - len(i.Data) }

// account returns where the items are charged that come from the backlog, or the others.
func (q *queueState) account(loaded bool) *budget.Account {
	if loaded {
		return q.loadedMemory
	}
	return q.directMemory
}

func (q *queueState) openAccounts(pool *budget.Pool) {
	direct, loaded := "jobs "+q.id.Job, "jobs "+q.id.Job
	if q.id.Job == "" { // turns may take more than a refill, and must not stop that
		direct, loaded = "posts", "loaded posts"
	}
	q.refillSize = min(pool.Size()/32+1, maxRefillSize)
	q.directMemory = pool.Open(direct)
	q.loadedMemory = pool.Open(loaded)
}

// priority returns that of one more item for a lane that has a number of them in memory.
func (q *queueState) priority(inLane int) budget.Priority {
	switch {
	case inLane == 0:
		return budget.Essential
	case inLane < q.lane.least:
		return budget.Useful
	}
	return budget.Spare
}

// affords reports whether a refill may give a lane bytes, and notes if that costs the lane concurrency.
func (q *queueState) affords(inLane, bytes int) bool {
	p := q.priority(inLane)
	ok := q.loadedMemory.Allows(bytes, p)
	q.cutShort = q.cutShort || !ok && p == budget.Useful
	return ok
}

// lacksMemory reports whether a refill must wait for the budget. One lane cannot cause that, because it may be stalled.
func (q *queueState) lacksMemory() bool {
	return !q.belowMinimum(0) && !q.affords(0, q.refillSize)
}

// belowMinimum reports whether a lane with a number of items in memory is refilled whatever the budget.
func (q *queueState) belowMinimum(inLane int) bool {
	return min(q.loaded.count, len(q.lanes)) <= minItems/2 && inLane < minItems/2
}

// admitsPost reports whether the budget has memory for a post of a turn. With mu held.
func (c *Outbox) admitsPost(item store.Item, drains bool) bool {
	q, priority := c.queue(item.Queue()), budget.Accepting
	if drains || q.lanes[item.Lane()] == nil { // nothing suggests that its receiver is stalled
		priority = budget.Draining
	}
	return q.directMemory.Allows(headerSize(item), priority)
}

// charge counts a new parcel against the budget, and drops its body if that does not fit.
func (q *queueState) charge(p *Parcel) {
	mayBeRunning := p.To == "" && p.Run != ""
	if len(p.Data) > smallBody && !mayBeRunning && !q.account(p.loaded).Allows(len(p.Data), budget.Spare) {
		p.Data = nil
		p.bodyOnDisk = true
	}
	p.charged = headerSize(p.Item) + len(p.Data)
	q.account(p.loaded).Add(p.charged)
}

var errRowGone = errors.New("the row of the item is gone")

// ReadBody completes a parcel. An attempt must call it before it uses or stores the item.
func (c *Outbox) ReadBody(p *Parcel) error {
	if !p.bodyOnDisk {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.running, store.Timeout)
	defer cancel()
	stored, err := c.cfg.Shard.Item(ctx, p.Row)
	if err != nil {
		return err
	}
	if len(stored.Data) == 0 { // another node holds the shard
		return errRowGone
	}
	c.Update(p, func(i *store.Item) { i.Data = stored.Data })
	return nil
}

// DropBody undoes ReadBody, for a parcel that will wait again.
func (c *Outbox) DropBody(p *Parcel) {
	if p.bodyOnDisk && (p.To != "" || p.Run == "") {
		c.Update(p, func(i *store.Item) { i.Data = nil })
	}
}

// BorrowBody is ReadBody for a post. Unlike jobs, posts have no concurrency that would bound their bodies, so it waits
// for the budget. Call release after the attempt.
func (c *Outbox) BorrowBody(p *Parcel, t *Tries) (release func(), _ error) {
	if !p.bodyOnDisk {
		return func() {}, nil
	}
	free, err := c.reserveBody(p, t)
	if err != nil {
		return nil, err
	}
	if err := c.ReadBody(p); err != nil {
		free()
		return nil, err
	}
	return func() {
		c.DropBody(p)
		free()
	}, nil
}

func (c *Outbox) reserveBody(p *Parcel, t *Tries) (release func(), _ error) {
	if p.size <= workerSize { // the number of workers bounds these
		return func() {}, nil
	}
	const classes = 16 // so that a key that hangs delays few others
	class := fmt.Sprint("posts to ", p.To, " ", store.ShardOf(p.Key, classes))
	if t.Timeouts > 0 { // its attempt may take minutes
		class = "slow " + class
	}
	ctx, cancel := context.WithTimeout(c.running, memoryPoll) // the worker may have other routes
	defer cancel()
	return c.cfg.Memory.Reserve(ctx, class, p.size)
}

// readPage returns items as store.Shard.Items does. Call release when they are no longer needed, also after an error.
func (c *Outbox) readPage(from store.Key, limit int) (page []store.Queued, release func(), _ error) {
	release, err := c.reservePage(limit)
	if err != nil {
		return nil, func() {}, err
	}
	page, err = c.cfg.Shard.Items(c.ctx, from, limit)
	c.mu.Lock()
	defer c.mu.Unlock()
	size := 0
	for _, q := range page {
		size += q.Size()
		c.largest = max(c.largest, q.Size())
	}
	if size <= workerSize { // other shards need not wait for its commit
		release()
		release = func() {}
	}
	return page, release, err
}

func (c *Outbox) reservePage(limit int) (release func(), _ error) {
	if limit == 1 { // a shard that starts must not wait behind the backlogs of others
		return func() {}, nil
	}
	const copies = 3 // as rows, as items, and in the commit that moves them
	c.mu.Lock()
	estimate := copies * min(limit*max(c.largest, parcelOverhead), store.ScanBytes)
	c.mu.Unlock()
	// Each Raft group has its own class, so that one that is down does not hold up the others.
	return c.cfg.Memory.Reserve(c.ctx, "items of group "+strconv.FormatUint(c.cfg.Shard.Group(), 10), estimate)
}
