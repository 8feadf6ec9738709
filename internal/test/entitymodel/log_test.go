// SPDX-License-Identifier: Apache-2.0

package entitymodel

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan/place"
)

// Entry is what each turn of an account appends to its log.
type Entry struct {
	ID     string
	Result Result
}

type logged = place.Logged[Entry]

// The consumer fails one batch in failEvery.
const failEvery = 8

var (
	journal  = place.Log[Entry]("journal")
	consumer = journal.Consume("model", func(_ context.Context, batch []logged) error {
		history.Lock()
		defer history.Unlock()
		// A consumer that always succeeds is never retried, and is rarely behind when an entity is deleted or moves.
		if history.batches++; history.batches%failEvery == 0 {
			return errRefused
		}
		for _, e := range batch {
			if list := history.consumed[e.Key]; !slices.Contains(list, e) { // repeats are allowed
				history.consumed[e.Key] = append(list, e)
			}
		}
		return nil
	})
)

// follow follows a log through one node after another, each time from the last cursor.
func (r *run) follow(watching context.Context, number int) {
	key, cursor := keyName(number), ""
	for node := number; watching.Err() == nil; node++ {
		ctx, cancel := context.WithCancel(r.c.On(node % nodes))
		detach := context.AfterFunc(watching, cancel)
		for e, err := range journal.Follow(ctx, key, cursor) {
			if err == nil {
				r.mu.Lock()
				cursor, r.followed[key] = e.Cursor, append(r.followed[key], e)
				r.mu.Unlock()
			}
		}
		detach()
		cancel()
		r.c.Pass(300 * time.Millisecond)
	}
}

// checkLog checks that the consumer has had exactly the committed turns of a key, in order, and that the log and its
// follower have those of the current incarnation.
func (r *run) checkLog(ctx context.Context, c *checker, key string, list []incarnation, current Result) {
	history.Lock()
	consumed := slices.Clone(history.consumed[key])
	history.Unlock()
	missing := map[Entry]bool{}
	for _, t := range slices.Concat(list...) {
		missing[Entry{t.Op.ID, t.Result}] = true
	}
	var last logged
	for _, e := range consumed {
		now, before := e.Entry.Result, last.Entry.Result
		if !missing[e.Entry] {
			c.fail("the consumer got %v, which was not committed, or has two cursors", e)
		} else if e.Cursor <= last.Cursor || now.Turns > 1 && (now.Incarnation != before.Incarnation || now.Turns != before.Turns+1) {
			c.fail("the consumer got %v after %v", e, last)
		}
		delete(missing, e.Entry)
		last = e
	}
	if len(missing) > 0 {
		c.fail("the consumer of %s has missed %v", key, slices.Collect(maps.Keys(missing)))
		return
	}

	deleted := func(e logged) bool { return e.Entry.Result.Incarnation != current.Incarnation }
	want := slices.DeleteFunc(slices.Clone(consumed), deleted)
	if got, err := readLog(ctx, key); err != nil || !slices.Equal(got, want) {
		c.fail("the log of %s has %v, %v; the model has %v", key, got, err, want)
	}

	r.mu.Lock()
	followed, ok := r.followed[key]
	r.mu.Unlock()
	for i, e := range followed {
		if !slices.Contains(consumed, e) || i > 0 && e.Cursor <= followed[i-1].Cursor {
			c.fail("the follower got %v, which was not committed, or is out of order", e)
		}
	}
	if got := slices.DeleteFunc(slices.Clone(followed), deleted); ok && !slices.Equal(got, want) {
		c.fail("the follower of %s has %v; the model has %v", key, got, want)
	}
}

func readLog(ctx context.Context, key string) (all []logged, _ error) {
	for cursor := ""; ; {
		page, next, err := journal.Page(ctx, key, cursor, 5, place.Oldest)
		if all, cursor = append(all, page...), next; next == "" {
			return all, err
		}
	}
}
