// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The row of an item changes as the item progresses, so a turn cannot delete it. Instead each name has a row with the
// id of the item that holds it. An item whose name is gone, or has another id, is void, and dropped before its next
// attempt.

// Cancel cancels what the calling process has scheduled under a name: a job or a post with [Named], and a reminder.
// That commits with the turn. It is no error if there is none. A job that is running, or a post that is being
// delivered, is not interrupted, but it is not retried.
func Cancel(self *banyan.Self, name string) error {
	a, err := writingTurn(self)
	if err == nil && !a.d.saving.gated() {
		err = a.asTarget().checkRows("Cancel")
	}
	if err != nil {
		return fmt.Errorf("place: cancel %q: %w", name, err)
	}
	if a.key != "" {
		if err := Remind(self, name, time.Time{}, nil); err != nil {
			return err
		}
	}
	if a.asTarget().hasRows() && Named(name).check() == nil {
		a.rename(name, store.Item{})
	}
	return nil
}

// rename gives a name to an item of the open turn, or with a zero item to none.
func (a *activation) rename(name string, to store.Item) {
	row := store.NameRow(a.key, name)
	rows := []store.Queued{{Item: store.Item{ID: to.ID, Due: to.Due}, Row: row, Direct: true, Delete: to.ID == ""}}
	_ = aside(a.self, func(ctx context.Context) error { // if that fails, a delayed item takes up space until it is due
		old, err := a.tenure.store.Item(ctx, row)
		if old.Due != 0 {
			rows = append(rows, store.Queued{Row: old.Delayed(old.ID).Row, Direct: true, Delete: true})
		}
		return err
	})
	a.changes.Items, a.itemsSize = append(a.changes.Items, rows...), a.itemsSize+len(rows)*(rows[0].Size()+maxKey+len(name))
}

// nameState is what a courier knows of the row of a name. It exists while parcels have the name or a turn is writing
// it.
type nameState struct {
	parcels map[*parcel]struct{}
	writes  int
	changes int  // writes that have ended
	known   bool // id is what the row has, or "" if there is none
	id      string
}

func (c *courier) nameRow(i store.Item) store.Key {
	if i.From == c.d.name || c.d.shards == 0 {
		return store.NameRow("", i.Named)
	}
	return store.NameRow(i.Owner(c.t.store.Address().Space), i.Named)
}

// useName counts a parcel, or if that is nil a write. It does the reverse if sign is -1. With mu held.
func (c *courier) useName(row store.Key, p *parcel, sign int) *nameState {
	n := c.names[row]
	if n == nil {
		n = &nameState{parcels: map[*parcel]struct{}{}}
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

// isVoid is the reverse of isCurrent, as far as that is known. With mu held.
func (c *courier) isVoid(p *parcel) bool {
	if p.Named == "" {
		return false
	}
	n := c.names[c.nameRow(p.Item)]
	return n.known && n.id != p.ID
}

// dropVoid removes the waiting jobs that have lost a name. With mu held.
func (c *courier) dropVoid(n *nameState) {
	for p := range n.parcels {
		if p.To == "" && p.state == parcelReady && c.phase == courierRunning && c.isVoid(p) && c.p.office.runner(p.Name).take(p) {
			c.p.office.spawn(func() { c.remove(p) })
		}
	}
}

var errNameChanging = errors.New("its name is being changed")

// isCurrent reports whether an item has not been canceled or replaced.
func (c *courier) isCurrent(p *parcel) (bool, error) {
	if p.Named == "" {
		return true, nil
	}
	row := c.nameRow(p.Item)
	c.mu.Lock()
	n := c.names[row]
	before := *n
	c.mu.Unlock()
	if before.known {
		return before.id == p.ID, nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, store.Timeout)
	defer cancel()
	holder, err := c.t.store.Item(ctx, row)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err != nil:
		return false, err
	case n.changes == before.changes:
		n.known, n.id = true, holder.ID
	case !n.known:
		return false, errNameChanging
	}
	return n.id == p.ID, nil
}

// lastRows returns the rows to delete when an item is done. With mu held, which the caller keeps until it has begun the
// commit: a turn that takes the name afterwards then commits later.
func (c *courier) lastRows(p *parcel) []store.Key {
	rows := []store.Key{p.Row}
	if p.Named != "" {
		row := c.nameRow(p.Item)
		if n := c.names[row]; n.writes == 0 && n.known && n.id == p.ID {
			rows = append(rows, row)
		}
	}
	return rows
}
