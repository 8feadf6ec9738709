// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan/db"
)

// lane commits for all of this node's shards in one Raft group. It has one transaction under way at a time; commits
// that arrive meanwhile share the next one.
//
// The lanes of a node start their transactions together, in rounds, so that these also share network frames and disk
// syncs. A round does not wait for a slow group for longer than maxRound.
type lane struct {
	d     *DB
	group uint64
	start chan round // has room for one

	// Guarded by DB.queues.
	waiting []*commit
	busy    bool // a round has been started and is not over
	closed  bool
}

// Limits of one transaction. A single commit may be larger.
const (
	batchCommits = 512
	batchBytes   = 256 << 10
)

// round is a lane's part in one round. The lane sends on done when it has finished.
type round struct {
	batch []*commit
	done  chan<- struct{}
}

const maxRound = 20 * time.Millisecond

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
		n += w.size()
	}
	return n
}

func (d *DB) laneOf(group uint64) *lane {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.lanes[group]
	if l == nil {
		l = &lane{d: d, group: group, start: make(chan round, 1), closed: d.life.Err() != nil}
		d.lanes[group] = l
		if !l.closed {
			d.work.Go(l.run)
		}
	}
	return l
}

func (d *DB) add(c *commit) {
	d.queues.Lock()
	if c.rows.lane == nil {
		c.rows.lane = d.laneOf(c.rows.group())
	}
	l := c.rows.lane
	closed := l.closed
	if !closed {
		l.waiting = append(l.waiting, c)
	}
	d.queues.Unlock()
	if closed {
		c.done(db.ErrClosed)
		return
	}
	d.wake()
}

// rehome moves the waiting commits of shards that have left the group by a split. With queues held, and no round under
// way in l, so that the commits of a shard stay in order.
func (l *lane) rehome() {
	l.waiting = slices.DeleteFunc(l.waiting, func(c *commit) bool {
		if c.rows.lane == l && c.rows.group() != l.group {
			if to := l.d.laneOf(c.rows.group()); !to.closed {
				c.rows.lane = to
			}
		}
		if to := c.rows.lane; to != l {
			to.waiting = append(to.waiting, c)
			l.d.wake()
		}
		return c.rows.lane != l
	})
}

func (d *DB) wake() {
	select {
	case d.kick <- struct{}{}:
	default:
	}
}

// runRounds starts a round whenever commits are waiting and the last round is over.
func (d *DB) runRounds() {
	overdue := time.NewTimer(maxRound)
	overdue.Stop()
	var lanes []*lane
	for {
		select {
		case <-d.kick:
		case <-d.life.Done():
			return
		}
		d.mu.Lock()
		lanes = slices.AppendSeq(lanes[:0], maps.Values(d.lanes))
		d.mu.Unlock()
		done, started := make(chan struct{}, len(lanes)), 0
		for _, l := range lanes {
			if l.begin(done) {
				started++
			}
		}
		for overdue.Reset(maxRound); started > 0; started-- {
			select {
			case <-done:
			case <-overdue.C:
				started = 0
			}
		}
		overdue.Stop()
	}
}

// begin starts the lane's part in a round, if it has one.
func (l *lane) begin(done chan<- struct{}) bool {
	l.d.queues.Lock()
	defer l.d.queues.Unlock()
	if l.busy || l.closed {
		return false
	}
	if l.rehome(); len(l.waiting) == 0 {
		return false
	}
	l.busy = true
	l.start <- round{l.next(), done}
	return true
}

func (l *lane) run() {
	for {
		select {
		case r := <-l.start:
			l.commit(r.batch)
			l.d.queues.Lock()
			l.busy = false
			more := len(l.waiting) > 0
			l.d.queues.Unlock()
			if r.done <- struct{}{}; more {
				l.d.wake()
			}
		case <-l.d.life.Done():
			l.close()
			return
		}
	}
}

