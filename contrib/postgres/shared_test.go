// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/place"
)

// rowWriter commits one row, directly on an engine.
type rowWriter struct {
	external.Engine
	t    *testing.T
	next external.Commit
}

var privateKey = external.Key{Table: 9999, Bytes: []byte("private key")}

func prepareEngine(t *testing.T, url string) (external.Engine, error) {
	e, err := engine.Open(url, "bank")
	check(t, err)
	t.Cleanup(e.Close)
	_, err = e.Prepare(t.Context())
	return e, err
}

func newRowWriter(t *testing.T, url string) *rowWriter {
	t.Helper()
	e, err := prepareEngine(t, url)
	check(t, err)
	session, err := e.NewSession(t.Context())
	check(t, err)
	return &rowWriter{e, t, external.Commit{Session: session}}
}

func (w *rowWriter) write(value string, statements ...external.Statement) error {
	w.next.Seq++
	w.next.Puts, w.next.Statements = []external.Put{{Key: privateKey, Value: []byte(value)}}, statements
	out, err := w.Commit(w.t.Context(), &w.next)
	if out.Verdict == external.Committed {
		w.next.Applied = w.next.Seq
	}
	return err
}

func (w *rowWriter) expect(want string) {
	w.t.Helper()
	if row, err := w.Get(w.t.Context(), privateKey); err != nil || string(row.Value) != want {
		w.t.Fatalf("the row has %q, want %q: %v", row.Value, want, err)
	}
}

// recordLocks is a trigger function that stores the advisory locks of its transaction in the table locks.
const recordLocks = `CREATE FUNCTION record_locks() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO public.locks
	SELECT classid || '/' || objid FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid(); RETURN NULL; END $$`

func TestSchemasAreSeparate(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	query(t, s.Postgres, `CREATE SCHEMA staging; CREATE SCHEMA "Ann's @\"; CREATE TABLE locks (id text PRIMARY KEY)`)
	schemas := []string{"public", "staging", `Ann's @\`}
	in := func(schema string) *rowWriter { return newRowWriter(t, s.URL+"&banyan_schema="+url.PathEscape(schema)) }
	in("public")
	if _, err := prepareEngine(t, s.URL+"&search_path=staging,public"); !strings.Contains(fmt.Sprint(err), "banyan_schema=public") {
		t.Errorf("tables in a later schema of the path: %v", err)
	}
	query(t, s.Postgres, recordLocks)
	for _, schema := range schemas {
		check(t, in(schema).write(schema, external.Statement{SQL: `CREATE TRIGGER locks AFTER INSERT ON "` + schema +
			`".banyan_bank_rows FOR EACH ROW EXECUTE FUNCTION public.record_locks()`}))
	}
	if query(t, s.Postgres, "SELECT count(*) FROM locks") == "0" {
		t.Error("no locks were recorded")
	}
	for _, schema := range schemas {
		in(schema).expect(schema)
	}
	newRowWriter(t, s.URL+"&search_path=staging,public").expect("staging")

	query(t, s.Postgres, "CREATE SCHEMA AUTHORIZATION current_user; ALTER SCHEMA staging RENAME TO renamed")
	newRowWriter(t, s.URL).expect("public")
	check(t, in("renamed").write("renamed"))
	in("renamed").expect("renamed")
}

func TestStoreInSchemas(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	query(t, s.Postgres, "CREATE SCHEMA staging")
	pool, err := pgxpool.New(t.Context(), s.URL+"&search_path=staging,public&default_query_exec_mode=simple_protocol")
	check(t, err)
	defer pool.Close()
	for _, table := range []string{"public.carts", "staging.carts"} {
		store, err := New(t.Context(), pool, table)
		check(t, err)
		if state, err := store.Load(t.Context(), "ann", 1); state != nil || err != nil {
			t.Fatalf("%s: %v, %v", table, state, err)
		}
		check(t, store.Save(t.Context(), "ann", 1, place.State{Data: []byte("{}"), Reminders: []place.Reminder{{Name: "pay"}}}))
		if _, err := New(t.Context(), pool, "carts"); (err != nil) != (table == "public.carts") {
			t.Errorf("without a schema, after creating %s: %v", table, err)
		}
	}
}

