// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/needs"
)

func TestStatementsRunAtTheDefaultIsolationLevel(t *testing.T) {
	t.Parallel()
	s := startTills(t, "default_transaction_isolation=serializable")
	const book = `INSERT INTO notes (note) SELECT $1::text FROM pg_sleep(0.1) WHERE NOT EXISTS (SELECT FROM notes WHERE note = $1)`
	var calls sync.WaitGroup
	for i := range 3 {
		calls.Go(func() {
			if err := s.exec(fmt.Sprint("guest", i), book, "room"); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	s.awaitNotes("room")

	for i := range 16 { // Banyan's own rows must not make unrelated turns fail
		calls.Go(func() {
			for n := range 10 {
				if err := s.exec(fmt.Sprint("till", i), "INSERT INTO seats VALUES ($1)", fmt.Sprint(i, "/", n)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	calls.Wait()
	s.wantSales("till0", 10)
}

// Above READ COMMITTED the snapshot is older than the locks of the commit, and must not hide a new fence.
func TestCommitSeesChangeAfterItsSnapshot(t *testing.T) {
	t.Parallel()
	server := pgtest.New(t, "default_transaction_isolation=repeatable read")
	e, err := engine.Open(server.URL, "bank")
	check(t, err)
	defer e.Close()
	_, err = e.Prepare(t.Context())
	check(t, err)
	commit := func(c external.Commit) (external.Outcome, error) {
		session, err := e.NewSession(t.Context())
		if err != nil {
			return external.Outcome{}, err
		}
		c.Session, c.Seq = session, 1
		return e.Commit(t.Context(), &c)
	}
	fence := external.Key{Table: 1, Bytes: []byte("fence")}
	renew := external.Commit{Puts: []external.Put{{Key: fence, Value: []byte{1}}}}
	first, err := commit(renew)
	check(t, err)

	var stale sync.WaitGroup
	stale.Go(func() {
		out, err := commit(external.Commit{
			Reads:      []external.Row{{Key: fence, Version: first.Version}},
			Puts:       []external.Put{{Key: external.Key{Table: 1, Bytes: []byte("state")}, Value: []byte{1}}},
			Statements: []external.Statement{{SQL: "SELECT pg_sleep(1.5)"}},
		})
		if e, _ := errors.AsType[*pgconn.PgError](err); e == nil || e.Code != "40001" { // it is too slow to be repeated
			t.Errorf("got %+v, %v, want a serialization failure", out, err)
		}
	})
	conformance.Eventually(t, func() error {
		if query(t, server.Postgres, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "0" {
			return errors.New("the statement has not begun")
		}
		return nil
	})
	_, err = commit(renew)
	check(t, err)
	stale.Wait()
}

func TestSerializationFailureReachesItsCaller(t *testing.T) {
	t.Parallel()
	s := startTills(t)
	query(t, s.server.Postgres, `CREATE FUNCTION stale() RETURNS int LANGUAGE plpgsql AS 'BEGIN RAISE ''stale'' USING ERRCODE = ''40001''; END'`)
	err := s.exec("a", "SELECT stale()")
	if e := ServerError(err); e == nil || e.Code != "40001" || errors.Is(err, banyan.ErrDied) {
		t.Errorf("got %v, want 40001 as the reply", err)
	}
	s.wantSales("a", 0)
}

func TestLockedTableDelaysOnlyItsTurns(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	s := startTills(t)
	const locked = "INSERT INTO seats VALUES ($1)"
	check(t, s.exec("a", locked, "first"))
	lock := s.begin()
	_, err := lock.Exec(t.Context(), "LOCK seats")
	check(t, err)
	if e := ServerError(s.exec("a", "DELETE FROM seats WHERE seat = $1", "new to the node")); e == nil || e.Code != "55P03" {
		t.Errorf("got %v, want 55P03", e)
	}

	ctx, stop := context.WithCancel(t.Context())
	var calls sync.WaitGroup
	var refused atomic.Int32
	for i := range 60 { // more than can time out in the five seconds that a commit may wait for a slot
		calls.Go(func() {
			for ctx.Err() == nil {
				err := s.exec(fmt.Sprint("blocked", i), locked, "x")
				if e := ServerError(err); e == nil || e.Code != "55P03" {
					t.Errorf("got %v, want 55P03", err)
					return
				}
				refused.Add(1)
			}
		})
	}
	conformance.Eventually(t, func() error {
		if refused.Load() < 60 {
			return errors.New("the turns are still waiting")
		}
		return nil
	})
	for range 10 { // the statement divides by zero if it was admitted only because a blocked one has given up
		check(t, s.exec("free", "SELECT 1/(count(*) < 3)::int FROM pg_locks WHERE relation = 'seats'::regclass AND NOT granted"))
	}
	stop()
	calls.Wait()
	check(t, lock.Rollback(t.Context()))
	check(t, s.exec("a", locked, "last"))
}

func TestLockedRowFailsOnlyItsTurns(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	s := startTills(t)
	const update = "UPDATE seats SET seat = seat WHERE seat = $1"
	query(t, s.server.Postgres, "INSERT INTO seats VALUES ('locked'), ('free')")
	_, err := s.begin().Exec(t.Context(), update, "locked")
	check(t, err)
	var calls sync.WaitGroup
	for i := range 10 {
		calls.Go(func() {
			for range 2 {
				if e := ServerError(s.exec(fmt.Sprint("blocked", i), update, "locked")); e == nil || e.Code != "55P03" {
					t.Errorf("got %v, want 55P03", e)
				}
			}
		})
	}
	_ = s.exec("a", update, "locked")
	if err := s.exec("a", update, "free"); err != nil {
		t.Error(err)
	}
	calls.Wait()
}
