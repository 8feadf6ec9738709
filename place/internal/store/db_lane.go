// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/db"
)

// lane commits for all of this node's shards in one Raft group. It has one transaction under way at a time; commits
// that arrive meanwhile share the next one.
type lane struct {
	d     *DB
	group uint64
	kick  chan struct{}

	mu      sync.Mutex
	waiting []*commit
	closed  bool
}

// Limits of one transaction. A single commit may be larger.
const (
	batchCommits = 512
	batchBytes   = 256 << 10
)

// retryPause is the wait before a transaction is repeated for want of a quorum.
const retryPause = 20 * time.Millisecond

type commit struct {
	rows     *dbRows
	writes   []Row
	refence  bool // rewrite the fence even if it is known
	deadline time.Time
	done     func(error)
}

func (c *commit) size() (n int) {
	for _, w := range c.writes {
		n += len(w.Key.Name) + len(w.Value)
	}
	return n
}

func (d *DB) laneOf(id shardID) *lane {
	group := d.shards.GroupOf(id.key(Key{}))
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.lanes[group]
	if l == nil {
		l = &lane{d: d, group: group, kick: make(chan struct{}, 1), closed: d.life.Err() != nil}
		d.lanes[group] = l
		if !l.closed {
			d.work.Go(l.run)
		}
	}
	return l
}

func (l *lane) add(c *commit) {
	l.mu.Lock()
	closed := l.closed
	if !closed {
		l.waiting = append(l.waiting, c)
	}
	l.mu.Unlock()
	if closed {
		c.done(db.ErrClosed)
		return
	}
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

func (l *lane) run() {
	for open := true; open; {
		select {
		case <-l.kick:
		case <-l.d.life.Done():
			l.mu.Lock()
			l.closed, open = true, false
			l.mu.Unlock()
		}
		for batch := l.next(); len(batch) > 0; batch = l.next() {
			l.commit(batch)
		}
	}
}

func (l *lane) next() []*commit {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, size := 0, 0
	for n < len(l.waiting) && n < batchCommits {
		if size += l.waiting[n].size(); n > 0 && size > batchBytes {
			break
		}
		n++
	}
	batch := l.waiting[:n:n]
	if l.waiting = l.waiting[n:]; len(l.waiting) == 0 {
		l.waiting = nil
	}
	return batch
}

// commit repeats a batch until each of its commits has succeeded, has failed for good, or has reached its deadline.
func (l *lane) commit(batch []*commit) {
	for len(batch) > 0 {
		ctx, cancel := context.WithDeadline(l.d.life, batch[0].deadline)
		stale, err := l.try(ctx, batch)
		again := err != nil && l.d.life.Err() == nil && (ctx.Err() != nil || transient(err))
		if again {
			sleep(ctx, retryPause)
		}
		cancel()
		now := time.Now()
		batch = slices.DeleteFunc(batch, func(c *commit) bool {
			switch {
			case err == nil && stale[c.rows]:
				c.done(ErrStale)
			case again && now.Before(c.deadline):
				return false
			default:
				c.done(err)
			}
			return true
		})
	}
}

func transient(err error) bool {
	return errors.Is(err, db.ErrUnknown) || errors.Is(err, db.ErrNoQuorum) || errors.Is(err, db.ErrConflict)
}

// try runs one transaction. It leaves out the commits of shards that have a later holder, and returns those shards.
func (l *lane) try(ctx context.Context, batch []*commit) (stale map[*dbRows]bool, err error) {
	var version uint64
	var fenced map[*dbRows]bool // the shards of the batch, and whether the transaction rewrites their fence
	first := true
	err = l.d.db.Update(ctx, func(tx *db.Tx) error {
		tx.OnCommit(func() { version = tx.Version() })
		fenced, stale = map[*dbRows]bool{}, nil
		trusted := first // a second run means that something was not as this node remembers it
		first = false
		for _, c := range batch {
			r := c.rows
			if rewritten, seen := fenced[r]; !seen || c.refence && !rewritten {
				rewritten, err := r.checkFence(tx, trusted && !c.refence)
				if errors.Is(err, ErrStale) {
					if stale == nil {
						stale = map[*dbRows]bool{}
					}
					stale[r] = true
				} else if err != nil {
					return err
				}
				fenced[r] = rewritten
			}
			if !stale[r] {
				if err := l.d.write(tx, r.id, c.writes); err != nil {
					return err
				}
			}
		}
		return nil
	})
	for r, rewritten := range fenced {
		switch {
		case err != nil || stale[r]:
			r.fence.Store(0)
		case rewritten:
			r.fence.Store(version)
		}
	}
	for _, c := range batch {
		for _, w := range c.writes {
			if err == nil && !stale[c.rows] {
				c.rows.versionOf(w.Key).Store(version)
			}
		}
	}
	return stale, err
}

// checkFence makes tx depend on this holder's fence. Unless the remembered version is trusted, it reads the row and
// rewrites it.
func (r *dbRows) checkFence(tx *db.Tx, trusted bool) (rewritten bool, err error) {
	key := r.id.key(Key{Family: familyFence})
	if version := r.fence.Load(); trusted && version != 0 {
		return false, r.d.shards.Unchanged(tx, key, version)
	}
	switch value, ok, err := r.d.shards.Lookup(tx, key); {
	case err != nil:
		return false, err
	case ok && len(value) < 8:
		return false, fmt.Errorf("the fence of %s is damaged: restore a backup", r.id.space)
	case ok && binary.BigEndian.Uint64(value) > r.token:
		return false, ErrStale
	}
	return true, r.d.shards.Put(tx, key, binary.BigEndian.AppendUint64(nil, r.token))
}

func (d *DB) write(tx *db.Tx, id shardID, writes []Row) error {
	for _, w := range writes {
		var err error
		if w.Delete {
			err = d.shards.Delete(tx, id.key(w.Key))
		} else {
			err = d.shards.Put(tx, id.key(w.Key), w.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
