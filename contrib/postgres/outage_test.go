// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

func deposit(t *testing.T, c *conformance.Cluster, node int, cents, want int64) {
	t.Helper()
	if got, err := banyan.Call(c.On(node), c.Bank.Accounts.Of("ann"), conformance.Deposit{Cents: cents}); got != want || err != nil {
		t.Fatalf("balance %d, want %d: %v", got, want, err)
	}
}

func query(t *testing.T, s *sqlserver.Postgres, sql string) string {
	t.Helper()
	out, err := s.Query(sql)
	check(t, err)
	return out
}

func TestShortOutageIsAPause(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	c := conformance.Start(t, at(s.URL), 2, "-postgres-lease", "2m")
	deposit(t, c, 0, 5, 5)
	const leases = "SELECT id FROM banyan_bank_leases ORDER BY id"
	before := query(t, s.Postgres, leases)
	s.Crash()
	started := make(chan error)
	go func() { started <- s.Start() }()
	deposit(t, c, 1, 5, 10)
	check(t, <-started)
	if after := query(t, s.Postgres, leases); after != before {
		t.Errorf("leases %q, were %q", after, before)
	}
}

func TestLongOutage(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	c := conformance.Start(t, at(s.URL), 3, "-postgres-lease", "1s", "-log-level", "error")
	deposit(t, c, 0, 5, 5)
	s.Crash()
	name := fmt.Sprint("PostgreSQL at 127.0.0.1:", s.Port)
	for i, n := range c.Nodes {
		conformance.Eventually(t, func() error {
			ctx, cancel := context.WithTimeout(c.On(i), 300*time.Millisecond)
			defer cancel()
			_, failed := banyan.Call(ctx, c.Bank.Accounts.Of("ann"), conformance.Deposit{})
			if ready := n.Ready(t.Context()); !strings.Contains(fmt.Sprint(ready), name) || !strings.Contains(fmt.Sprint(failed), name) {
				return fmt.Errorf("readiness: %v; call: %v", ready, failed)
			}
			return nil
		})
	}
	check(t, s.Start())
	c.StartAll() // waits until they are ready
	deposit(t, c, 1, 5, 10)

	c.Stop(0)
	c.Stop(2)
	deposit(t, c, 1, 5, 15) // the last node needs no other
}

func TestUnknownOutcomesAreResolved(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	r := newRelay(t, s.Port)
	c := conformance.Start(t, at(r.url), 1, "-postgres-lease", "1m")
	deposit(t, c, 0, 1, 1)
	d := c.Nodes[0].DB
	counters, err := db.NewTable[string, int](c.On(0), d, "counters")
	check(t, err)
	const key = "marked"
	add := func(tx *db.Tx) error { return db.Add(tx, counters, key, 1) }

	deliver := r.intercept("_commit_2", key, true) // the commit is applied, and its answer is lost
	check(t, d.Update(c.On(0), add))
	check(t, deliver())
	deliver = r.intercept("_commit_2", key, false) // the commit arrives after it was given up and repeated
	check(t, d.Update(c.On(0), add))
	check(t, d.Update(c.On(0), add))
	check(t, deliver())
	if n, _, err := counters.Dirty(c.On(0), key); n != 3 || err != nil {
		t.Errorf("counted %d of 3: %v", n, err)
	}
}

func TestLostCommitsAreNoticed(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	standby, err := s.Standby()
	check(t, err)
	c := conformance.Start(t, at(sqlserver.URL("postgres", s.Port, standby.Port)), 1, "-postgres-lease", "1m", "-log-level", "error")
	deposit(t, c, 0, 5, 5)
	conformance.Eventually(t, func() error {
		if out, err := standby.Query("SELECT state->>'Balance' FROM banyan_bank_entities WHERE key = 'ann'"); out != "5" {
			return errors.Join(errors.New("the standby is behind"), err)
		}
		return nil
	})
	standby.Stop()
	deposit(t, c, 0, 100, 105) // asynchronous replication loses this
	s.Crash()
	check(t, errors.Join(standby.Start(), standby.Promote()))
	deposit(t, c, 0, 1, 6) // the entity must not go on from its memory
}

func TestEngine(t *testing.T) {
	t.Parallel()
	s, ctx := pgtest.New(t, "synchronous_commit=local"), t.Context()
	e, err := engine.Open(s.URL+"&pool_max_conns=2", "bank")
	check(t, err)
	defer e.Close()
	query(t, s.Postgres, "CREATE TABLE banyan_bank_entities ()")
	if _, err := e.Prepare(ctx); !errors.Is(err, external.ErrRefused) {
		t.Errorf("a name that is taken: %v", err)
	}
	query(t, s.Postgres, "DROP TABLE banyan_bank_entities")
	_, err = e.Prepare(ctx)
	check(t, err)
	session, err := e.NewSession(ctx)
	check(t, err)
	if out, err := e.Commit(ctx, &external.Commit{Session: session, Seq: 1, Witness: external.Witness{Session: 2, Seq: 1}}); out.Verdict != external.Forgotten {
		t.Errorf("a commit whose witness is lost: %v, %v", out, err)
	}
	for _, c := range []struct {
		peers []external.Witness
		want  external.Verdict
	}{
		{[]external.Witness{{Session: session}, {Session: 2, Seq: 1}}, external.Forgotten},
		{[]external.Witness{{Session: session, Seq: 1}}, external.Forgotten},
		{[]external.Witness{{Session: session}}, external.Committed},
	} {
		if out, err := e.Commit(ctx, &external.Commit{Session: session, Seq: 2, Peers: c.peers}); out.Verdict != c.want || err != nil {
			t.Errorf("a commit with the peers %v: got %v, %v, want %v", c.peers, out, err, c.want)
		}
	}

	backup, err := e.Snapshot(ctx, external.ForBackup) // takes the only connection for views
	check(t, err)
	names, err := e.Snapshot(ctx, external.ForLease)
	check(t, err)
	backup.Close()
	names.Close()

	query(t, s.Postgres, "INSERT INTO banyan_bank_sessions SELECT 2*i, 0, 0, 0, now() - interval '2 days' FROM generate_series(1, 1500) i")
	for more := true; more; {
		more, err = e.Sweep(ctx)
		check(t, err)
	}
	if got := query(t, s.Postgres, "SELECT count(*) FROM banyan_bank_sessions"); got != "1" {
		t.Errorf("%s sessions after the sweep", got)
	}

	s.Stop()
	s.Settings = append(s.Settings, "synchronous_standby_names=absent")
	check(t, s.Start())
	conformance.Eventually(t, func() error {
		_, err := e.Get(ctx, external.Key{})
		return err
	})
	result := make(chan error)
	go func() {
		_, err := e.Commit(ctx, &external.Commit{Session: session, Seq: 2})
		result <- err
	}()
	conformance.Eventually(t, func() error {
		if query(t, s.Postgres, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == "" {
			return errors.New("the commit does not wait for the standby")
		}
		return nil
	})
	if err := <-result; err == nil || errors.Is(err, external.ErrNotApplied) || errors.Is(err, external.ErrRefused) {
		t.Errorf("a commit that no standby has must have an unknown outcome: %v", err)
	}
}
