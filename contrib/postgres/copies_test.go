// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
	"github.com/banyan-go/banyan/service"
)

func awaitRows(t *testing.T, s *sqlserver.Postgres, sql, want string) {
	t.Helper()
	conformance.Eventually(t, func() error {
		if got, err := s.Query(sql); err != nil || got != want {
			return fmt.Errorf("%s: got %q, want %q: %v", sql, got, want, err)
		}
		return nil
	})
}

func wantStartRefused(t *testing.T, url, remedy string) string {
	t.Helper()
	node, err := service.Open(t.Context(), "bank", append(conformance.NodeArgs(t), "-postgres", url), Backend())
	if err == nil {
		check(t, node.Close())
	}
	if !strings.Contains(fmt.Sprint(err), remedy) {
		t.Fatalf("got %v, want a refusal with %q", err, remedy)
	}
	return err.Error()
}

// resume starts a node on a copy in which ann has 5 cents, and checks that tokens and versions rise.
func resume(t *testing.T, s *sqlserver.Postgres, token uint64) *conformance.Cluster {
	t.Helper()
	stored := query(t, s, "SELECT max(version) FROM banyan_bank_rows")
	c := conformance.Start(t, at(sqlserver.URL("postgres", s.Port)), 1)
	deposit(t, c, 0, 1, 6)
	if now := c.Token("resumed"); now <= token {
		t.Errorf("token %d after %d", now, token)
	}
	awaitRows(t, s, "SELECT max(version) > "+stored+" FROM banyan_bank_rows WHERE name = 'ann'", "t")
	return c
}

// The original keeps running, as production does while staging uses a copy.
func TestStartOnACopy(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"dump", "base backup", "point in time"} {
		t.Run(method, func(t *testing.T) {
			if method != "dump" {
				needs.Nightly(t)
			}
			t.Parallel()
			s := pgtest.New(t, "wal_keep_size=256MB")
			original := conformance.Start(t, at(s.URL), 1)
			original.StopAll()
			original.StartAll() // under another name than the node on the copy
			var clone *sqlserver.Postgres
			var err error
			start := func() error { return nil }
			switch method {
			case "dump":
				deposit(t, original, 0, 5, 5)
				clone = pgtest.New(t).Postgres
				err = s.DumpTo(sqlserver.URL("postgres", clone.Port))
			case "base backup":
				deposit(t, original, 0, 5, 5)
				clone, err = s.BaseBackup()
				start = clone.Start
			default:
				clone, err = s.BaseBackup()
				deposit(t, original, 0, 5, 5)
				query(t, s.Postgres, "SELECT pg_create_restore_point('five')")
				start = func() error { return clone.Recover(s.Postgres, "five") }
			}
			check(t, err)
			query(t, s.Postgres, "SELECT max(nextval('banyan_bank_versions')) FROM generate_series(1, 10000)")
			deposit(t, original, 0, 100, 105)
			check(t, start())
			query(t, clone, "UPDATE banyan_bank_leases SET expires = now() + interval '2s'") // however long the copy took
			token := original.Token("lost")
			c := resume(t, clone, token)
			deposit(t, original, 0, 1, 106)
			if peers := c.Nodes[0].Node.Nodes(); len(peers) > 0 {
				t.Errorf("the node on the copy is connected to %v", peers)
			}
		})
	}
}

func TestIdleNodeNoticesRewind(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	backup, err := s.Standby()
	check(t, err)
	c := conformance.Start(t, at(sqlserver.URL("postgres", s.Port, backup.Port)), 1, "-postgres-lease", "5m", "-log-level", "error")
	deposit(t, c, 0, 5, 5)
	awaitRows(t, backup, "SELECT state->>'Balance' FROM banyan_bank_entities WHERE key = 'ann'", "5")
	backup.Stop()
	deposit(t, c, 0, 100, 105)
	token, lease := c.Token("lost"), query(t, s.Postgres, "SELECT id FROM banyan_bank_leases")
	s.Crash()
	check(t, errors.Join(backup.Start(), backup.Promote()))
	awaitRows(t, backup, "SELECT id > "+lease+" FROM banyan_bank_leases", "t")
	deposit(t, c, 0, 0, 5)
	if now := c.Token("resumed"); now <= token {
		t.Errorf("token %d after %d", now, token)
	}
}