// Running commits hold the locks of the function that the tables have, so each later function must take the same.
func TestLockIDsAreKept(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ name, sample, want string }{
		{"new tables", "", "commit_2|t"},
		{"schema 1", "testdata/schema-1.sql", "commit_1|f\ncommit_2|f"},
		{"schema 2", "testdata/schema-2.sql", "commit_1|t\ncommit_2|t"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := pgtest.New(t)
			if test.sample != "" {
				loadSample(t, s, test.sample)
			}
			expect := func(schema, want string) {
				t.Helper()
				check(t, newRowWriter(t, s.URL+"&banyan_schema="+schema).write(schema))
				got := query(t, s.Postgres, `SELECT right(proname, 8), strpos(prosrc, '::regclass::bigint << 31') > 0
					FROM pg_proc WHERE proname LIKE 'banyan_bank_commit%' ORDER BY 1`)
				if got != want {
					t.Errorf("in %s, the functions and whether their locks have the table's OID: got %q, want %q", schema, got, want)
				}
			}
			expect("public", test.want)

			// After a rename the function is created again, and only its predecessor shows which locks to take.
			query(t, s.Postgres, "DROP FUNCTION IF EXISTS banyan_bank_commit_1; ALTER SCHEMA public RENAME TO renamed")
			expect("renamed", test.want[strings.Index(test.want, "commit_2"):])
		})
	}
}

func TestMigrationNeedsTheOwner(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	loadSample(t, s, "testdata/schema-1.sql")
	query(t, s.Postgres, `CREATE ROLE app LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC;
		GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app;
		GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO app`)
	if _, err := prepareEngine(t, s.URL+"&user=app"); !strings.Contains(fmt.Sprint(err), "with the role that owns them") {
		t.Errorf("a role that may not migrate: %v", err)
	}
	_, err := prepareEngine(t, s.URL)
	check(t, err)
	conformance.Start(t, at(s.URL+"&user=app"), 1).Verify()
}

func TestServerLogHasNoValues(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t, "logging_collector=on")
	w := newRowWriter(t, s.URL)
	query(t, s.Postgres, "ALTER TABLE banyan_bank_rows RENAME TO hidden")
	_, getErr := w.Get(t.Context(), privateKey)
	_, _, scanErr := w.Scan(t.Context(), external.Range{From: privateKey.Bytes, To: privateKey.Bytes}, false, 1, 1)
	if w.write("private state") == nil || getErr == nil || scanErr == nil {
		t.Fatal("a request did not fail")
	}
	conformance.Eventually(t, func() error {
		log := query(t, s.Postgres, "SELECT pg_read_file('log/' || name) FROM pg_ls_logdir()")
		if !strings.Contains(log, "commit_2($1") || strings.Contains(log, "private ") || strings.Contains(log, fmt.Sprintf("%x", "private")) {
			return errors.New(log)
		}
		return nil
	})
}

func TestCommitWithStatements(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	query(t, s.Postgres, "CREATE TABLE own (n int CHECK (n > 0) UNIQUE DEFERRABLE INITIALLY DEFERRED)")
	insert := func(args ...any) external.Statement {
		s, err := untypedStatement("INSERT INTO own VALUES ($1) RETURNING n", args)
		check(t, err)
		return s
	}
	w := newRowWriter(t, s.URL)
	check(t, w.write("first", insert(1)))
	for _, test := range []struct {
		second external.Statement
		index  int
	}{{insert(0), 1}, {insert(), 1}, {insert("text"), 1}, {external.Statement{SQL: "nonsense"}, 1}, {insert(1), -1}} {
		err := w.write("failed", insert(2), test.second)
		if e, ok := errors.AsType[*external.StatementError](err); !ok || e.Index != test.index {
			t.Errorf("%v: got %#v, want the index %d", test.second, err, test.index)
		}
	}
	w.next.Reads = []external.Row{{Key: privateKey, Version: 1}}
	check(t, w.write("conflict", insert(3)))
	w.expect("first")
	if got := query(t, s.Postgres, "SELECT n FROM own"); got != "1" {
		t.Errorf("the table has %q", got)
	}
}

func TestHalfSentRequestDoesNotBlockCommits(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	w := newRowWriter(t, s.URL)
	conn, err := pgconn.Connect(t.Context(), s.URL+"&application_name=banyan_bank")
	check(t, err)
	defer conn.Close(t.Context())
	for _, m := range []pgproto3.FrontendMessage{&pgproto3.Parse{Query: "UPDATE banyan_bank_sessions SET used = now()"},
		&pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Flush{}} {
		conn.Frontend().Send(m)
	}
	check(t, conn.Frontend().Flush())
	_, err = conn.ReceiveMessage(t.Context())
	check(t, err)
	check(t, w.write("after"))
	w.expect("after")
}
