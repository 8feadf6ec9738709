// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/pace"
)

const (
	// upkeepPause is the shortest time between two rounds, and upkeepRetry that after a refusal.
	upkeepPause, upkeepRetry = time.Second, time.Minute
	// upkeepEvery is the longest time between two rounds while the table is in use.
	upkeepEvery = time.Hour
	// upkeepWait is how long a transaction waits for a round.
	upkeepWait = 5 * time.Second
	// abandonedAfter is how long a row must have been pending until its index is taken for no longer declared. A wrong
	// clock can only cause a rebuild.
	abandonedAfter = 24 * time.Hour
)

// indexUpkeep runs the background work for the indexes of one handle, in rounds. Only transactions start one, so an
// idle table costs nothing. A round builds the declared indexes that are not usable, indexes their pending rows, and
// removes the stored indexes that nobody declares.
type indexUpkeep struct {
	due atomic.Int64 // when to ask isRoundDue again, in seconds since 1970

	mu       sync.Mutex
	regular  time.Time         // when the last regular round was asked for
	running  bool              // a goroutine runs a round, or pauses after one
	wanted   *pace.Latch       // opens after the next round; nil if none is wanted
	failure  error             // of the last round
	reported map[string]string // by index, the last problem that was logged
}

func (u *indexUpkeep) startIfDue(t *untypedTable) {
	now, due := time.Now(), u.due.Load()
	if now.Unix() < due && due <= now.Add(upkeepEvery).Unix() { // a later one is from before the clock was set back
		return
	}
	if u.due.CompareAndSwap(due, now.Add(checkEvery).Unix()) && u.isRoundDue(t, now) {
		u.start(t)
	}
}

func (u *indexUpkeep) isRoundDue(t *untypedTable, now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !t.mayHaveUnchecked() && u.failure == nil && now.Sub(u.regular).Abs() < upkeepEvery {
		return false
	}
	u.regular = now
	return true
}

// start asks for a round that begins after the call, and returns a latch that opens when it has ended. The result is
// nil if there can be none.
func (u *indexUpkeep) start(t *untypedTable) *pace.Latch {
	d := databaseOf(t.db)
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.running {
		upgraded := len(t.newest.Load().Indexes) > 0 || d.version() >= txn.VersionTables
		if !upgraded || !d.users.enter() {
			return nil
		}
		u.running = true
		go func() {
			defer d.users.leave()
			u.run(t)
		}()
	}
	if u.wanted == nil {
		u.wanted = new(pace.Latch)
	}
	return u.wanted
}

// run stops when no round is wanted, or the database is closed.
func (u *indexUpkeep) run(t *untypedTable) {
	d, ctx := databaseOf(t.db), context.Background()
	for {
		u.mu.Lock()
		ended := u.wanted
		u.wanted, u.running = nil, ended != nil
		u.mu.Unlock()
		if ended == nil {
			return
		}
		err := d.repeatBuild(ctx, func() error { return t.keepIndexes(ctx, atRound) })
		u.mu.Lock()
		u.failure = err
		u.mu.Unlock()
		ended.Open()
		pause := upkeepPause
		if _, refused := errors.AsType[refusal](err); refused {
			u.report(t, "", err)
			pause = upkeepRetry
		}
		_ = d.rest(ctx, pause) // after Close, the next round fails at once, and no transaction asks for another
	}
}

// report logs a problem that only the program's operator can solve, unless it was the last one of the index too.
func (u *indexUpkeep) report(t *untypedTable, index string, problem error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if problem == nil {
		delete(u.reported, index)
		return
	}
	if u.reported[index] == problem.Error() {
		return
	}
	if u.reported == nil {
		u.reported = map[string]string{}
	}
	u.reported[index] = problem.Error()
	databaseOf(t.db).logger().Error("row cannot be indexed", "table", t.name, "error", problem)
}

// await is for a query that has found too many rows without entries. It returns the error that makes the transaction
// run again if a round succeeds soon.
func (u *indexUpkeep) await(tx *Tx, t *untypedTable, x *index) error {
	incomplete := func(reason string) error {
		return fmt.Errorf("db: table %q: index %q: %w: %s", t.name, x.name, ErrIndexIncomplete, reason)
	}
	ended := u.start(t)
	if ended == nil {
		return incomplete(remedyIndexVersion)
	}
	ctx, cancel := context.WithTimeout(tx.ctx, upkeepWait)
	defer cancel()
	late := ended.Wait(ctx)
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.failure != nil:
		return incomplete(u.failure.Error())
	case late != nil:
		return incomplete("rows are being indexed in the background: try again later")
	case u.reported[x.name] != "":
		return incomplete(u.reported[x.name])
	}
	return fmt.Errorf("%w: rows have been indexed since", errViewOver)
}

// keepIndexes is one round.
func (t *untypedTable) keepIndexes(ctx context.Context, at occasion) error {
	if err := t.buildIndexes(ctx, at); err != nil {
		return err
	}
	r := t.newest.Load()
	for i := range r.Indexes {
		s := &r.Indexes[i]
		x := t.functionFor(s)
		if x == nil {
			if err := t.dropIfAbandoned(ctx, s); err != nil {
				return err
			}
			continue
		}
		w := indexWork{x, *s, t.keysOf(s)}
		if err := t.indexPending(ctx, w, false); err != nil {
			return err
		}
		if !t.mayHaveUnchecked() {
			continue
		}
		switch leaderless, err := t.checkRows(ctx, w); {
		case err != nil:
			return err
		case leaderless && at == atRound:
			return t.keepIndexes(ctx, atBacklog)
		}
	}
	return nil
}

// dropIfAbandoned removes an index of which one of the first pending rows is old.
func (t *untypedTable) dropIfAbandoned(ctx context.Context, s *storedIndex) error {
	d := databaseOf(t.db)
	var abandoned bool
	err := d.view(ctx, func(tx *Tx) error {
		abandoned = false
		seen := 0
		return t.keysOf(s).eachPending(tx, nil, func(_, stamp []byte) bool {
			abandoned = ageOf(stamp) > abandonedAfter
			seen++
			return !abandoned && seen < indexBatch
		})
	})
	if err != nil || !abandoned {
		return err
	}
	d.logger().Info("index is removed: no node has declared it for a day", "table", t.name, "index", s.Name)
	return t.dropIndexes(ctx, func(other storedIndex) bool { return other.ID == s.ID })
}