// Every admission raises the tokens. That must not change those of held names, or grow a row.
func TestTokensSurviveAdmissions(t *testing.T) {
	needs.Nightly(t)
	t.Parallel()
	s := pgtest.New(t)
	c := conformance.Start(t, at(s.URL), 1, "-postgres-lease", "1m")
	token := c.Token("held")
	for range 70 {
		query(t, s.Postgres, "UPDATE banyan_bank_leases SET address = ''") // saves the wait for a renewal
		e, err := engine.Open(s.URL, "bank")
		check(t, err)
		start := friend.Of[db.DB]().StartExternal
		d, err := start(t.Context(), banyantest.Node(t, banyantest.NoLeakCheck()), external.Options{Engine: e, Lease: time.Minute})
		check(t, err)
		check(t, d.Close())
	}
	if h, err := c.Nodes[0].Placer.Names().WhereIsStrict(c.On(0), "held"); h.Token != token || err != nil {
		t.Errorf("token %d, was %d: %v", h.Token, token, err)
	}
	awaitRows(t, s.Postgres, "SELECT length(value) < 300 FROM banyan_bank_rows WHERE table_id = 46", "t")
}

func TestLogicalReplication(t *testing.T) {
	needs.Nightly(t)
	t.Parallel()
	s, next := pgtest.New(t, "wal_level=logical"), pgtest.New(t, "wal_retrieve_retry_interval=100ms")
	c := conformance.Start(t, at(s.URL), 1)
	check(t, s.DumpTo(next.URL, "--schema-only"))
	query(t, s.Postgres, "CREATE PUBLICATION move FOR ALL TABLES")
	query(t, next.Postgres, "CREATE SUBSCRIPTION move CONNECTION '"+s.URL+"' PUBLICATION move")
	awaitRows(t, next.Postgres, "SELECT DISTINCT srsubstate FROM pg_subscription_rel", "r")
	wantStartRefused(t, next.URL, "DROP SUBSCRIPTION")
	deposit(t, c, 0, 5, 5)
	token := c.Token("moved")
	c.StopAll()
	end := query(t, s.Postgres, "SELECT pg_current_wal_lsn()")
	awaitRows(t, s.Postgres, "SELECT confirmed_flush_lsn >= '"+end+"' FROM pg_replication_slots WHERE slot_name = 'move'", "t")
	query(t, next.Postgres, "DROP SUBSCRIPTION move")
	resume(t, next.Postgres, token)
}

func TestSequenceFarBehind(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	c := conformance.Start(t, at(s.URL), 1)
	query(t, s.Postgres, "SELECT setval('banyan_bank_versions', 5000000000)")
	deposit(t, c, 0, 5, 5)
	token := c.Token("before")
	c.StopAll()
	query(t, s.Postgres, `ALTER SEQUENCE banyan_bank_versions RESTART; CREATE ROLE app LOGIN;
		GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app; GRANT USAGE ON banyan_bank_versions TO app`)
	limited := strings.Replace(s.URL, "test@", "app@", 1)
	wantStartRefused(t, limited, "SELECT setval(")
	resume(t, s.Postgres, token).StopAll()
	deposit(t, conformance.Start(t, at(limited), 1), 0, 1, 7)
}

func TestMajorUpgrade(t *testing.T) {
	needs.Nightly(t)
	if sqlserver.NewerPrograms() == "" {
		t.Skip("set BANYAN_TEST_POSTGRES_NEW to the bin directory of a later PostgreSQL")
	}
	t.Parallel()
	s := pgtest.New(t)
	c := conformance.Start(t, at(s.URL), 1)
	deposit(t, c, 0, 5, 5)
	token := c.Token("before")
	c.StopAll()
	next, err := s.Upgrade()
	check(t, err)
	query(t, next, "ANALYZE")
	resume(t, next, token)
}

// TestRecipes runs the SQL of the manual.
func TestRecipes(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t, "wal_level=logical")
	c := conformance.Start(t, at(s.URL), 1)
	deposit(t, c, 0, 5, 5)
	page, err := os.ReadFile("../../docs/postgres.md")
	check(t, err)
	for _, block := range regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		for statement := range strings.Lines(block[1]) {
			query(t, s.Postgres, strings.ReplaceAll(statement, "shop", "bank"))
		}
	}
	query(t, s.Postgres, "SELECT pg_create_logical_replication_slot('consumer', 'pgoutput')")
	deposit(t, c, 0, 100, 105)
	awaitRows(t, s.Postgres, `SELECT count(*) > 0 FROM pg_logical_slot_peek_binary_changes('consumer', NULL, NULL,
		'proto_version', '1', 'publication_names', 'bank_states') WHERE position('"Balance": 105' IN data) > 0`, "t")
	c.StopAll()
	query(t, s.Postgres, "ALTER TABLE banyan_bank_rows REPLICA IDENTITY DEFAULT")
	wantStartRefused(t, s.URL, "REPLICA IDENTITY FULL")
}
