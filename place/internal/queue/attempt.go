// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Run is an attempt that is under way.
type Run struct {
	ID    string
	Node  banyan.Atom
	Began time.Time
	Local interface{ Interrupt() } // nil on another node
}

// Begin counts an attempt that Finish waits for, unless the outbox is paused. End it with Work(-1) or Track.
func (c *Outbox) Begin() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase == phaseRunning {
		c.busy++
	}
	return c.phase == phaseRunning
}

// Work counts something that Finish waits for.
func (c *Outbox) Work(delta int) {
	c.mu.Lock()
	c.busy += delta
	idle := c.busy == 0
	c.mu.Unlock()
	if idle {
		c.settled.Tell()
	}
}

// Track registers an attempt that has begun. Finish does not wait for it from now on.
func (c *Outbox) Track(p *Parcel, run Run) {
	c.mu.Lock()
	c.runs[p] = run
	lost := c.ctx.Err() != nil && c.phase != phaseHandedOver
	if c.isVoid(p) {
		c.host.Revoke(p.Name, run)
	}
	c.mu.Unlock()
	if lost && run.Local != nil {
		run.Local.Interrupt()
	}
	c.Work(-1)
}

// Untrack is the reverse of Track. It returns false if the result is for the next holder to record.
func (c *Outbox) Untrack(p *Parcel) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.runs, p)
	mine := c.phase != phaseHandedOver && c.ctx.Err() == nil
	if mine {
		c.busy++
	}
	return mine
}

// HandsOver reports whether the results of running jobs are for the next holder.
func (c *Outbox) HandsOver() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase == phaseHandedOver
}

// Update changes an item in memory.
func (c *Outbox) Update(p *Parcel, change func(*store.Item)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&p.Item)
}

// Note stores in the row of an item which attempt is under way, with all else that has changed. The caller is counted
// in busy.
func (c *Outbox) Note(p *Parcel, run string, node banyan.Atom) error {
	c.mu.Lock()
	p.Run, p.RunOn = run, string(node)
	q := p.Queued
	c.mu.Unlock()
	return c.Write(q)
}

var errNotRunning = errors.New("the job is no longer running for this holder")

// SaveTrail stores the trail of a running job in its row.
func (c *Outbox) SaveTrail(p *Parcel, trail []byte) error {
	c.mu.Lock()
	if _, running := c.runs[p]; !running || c.phase == phaseHandedOver || c.ctx.Err() != nil {
		c.mu.Unlock()
		return errNotRunning
	}
	p.Trail = trail
	// The write begins with mu held, so that it precedes that of the job's result.
	written := make(chan error, 1)
	c.cfg.Shard.Move(nil, []store.Queued{p.Queued}, func(err error) { written <- err })
	c.mu.Unlock()
	return <-written
}

// Write stores rows as they are, and waits for the commit.
func (c *Outbox) Write(to ...store.Queued) error {
	result := make(chan error, 1)
	c.cfg.Shard.Move(nil, to, func(err error) { result <- err })
	return <-result
}

// Remove deletes the row of an item that is done, in the background.
func (c *Outbox) Remove(p *Parcel) { c.remove(p, p.To != "") }

// RemoveLater is Remove for a job whose repeat has no effect. Like that of a post, the deletion of its row waits for
// another commit.
func (c *Outbox) RemoveLater(p *Parcel) { c.remove(p, true) }

func (c *Outbox) remove(p *Parcel, mayWait bool) {
	c.Work(1)
	done := func(err error) {
		defer c.Work(-1)
		if err != nil && c.ctx.Err() == nil {
			time.AfterFunc(pace.ScanRetry, func() { c.Remove(p) })
		} else if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.forget(p)
		}
	}
	if p.Attempts > 0 {
		c.cfg.Failing.Forget(p.ID)
	}
	if mayWait && p.Named == "" {
		c.cfg.Shard.Forget(c.rowsOf(p, nil), done)
	} else {
		c.moveLast(p, nil, done)
	}
}

// rowsOf returns the rows to delete when an item is done. Its anchor stays if it has successors.
func (c *Outbox) rowsOf(p *Parcel, successors []store.Queued) []store.Key {
	rows := c.cfg.Shard.RowsOf(p.Queued)
	if len(successors) > 0 {
		return rows
	}
	return append(rows, c.cfg.Shard.AnchorsOf(p.Item)...)
}

// moveLast deletes the row of an item and gives its name up, and writes other items in the same commit.
func (c *Outbox) moveLast(p *Parcel, to []store.Queued, done func(error)) {
	if p.Named == "" {
		c.cfg.Shard.Move(c.rowsOf(p, to), to, done)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isNameSettled(p) {
		c.cfg.Spawn(func() {
			if err := c.awaitName(p); err != nil {
				done(err)
				return
			}
			c.moveLast(p, to, done)
		})
		return
	}
	c.cfg.Shard.Move(c.lastRows(p, to), to, func(err error) { c.cfg.Spawn(func() { done(err) }) })
}

// Succession says what Replace makes of an item.
type Succession uint8

// An item is replaced by its retry, its dead letter or another item.
const (
	AsRetry Succession = iota
	AsDead
	AsNew
)

// Replace puts an item in the place of a parcel. It returns when that is durable, or the tenure has ended.
func (c *Outbox) Replace(p *Parcel, item store.Item, as Succession) {
	with := []store.Queued{item.Delayed(item.ID)}
	var parcels []*Parcel
	switch as {
	case AsDead:
		item.Named, item.Run = "", ""
		with[0] = item.Dead()
	case AsNew:
		parcels = c.Stage(with, false)
	}
	for result := make(chan error, 1); ; {
		if done := func(err error) { result <- err }; as == AsRetry {
			c.cfg.Shard.Move([]store.Key{p.Row}, with, done)
		} else {
			c.cfg.Failing.Forget(p.ID)
			c.moveLast(p, with, done)
		}
		var stays bool
		select {
		case err := <-result:
			stays = err != nil
		case <-c.cfg.Life.Done():
			return
		}
		for unknown := stays; unknown; {
			if !backoff.Sleep(c.ctx, pace.ScanRetry) {
				return
			}
			var err error
			stays, err = c.cfg.Shard.Has(c.ctx, p.Row)
			unknown = err != nil
		}
		if !stays {
			break
		}
	}
	c.mu.Lock()
	c.forget(p)
	if as == AsRetry {
		c.countRetry(item)
	}
	c.committed(with, parcels, nil) // in one step with forget, or MayHaveJob would miss a retry
	c.mu.Unlock()
	if as == AsRetry {
		c.awaitClients(with[0], true)
	}
}
