// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"maps"
	"slices"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Load reads the items that earlier holders have left. After an error it may be called again.
func (c *Outbox) Load() error {
	for from, limit := store.FirstReady, 1; from != (store.Key{}); limit = min(2*limit, Page) {
		var err error
		from, err = c.loadPage(from, limit)
		if err != nil {
			return err
		}
	}
	backlog, err := c.findBacklog()
	if err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.loaded = true
	c.beginInheritedScan()
	for _, first := range backlog {
		q := c.queue(first.Queue())
		q.spilled(first, false)
		q.hunger()
		c.uncounted = store.FirstBacklog
	}
	for _, row := range coldsort.Sorted(maps.Keys(c.left), store.Key.Compare) {
		p := c.left[row]
		p.state = parcelReady
		p.Uncertain = p.Since
		if p.To == "" {
			p.Inherited = true
		} else {
			c.route(p).inherited = true
		}
		c.enqueue(p)
	}
	for _, p := range c.early {
		c.enqueue(p)
	}
	c.left = nil
	c.early = nil
	c.routesChanged.Tell()
	return nil
}

// loadPage adds ready items to left, or moves them to the backlog. next is zero after the last.
func (c *Outbox) loadPage(from store.Key, limit int) (next store.Key, _ error) {
	page, release, err := c.readPage(from, limit)
	defer release()
	if err != nil {
		return next, err
	}
	c.findTenants(page)

	var rows []store.Key
	var spills []store.Queued
	c.mu.Lock()
	for _, item := range page {
		if item.Seq() == "" {
			c.due = store.Earlier(c.due, item.Row.At)
			next = store.Key{}
			break
		}
		next = item.Row.NextName()
		_, own := slices.BinarySearchFunc(c.early, item.Row, func(p *Parcel, k store.Key) int { return p.Row.Compare(k) })
		switch {
		case own || c.left[item.Row] != nil:
		case c.queue(item.Queue()).keepsInherited(item.Item):
			c.left[item.Row] = c.newParcel(item, false)
		default:
			item.Doubt = store.InDoubt // it may have been running, and will no longer count as inherited
			rows = append(rows, item.Row)
			spills = append(spills, item.InBacklog(item.Seq()))
		}
	}
	c.mu.Unlock()
	if len(spills) == 0 {
		return next, nil
	}
	moved := make(chan error, 1)
	c.cfg.Shard.Move(rows, spills, func(err error) { moved <- err })
	return next, <-moved
}

// keepsInherited reports whether a ready item stays ready. A post must keep its number, and a noted attempt may be
// running. The first jobs stay too: one of them may have killed the last holder, and only a ready job is suspected.
func (q *queueState) keepsInherited(i store.Item) bool {
	return i.To != "" || i.Run != "" || q.direct.count < minItems || q.affords(q.inLane(i.Lane()).count, headerSize(i))
}
