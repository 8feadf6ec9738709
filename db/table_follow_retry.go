// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// maxFollowRead bounds one read of a follower, even if it makes progress.
	maxFollowRead = time.Hour
	// followWarnAfter is how long reads must fail before that is logged. It is logged again every followWarnEvery.
	followWarnAfter, followWarnEvery = 30 * time.Second, time.Minute
)

var errStalled = errors.New("the read made no progress")

// retries is what a follower remembers of its last reads of one part.
type retries struct {
	timeout  time.Duration // for the progress of the next read; less than patience means patience
	failures int           // in a row
	warnAt   time.Time     // valid if failures > 0
}

// try calls read once. It cancels a read that has not called progress for a while, so a large table has the time that
// it needs. If the read is to be repeated, try returns again after a backoff.
func (f *follower) try(
	ctx context.Context, r *retries, read func(ctx context.Context, progress func()) error,
) (again bool, err error) {
	d, began := databaseOf(f.table.db), time.Now()
	r.timeout = max(r.timeout, patience)
	stalled, err := readUntilStalled(ctx, r.timeout, read)
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case err == nil: // the next read is probably as slow as this one
		*r = retries{timeout: min(r.timeout, 2*time.Since(began))}
		return false, nil
	case stalled: // the network or the server may be slow
		err = fmt.Errorf("%w for %v: %w", errStalled, r.timeout, err)
		r.timeout = min(2*r.timeout, maxFollowRead)
	case !isOutage(err):
		return false, err
	}
	if r.failures == 0 {
		r.warnAt = began.Add(followWarnAfter)
	}
	if now := time.Now(); !now.Before(r.warnAt) {
		r.warnAt = now.Add(followWarnEvery)
		d.logger().Warn("db: cannot read a followed table, retrying",
			"table", f.table.name, "attempts", r.failures+1, "error", err)
	}
	r.failures++
	return true, d.rest(ctx, journalBackoff(r.failures-1))
}

// readUntilStalled calls read, and cancels it after a whole interval in which it has not called progress.
func readUntilStalled(
	ctx context.Context, interval time.Duration, read func(ctx context.Context, progress func()) error,
) (stalled bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, maxFollowRead) // without a deadline, a view would have the default one
	defer cancel()
	var progressed atomic.Bool
	go func() { // exits with ctx
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				if !progressed.Swap(false) {
					cancel()
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	err = read(ctx, func() { progressed.Store(true) })
	return ctx.Err() != nil, err
}

// isOutage reports whether a read that has failed may succeed later.
func isOutage(err error) bool {
	if errors.Is(err, ErrDead) {
		return !errors.Is(err, ErrDamaged)
	}
	return errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrConflict) || errors.Is(err, errSnapshotLost)
}