// close fails all commits.
func (l *lane) close() {
	l.d.queues.Lock()
	rest := l.waiting
	l.waiting, l.closed = nil, true
	l.d.queues.Unlock()
	select {
	case r := <-l.start:
		rest = append(rest, r.batch...)
	default:
	}
	for _, c := range rest {
		c.done(db.ErrClosed)
	}
}

// next takes the commits of one transaction. With queues held.
func (l *lane) next() []*commit {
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
		refused, err := l.try(ctx, batch)
		again := err != nil && l.d.life.Err() == nil && (ctx.Err() != nil || transient(err))
		if again {
			sleep(ctx, retryPause)
		}
		cancel()
		now := time.Now()
		batch = slices.DeleteFunc(batch, func(c *commit) bool {
			switch {
			case err == nil && refused[c.rows] == errOtherGroup:
				return false
			case err == nil && refused[c.rows] != nil:
				c.done(refused[c.rows])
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

// try runs one transaction. It leaves out the commits of shards whose fence refuses them, and returns those shards.
func (l *lane) try(ctx context.Context, batch []*commit) (refused map[*dbRows]error, err error) {
	var version uint64
	var fenced map[*dbRows]bool   // the shards of the batch, and whether the transaction rewrites their fence
	refence := map[*dbRows]bool{} // decided before any write of the shard enters the transaction
	for _, c := range batch {
		if c.refence {
			refence[c.rows] = true
		}
	}
	first := true
	err = l.d.db.Update(ctx, func(tx *db.Tx) error {
		tx.OnCommit(func() { version = tx.Version() })
		fenced, refused = map[*dbRows]bool{}, nil
		trusted := first // a second run means that something was not as this node remembers it
		first = false
		if len(refence) == 0 { // a new holder reads its own replica as soon as that has its fence
			hooks.Lazy(tx)
		}
		group := hooks.GroupIn(tx, batch[0].rows.id.bucket())
		for _, c := range batch {
			r := c.rows
			if _, seen := fenced[r]; !seen {
				rewritten, err := false, errOtherGroup
				if hooks.GroupIn(tx, r.id.bucket()) == group {
					rewritten, err = r.checkFence(tx, trusted && !refence[r])
				}
				if err == errOtherGroup || errors.Is(err, ErrStale) || errors.Is(err, errDamagedFence) {
					if refused == nil {
						refused = map[*dbRows]error{}
					}
					refused[r] = err
				} else if err != nil {
					return err
				}
				fenced[r] = rewritten
			}
			if refused[r] == nil {
				if err := r.write(tx, c.writes); err != nil {
					return err
				}
			}
		}
		return nil
	})
	for r, rewritten := range fenced {
		switch {
		case err != nil || refused[r] != nil:
			r.fence.Store(0)
		case rewritten:
			r.fence.Store(version)
		}
	}
	for _, c := range batch {
		for _, w := range c.writes {
			if err == nil && refused[c.rows] == nil {
				c.rows.versionOf(w.Key).Store(version)
			}
		}
	}
	return refused, err
}

// errOtherGroup leaves a shard to the next transaction, because the lane's group has split since the round began.
var errOtherGroup = errors.New("the shard is in another group")

func (r *dbRows) write(tx *db.Tx, writes []Row) error {
	if r.journal.Load() && len(writes) > 0 {
		entry := Key{Family: familyJournal, At: r.d.now(), Name: rand.Text()}
		if err := r.d.shards.Put(tx, r.id.key(entry), journalValue(writes)); err != nil {
			return err
		}
	}
	return r.d.write(tx, r.id, writes)
}

var errDamagedFence = errors.New("the fence of a shard is damaged: restore a backup")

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
		return false, fmt.Errorf("%s: %w", r.id.space, errDamagedFence)
	case ok && binary.BigEndian.Uint64(value) > r.token:
		return false, ErrStale
	case len(value) == 9 && value[8] == journalMark:
		r.journal.Store(true)
	}
	if err := r.forgetIndexes(tx); err != nil {
		return false, err
	}
	return true, r.d.shards.Put(tx, key, fenceValue(r.token, r.journal.Load()))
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
