// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"context"
	"errors"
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
	minItems      = 8 // of a queue, from its backlog
	minPosts      = 32
	minDeliveries = 4

	// refillSize is the memory for which a refill waits, so that it does not read a page for each item.
	refillSize = 64 << 10
	// memoryPoll is how often it checks whether other shards have freed that.
	memoryPoll = time.Second
)

// headerSize returns the memory of a parcel without its body.
func headerSize(i store.Item) int { return parcelOverhead + i.Size() - len(i.Data) }

// affords reports whether the budget has bytes for a lane that has a number of items in memory.
func (q *queueState) affords(inLane, bytes int) bool {
	switch {
	case inLane == 0:
		return q.memory.Allows(bytes, budget.Essential)
	case inLane < q.lane.least:
		return q.memory.Allows(bytes, budget.Useful)
	}
	return q.memory.Allows(bytes, budget.Spare)
}

// lacksMemory reports whether a refill must wait for the budget.
func (q *queueState) lacksMemory() bool {
	return q.loaded.count > minItems/2 && !q.affords(0, refillSize)
}

// charge counts a new parcel against the budget, and drops its body if that does not fit.
func (q *queueState) charge(p *Parcel) {
	mayBeRunning := p.To == "" && p.Run != ""
	if len(p.Data) > smallBody && !mayBeRunning && !q.memory.Allows(len(p.Data), budget.Spare) {
		p.Data = nil
		p.bodyOnDisk = true
	}
	p.charged = headerSize(p.Item) + len(p.Data)
	q.memory.Add(p.charged)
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
func (c *Outbox) BorrowBody(p *Parcel) (release func(), _ error) {
	if !p.bodyOnDisk {
		return func() {}, nil
	}
	free, err := c.cfg.Memory.Reserve(c.running, "posts to "+p.To, p.size)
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

// readPage returns items as store.Shard.Items does. Call release when they are no longer needed, also after an error.
func (c *Outbox) readPage(from store.Key, limit int) (page []store.Queued, release func(), _ error) {
	const copies = 3 // as rows, as items, and in the commit that moves them
	c.mu.Lock()
	estimate := copies * min(limit*max(c.largest, parcelOverhead), store.ScanBytes)
	c.mu.Unlock()
	// Each Raft group has its own class, so that one that is down does not hold up the others.
	release, err := c.cfg.Memory.Reserve(c.ctx, "items of group "+strconv.FormatUint(c.cfg.Shard.Group(), 10), estimate)
	if err != nil {
		return nil, func() {}, err
	}
	page, err = c.cfg.Shard.Items(c.ctx, from, limit)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, q := range page {
		c.largest = max(c.largest, q.Size())
	}
	return page, release, err
}
