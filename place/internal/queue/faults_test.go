// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/place/internal/store"
)

var errInjected = errors.New("injected fault")

// outcome is how a commit ends.
type outcome string

const (
	succeeds  outcome = "succeeds"
	refused   outcome = "refused"    // it fails, and writes nothing
	replyLost outcome = "reply lost" // it fails, but has taken effect
)

// eachFailure runs a test for both ways in which a commit fails.
func eachFailure(t *testing.T, test func(*testing.T, *database, outcome)) {
	for _, failure := range []outcome{refused, replyLost} {
		t.Run(string(failure), func(t *testing.T) {
			withDatabase(t, func(t *testing.T, d *database) { test(t, d, failure) })
		})
	}
}

// faultyRows injects faults between a shard and the database.
type faultyRows struct {
	store.Rows

	scanned atomic.Int64 // rows

	mu        sync.Mutex
	moves     []outcome // of the next commits that delete a row
	badReads  int
	afterRead func() // runs once, between the next read and its return
}

// injectFaults wraps the rows of a shard. Package store has no seam for that, so it sets the field by reflection.
func injectFaults(t *testing.T, shard *store.Shard) *faultyRows {
	t.Helper()
	rows, err := shard.Rows()
	must(t, err)
	field := reflect.ValueOf(shard).Elem().FieldByName("rows")
	if !field.IsValid() || field.Type() != reflect.TypeFor[store.Rows]() {
		t.Fatal("store.Shard has no field rows of type store.Rows: update injectFaults")
	}
	faulty := &faultyRows{Rows: rows}
	*(*store.Rows)(field.Addr().UnsafePointer()) = faulty
	return faulty
}

// failMoves sets the outcomes of the next commits that delete a row.
func (r *faultyRows) failMoves(outcomes ...outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.moves = outcomes
}

// failReads makes the next n reads fail.
func (r *faultyRows) failReads(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.badReads = n
}

// stallRead keeps the next read from returning its result until resume is called.
func (r *faultyRows) stallRead(t *testing.T) (resume func()) {
	stalled, resume := context.WithCancel(t.Context())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.afterRead = func() { <-stalled.Done() }
	return resume
}

func (r *faultyRows) endRead(err error) error {
	r.mu.Lock()
	after := r.afterRead
	r.afterRead = nil
	if r.badReads > 0 {
		r.badReads--
		err = errInjected
	}
	r.mu.Unlock()
	if after != nil {
		after()
	}
	return err
}

func (r *faultyRows) Get(ctx context.Context, k store.Key) ([]byte, bool, error) {
	value, ok, err := r.Rows.Get(ctx, k)
	if err := r.endRead(err); err != nil {
		return nil, false, err
	}
	return value, ok, nil
}

func (r *faultyRows) Scan(ctx context.Context, from store.Key, limit int) ([]store.Row, error) {
	rows, err := r.Rows.Scan(ctx, from, limit)
	r.scanned.Add(int64(len(rows)))
	if err := r.endRead(err); err != nil {
		return nil, err
	}
	return rows, nil
}

func (r *faultyRows) Commit(writes []store.Row, done func(error)) {
	r.commit(r.Rows.Commit, writes, done)
}

func (r *faultyRows) CommitLater(writes []store.Row, done func(error)) {
	r.commit(r.Rows.CommitLater, writes, done)
}

func (r *faultyRows) commit(apply func([]store.Row, func(error)), writes []store.Row, done func(error)) {
	fail := func(error) { done(errInjected) }
	switch r.nextOutcome(writes) {
	case succeeds:
		apply(writes, done)
	case refused:
		apply(nil, fail)
	case replyLost:
		apply(writes, fail)
	}
}

func (r *faultyRows) nextOutcome(writes []store.Row) outcome {
	r.mu.Lock()
	defer r.mu.Unlock()
	deletes := slices.ContainsFunc(writes, func(w store.Row) bool { return w.Delete })
	if !deletes || len(r.moves) == 0 {
		return succeeds
	}
	next := r.moves[0]
	r.moves = r.moves[1:]
	return next
}
