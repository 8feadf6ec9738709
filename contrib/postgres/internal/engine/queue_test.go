// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/external"
)

func TestWaitLeavesTimeForStatement(t *testing.T) {
	deadline := time.Now().Add(4 * time.Hour)
	ctx, cancel := context.WithDeadline(t.Context(), deadline)
	defer cancel()
	waiting, stop := forWaiting(ctx)
	defer stop()
	end, _ := waiting.Deadline()
	if left := deadline.Sub(end).Round(time.Hour); left != time.Hour {
		t.Errorf("the wait leaves %v of 4 hours, want 1 hour", left)
	}
}

// lateContext reports a deadline, but ends much later. A request that fails while it is live has left the queue.
type lateContext struct {
	context.Context
	deadline time.Time
}

func (c lateContext) Deadline() (time.Time, bool) { return c.deadline, true }

func newLateContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return lateContext{ctx, time.Now().Add(50 * time.Millisecond)}
}

// A request that gets its connection at its deadline would time out on it, which closes the connection.
func TestRequestLeavesQueueBeforeDeadline(t *testing.T) {
	opened, err := Open(pgtest.New(t).URL, "queue")
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	e := opened.(*Engine)
	for range defaultConnections {
		conn, err := e.pool.Acquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Release()
	}
	for range cap(e.snapshots) {
		e.snapshots <- struct{}{}
	}

	ctx := newLateContext(t)
	_, err = e.query(ctx, e.pool, statement{sql: "SELECT 1"})
	if !errors.Is(err, external.ErrNotApplied) || ctx.Err() != nil {
		t.Errorf("query: got %v with the context's error %v, want ErrNotApplied while the context is live", err, ctx.Err())
	}

	ctx = newLateContext(t)
	_, err = e.Snapshot(ctx, external.ForView)
	if err == nil || ctx.Err() != nil {
		t.Errorf("Snapshot: got %v with the context's error %v, want an error while the context is live", err, ctx.Err())
	}
}
