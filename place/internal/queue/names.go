// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The row of an item changes as the item progresses, so a turn cannot delete it. Instead each name has a row with the
// id of the item that holds it. An item whose name is gone, or has another id, is void, and dropped before its next
// attempt.

// nameState is what an outbox knows of the row of a name. It exists while parcels have the name or a turn is writing
// it.
type nameState struct {
	parcels map[*Parcel]struct{}
	writes  int
	changes int  // writes that have ended
	known   bool // holder is what the row has, or zero if there is none
	holder  store.Item
}

// NameRow returns the row that says which item holds the name of i.
func (c *Outbox) NameRow(i store.Item) store.Key {
	if i.From == c.cfg.Name || !c.cfg.Keyed {
		return store.NameRow("", i.Named)
	}
	return store.NameRow(i.Owner(c.cfg.Shard.Address().Space), i.Named)
}

// useName counts a parcel, or if that is nil a write. It does the reverse if sign is -1. With mu held.
func (c *Outbox) useName(row store.Key, p *Parcel, sign int) *nameState {
	n := c.names[row]
	if n == nil {
		n = &nameState{parcels: map[*Parcel]struct{}{}}
		c.names[row] = n
	}
	switch {
	case p == nil:
		n.writes += sign
	case sign > 0:
		n.parcels[p] = struct{}{}
	default:
		delete(n.parcels, p)
	}
	if len(n.parcels)+n.writes == 0 {
		delete(c.names, row)
	}
	return n
}

// isVoid is the reverse of IsCurrent, as far as that is known. With mu held.
func (c *Outbox) isVoid(p *Parcel) bool {
	if p.Named == "" || c.isIrrevocable(p) {
		return false
	}
	n := c.names[c.NameRow(p.Item)]
	return n.known && !n.holder.Names(p.Item)
}

func (c *Outbox) isIrrevocable(p *Parcel) bool {
	return c.cfg.Irrevocable != nil && c.cfg.Irrevocable(&p.Item)
}

// dropVoid removes the waiting jobs and posts that have lost a name, and reports the running jobs. With mu held.
func (c *Outbox) dropVoid(n *nameState) {
	for p := range n.parcels {
		if run, running := c.runs[p]; running && c.isVoid(p) {
			c.host.Revoke(p.Name, run)
		}
		if p.To == "" && p.state == parcelReady && c.phase == phaseRunning && c.isVoid(p) && c.host.Recall(p) {
			c.cfg.Spawn(func() { c.Remove(p) })
		}
		if p.To != "" && c.isVoid(p) {
			c.endPause(p)
		}
	}
}

var errNameChanging = errors.New("its name is being changed")

// IsCurrent reports whether an item has not been canceled or replaced.
func (c *Outbox) IsCurrent(p *Parcel) (bool, error) {
	if p.Named == "" {
		return true, nil
	}
	holder, err := c.holderOf(c.NameRow(p.Item))
	return err == nil && (holder.Names(p.Item) || c.isIrrevocable(p)), err
}

// holderOf returns the content of the row of a name, or zero if no parcel has that name.
func (c *Outbox) holderOf(row store.Key) (store.Item, error) {
	c.mu.Lock()
	n := c.names[row]
	if n == nil {
		c.mu.Unlock()
		return store.Item{}, nil
	}
	before := *n
	c.mu.Unlock()
	if before.known {
		return before.holder, nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, store.Timeout)
	defer cancel()
	holder, err := c.cfg.Shard.Item(ctx, row)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err != nil:
		return store.Item{}, err
	case n.changes == before.changes:
		n.known, n.holder = true, holder
	case !n.known:
		return store.Item{}, errNameChanging
	}
	return n.holder, nil
}

// resolveNames drops the items that have lost their name in a commit whose outcome was unknown.
func (c *Outbox) resolveNames() error {
	for {
		c.mu.Lock()
		rows := c.doubtedNames
		c.mu.Unlock()
		if len(rows) == 0 {
			return nil
		}
		if _, err := c.holderOf(rows[0]); err != nil {
			return err
		}
		c.mu.Lock()
		c.doubtedNames = c.doubtedNames[1:]
		if n := c.names[rows[0]]; n != nil {
			c.dropVoid(n)
		}
		c.mu.Unlock()
	}
}

// isNameSettled reports whether it is certain who holds the name of an item that is done. Its row must stay until then:
// if a write of the name failed afterwards, nothing would ever delete the row of the name. With mu held.
func (c *Outbox) isNameSettled(p *Parcel) bool {
	n := c.names[c.NameRow(p.Item)]
	return n.known && (n.writes == 0 || !n.holder.Names(p.Item))
}

// namePoll is the pause between two checks of a name that a turn is writing.
const namePoll = 10 * time.Millisecond

// awaitName returns when the name of an item is settled, or cannot be read.
func (c *Outbox) awaitName(p *Parcel) error {
	for {
		if _, err := c.IsCurrent(p); err != nil {
			return err
		}
		c.mu.Lock()
		settled := c.isNameSettled(p)
		c.mu.Unlock()
		if settled {
			return nil
		}
		if !backoff.Sleep(c.ctx, namePoll) {
			return c.ctx.Err()
		}
	}
}

// lastRows returns the rows to delete when an item is done, and its name is settled. With mu held, which the caller
// keeps until it has begun the commit: a turn that takes the name afterwards then commits later.
func (c *Outbox) lastRows(p *Parcel, successors []store.Queued) []store.Key {
	rows := c.rowsOf(p, successors)
	if row := c.NameRow(p.Item); c.names[row].holder.Names(p.Item) {
		rows = append(rows, row)
	}
	return rows
}
