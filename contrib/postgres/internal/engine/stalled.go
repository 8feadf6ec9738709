// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// A request is several messages. If the network fails between two of them, the server waits for the rest with the locks
// that it has taken, and none of its timeouts applies. So a node whose own write is slow ends such transactions.

// stallTime is how long a write waits before it looks for stalled transactions, and between two such checks.
const stallTime = time.Second

// terminateStalled affects only connections of this service that are in the middle of a request.
const terminateStalled = `SELECT pg_terminate_backend(a.pid) FROM pg_catalog.pg_stat_activity a
	WHERE a.datname = current_database() AND a.usename = session_user AND a.application_name = current_setting('application_name')
		AND a.state = 'active' AND a.wait_event = 'ClientRead' AND a.query_start < now() - interval '2 seconds'
		AND EXISTS (SELECT FROM pg_catalog.pg_locks l WHERE l.pid = a.pid
			AND l.relation IN (to_regclass('@rows'), to_regclass('@sessions'), to_regclass('@leases')))`

// countStandbyWaits finds the other common cause of a slow write.
const countStandbyWaits = `SELECT count(*) FROM pg_catalog.pg_stat_activity
	WHERE wait_event = 'SyncRep' AND query_start < now() - interval '500 milliseconds'`

// standbyMemory spans several checks, because each finds only the commits that are waiting at its moment.
const standbyMemory = 10 * stallTime

// stallWatch is the state of the search for stalled transactions.
type stallWatch struct {
	sql         atomic.Pointer[string] // terminateStalled with its names; nil before Prepare, and on CockroachDB
	checked     atomic.Pointer[time.Time]
	suspected   atomic.Bool               // a write has timed out, perhaps before stallTime
	standbyWait atomic.Pointer[time.Time] // when a commit was last seen waiting for a standby
}

func (w *stallWatch) awaitsStandby() bool {
	seen := w.standbyWait.Load()
	return seen != nil && time.Since(*seen) < standbyMemory
}

// watchWrite begins to watch a write. The caller passes its error to done.
func (e *Engine) watchWrite(ctx context.Context) (done func(error)) {
	ctx, cancel := context.WithCancel(ctx)
	if e.stalls.suspected.Swap(false) {
		e.closing.Go(func() { e.endStalled(context.WithoutCancel(ctx)) })
	}
	e.closing.Add(1)
	timer := time.AfterFunc(stallTime, func() {
		defer e.closing.Done()
		for ctx.Err() == nil {
			e.endStalled(ctx)
			select {
			case <-ctx.Done():
			case <-time.After(stallTime):
			}
		}
	})
	return func(err error) {
		if err != nil && (pgconn.Timeout(err) || code(err) == lockNotAvailable || code(err) == queryCanceled) {
			e.stalls.suspected.Store(true)
		}
		cancel()
		if timer.Stop() {
			e.closing.Done()
		}
	}
}

// endStalled uses a connection of its own, because all those of the pools may be waiting.
func (e *Engine) endStalled(ctx context.Context) {
	now, last := time.Now(), e.stalls.checked.Load()
	sql := e.stalls.sql.Load()
	if sql == nil || last != nil && now.Sub(*last) < stallTime || !e.stalls.checked.CompareAndSwap(last, &now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*connectTime)
	defer cancel()
	config := e.pool.Config().ConnConfig
	if e.connector.configure(ctx, config) != nil {
		return // the write reports that
	}
	conn, err := pgconn.ConnectConfig(ctx, &config.Config)
	if err != nil {
		return // the write reports an outage
	}
	defer conn.Close(ctx)
	_ = conn.Exec(ctx, *sql).Close() // the next slow write tries again
	results, _, err := exchange(ctx, conn, []statement{{sql: countStandbyWaits}})
	if waiting, _ := single(results, err); waiting > 0 {
		e.stalls.standbyWait.Store(&now)
	}
}
