// SPDX-License-Identifier: Apache-2.0

package host

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
)

const (
	// followerTicks is how long Truncate waits for reachable followers. One that is still behind then needs a snapshot.
	followerTicks = 100
	// truncatePoll is how often Truncate checks whether it can proceed.
	truncatePoll = 20 * time.Millisecond
)

// Truncate flushes the state and durably removes from all logs the entries that were applied before the call,
// regardless of Config.KeepEntries. A leader first waits until its reachable followers have these entries. Truncate
// fails if a replica is refused, because such a replica no longer applies deletions.
func (h *Host) Truncate(ctx context.Context) error {
	var t truncation
	for {
		result := make(chan error, 1)
		var pending bool // written before the send on result
		if !h.Do(func(c *Core) { c.truncate(&t, func(again bool, err error) { pending = again; result <- err }) }) {
			return ErrStopped
		}
		select {
		case err := <-result:
			if err != nil || !pending {
				return err
			}
		case <-h.done:
			return ErrStopped
		case <-ctx.Done():
			return ctx.Err()
		}
		if !backoff.Sleep(ctx, truncatePoll) {
			return ctx.Err()
		}
	}
}

// truncation is the progress of one call of Truncate. It belongs to the core's goroutine.
type truncation struct {
	targets  map[*replica]uint64 // the index to truncate to; nil before the first attempt
	deadline uint64              // the tick at which the wait for followers expires
}

// truncate makes one attempt. It calls done once, unless the core fails first.
func (c *Core) truncate(t *truncation, done func(again bool, err error)) {
	if c.err != nil {
		done(false, ErrStopped)
		return
	}
	if t.targets == nil {
		t.targets, t.deadline = map[*replica]uint64{}, c.ticks+followerTicks
		for _, r := range c.order {
			t.targets[r] = r.applied.Index
		}
	}
	if wait, err := c.truncationBlocked(t); wait || err != nil {
		done(wait, err)
		return
	}
	c.Flush(func() {
		if wait, err := c.truncationBlocked(t); wait || err != nil {
			done(wait, err)
			return
		}
		var last *replica
		for _, r := range c.order {
			if to, ok := t.targets[r]; ok {
				c.cutTo(r, min(to, r.durable))
				last = r
			}
		}
		if last == nil {
			done(false, nil)
			return
		}
		// Writes become durable in order, so this empty one completes after all truncations.
		c.write(&item{r: last, then: func() { done(false, nil) }})
	})
}

// truncationBlocked reports whether a replica is being destroyed, is installing a snapshot, or leads a reachable
// follower that lacks entries up to its target.
func (c *Core) truncationBlocked(t *truncation) (wait bool, err error) {
	for _, r := range c.order {
		to, ok := t.targets[r]
		switch {
		case !ok: // created after the call
		case r.ending, r.paused:
			wait = true
		case r.rn == nil:
			return false, fmt.Errorf("the replica of group %d is refused: %s", r.group, r.why)
		case c.taken(r) < to && c.ticks < t.deadline:
			wait = true
		}
	}
	return wait, nil
}
