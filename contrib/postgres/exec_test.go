// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type Till struct{ Sales int }

// runSQL counts a sale, and ignores the error of Exec.
type runSQL struct {
	SQL            string
	Delete, Remind bool
}

func (m runSQL) Call(t *Till, self *banyan.Self) (int, error) {
	if m.Remind {
		return 0, place.Remind(self, "sale", time.Now(), sellLater{m.SQL})
	}
	t.Sales++
	if m.SQL != "" {
		_ = Exec(self, m.SQL)
	}
	if m.Delete {
		return 0, place.Delete(self)
	}
	return t.Sales, nil
}

// sellLater notes a sale. Its first attempt at "flaky" is rejected.
type sellLater struct{ Note string }

func (m sellLater) Cast(t *Till, self *banyan.Self) error {
	t.Sales++
	if m.Note == "flaky" && place.Attempt(self) == 1 {
		_ = Exec(self, "SELECT 1/0")
	}
	return Exec(self, "INSERT INTO notes (note) VALUES ($1)", m.Note)
}

// failWith returns an error of the program with a text, or passes on that of a statement at another till.
type failWith struct {
	Text      string
	Temporary bool
	SQL       string
}

func (m failWith) Call(_ *Till, self *banyan.Self) (int, error) {
	switch {
	case m.SQL != "":
		_, err := banyan.Call(self, service.Use[*tillShop](self).tills.Of("other"), runSQL{SQL: m.SQL})
		return 0, fmt.Errorf("sell: %w", err)
	case m.Temporary:
		return 0, place.Temporary(errors.New(m.Text))
	}
	return 0, errors.New(m.Text)
}

func init() {
	banyan.RegisterCall[failWith]("%till_fail")
	banyan.RegisterCall[runSQL]("%till_sql")
	banyan.RegisterCast[sellLater]("%till_later")
	place.RegisterReminder[sellLater]("%till_later")
}

func newTills() *place.Kind[*Till] {
	return place.Entities("till", func(context.Context, *banyan.Self) (*Till, error) { return &Till{}, nil },
		place.Transactional(), place.Shards(1))
}

// tillShop is two nodes that reach their server through a relay.
type tillShop struct {
	t      *testing.T
	server *pgtest.Server
	relay  *relay
	nodes  [2]*service.Embedded
	tills  *place.Kind[*Till]
	single *place.Single[*Till]
	job    *place.Job[string]
}

func startTills(t *testing.T, settings ...string) *tillShop {
	s := &tillShop{t: t, server: pgtest.New(t, settings...), tills: newTills()}
	s.single = place.Singleton("main", func(context.Context, *banyan.Self) (*Till, error) { return &Till{}, nil }, place.Saved())
	s.relay = newRelay(t, s.server.Port)
	s.job = place.Jobs(t.Name(), func(ctx context.Context, note string) error {
		m := runSQL{SQL: "INSERT INTO notes (note) VALUES ('" + note + "')"}
		_, err := banyan.Call(ctx, s.tills.Of("jobs"), m, place.Once(place.JobID(ctx)))
		return err
	})
	query(t, s.server.Postgres, `CREATE TABLE seats (seat text PRIMARY KEY); CREATE TABLE notes (n serial, note text);
		CREATE TABLE tickets (seat text CONSTRAINT sold REFERENCES seats DEFERRABLE INITIALLY DEFERRED)`)
	for i := range s.nodes {
		args := append(conformance.NodeArgs(t), "-postgres", s.relay.url, "-postgres-lease", "30s", "-log-level", "error",
			"-node", fmt.Sprintf("till%d@127.0.0.1", i))
		shop := service.Provide(func(context.Context, *service.Service) (*tillShop, error) { return s, nil })
		node, err := service.Open(t.Context(), "shop", args, s.tills, s.single, s.job, shop, Backend())
		check(t, err)
		t.Cleanup(func() { node.Close() })
		conformance.Eventually(t, func() error { return node.Ready(t.Context()) })
		s.nodes[i] = node
	}
	return s
}

func (s *tillShop) on(node int) context.Context { return s.nodes[node%2].Context(s.t.Context()) }

func (s *tillShop) run(node int, key string, m runSQL) (int, error) {
	return banyan.Call(s.on(node), s.tills.Of(key), m, banyan.Timeout(time.Minute))
}

// wantSales adds a sale after the check.
func (s *tillShop) wantSales(key string, want int) {
	s.t.Helper()
	if got, err := s.run(0, key, runSQL{}); err != nil || got-1 != want {
		s.t.Errorf("%s has %d sales, want %d: %v", key, got-1, want, err)
	}
}

func (s *tillShop) awaitNotes(want string) {
	s.t.Helper()
	conformance.Eventually(s.t, func() error {
		if got := query(s.t, s.server.Postgres, "SELECT string_agg(note, ' ' ORDER BY n) FROM notes"); got != want {
			return fmt.Errorf("got the notes %q, want %q", got, want)
		}
		return nil
	})
}

func (s *tillShop) begin() pgx.Tx {
	conn, err := pgx.Connect(s.t.Context(), s.server.URL)
	check(s.t, err)
	s.t.Cleanup(func() { conn.Close(context.Background()) })
	tx, err := conn.Begin(s.t.Context())
	check(s.t, err)
	return tx
}

func TestRejectedStatementFailsOnlyItsTurn(t *testing.T) {
	t.Parallel()
	s := startTills(t)
	_, err := s.run(0, "a", runSQL{SQL: "INSERT INTO seats VALUES ('1')"})
	check(t, err)
	_, err = s.begin().Exec(t.Context(), "INSERT INTO seats VALUES ('locked')")
	check(t, err)
	for _, test := range []struct{ sql, code, constraint string }{
		{"INSERT INTO seats VALUES ('1')", "23505", "seats_pkey"},
		{"INSERT INTO tickets VALUES ('2')", "23503", "sold"},
		{"INSERT INTO seats VALUES ('locked')", "55P03", ""},
		{"INSERT INTO seats VALUES ($1)", "08P01", ""},
		{"INSERT INTO seats VALUES ('3'); COMMIT", "42601", ""},
		{"SELECT 'x`\"'::int", "22P02", ""},
	} {
		for node := range s.nodes {
			_, err := s.run(node, "a", runSQL{SQL: test.sql, Delete: node == 1})
			if e := ServerError(err); e == nil || e.Code != test.code || e.ConstraintName != test.constraint {
				t.Errorf("%s on node %d: got %v, want %s %s", test.sql, node, err, test.code, test.constraint)
			}
		}
	}
	s.wantSales("a", 1)

	// A statement runs before its commit takes any lock that others need.
	_, err = s.run(0, "a", runSQL{SQL: `SELECT 1/(count(*) = 0)::int FROM pg_locks
		WHERE pid = pg_backend_pid() AND locktype = 'advisory'`})
	check(t, err)

	for range 12 { // rejections do not count as crashes
		if _, err := banyan.Call(s.on(0), s.single, runSQL{SQL: "SELECT 1/0"}, banyan.Timeout(time.Minute)); ServerError(err) == nil {
			t.Fatalf("singleton: got %v", err)
		}
	}
	if n, err := banyan.Call(s.on(1), s.single, runSQL{SQL: "SELECT 1"}, banyan.Timeout(time.Minute)); n != 1 || err != nil {
		t.Errorf("singleton: got %d, %v", n, err)
	}

	var calls sync.WaitGroup
	for i := range 120 {
		calls.Go(func() {
			sql := []string{"SELECT 1/0", fmt.Sprintf("INSERT INTO seats VALUES ('s%d')", i), ""}[i%3]
			_, err := s.run(i/2, fmt.Sprint("b", i%2), runSQL{SQL: sql})
			if i%3 == 0 && ServerError(err) == nil || i%3 != 0 && err != nil {
				t.Errorf("%q: got %v", sql, err)
			}
		})
	}
	calls.Wait()
	s.wantSales("b0", 40)
	s.wantSales("b1", 40)
	if got := query(t, s.server.Postgres, "SELECT count(*) FROM seats"); got != "41" {
		t.Errorf("got %s seats, want 41", got)
	}
}

func TestServerErrorIgnoresQuotedRejection(t *testing.T) {
	t.Parallel()
	s := startTills(t)
	_, rejected := s.run(0, "a", runSQL{SQL: "SELECT 1/0"})
	if ServerError(rejected) == nil {
		t.Fatalf("got %v, want a rejection", rejected)
	}
	for _, err := range []error{nil, errors.New(rejected.Error()), fmt.Errorf("%v: %w", rejected, context.Canceled)} {
		if e := ServerError(err); e != nil {
			t.Errorf("%v: got %v", err, e)
		}
	}
	for node := range s.nodes {
		for _, m := range []failWith{{Text: rejected.Error()}, {Text: rejected.Error(), Temporary: true}, {SQL: "SELECT 1/0"}} {
			_, err := banyan.Call(s.on(node), s.tills.Of("a"), m, banyan.Timeout(time.Minute))
			if e := ServerError(err); !strings.Contains(fmt.Sprint(err), "22012") || (e != nil) != (m.SQL != "") {
				t.Errorf("%+v on node %d: got %v for %v", m, node, e, err)
			}
		}
	}
}

func TestRefusedCommitWithStatementIsDefinite(t *testing.T) {
	t.Parallel()
	s := startTills(t)
	s.wantSales("a", 0)
	query(t, s.server.Postgres, `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''frozen''; END';
		CREATE TRIGGER refuse BEFORE UPDATE ON banyan_shop_rows FOR EACH ROW WHEN (NEW.kind = 'till') EXECUTE FUNCTION refuse()`)
	_, err := s.run(0, "a", runSQL{SQL: "INSERT INTO seats VALUES ('1')"})
	if !strings.Contains(fmt.Sprint(err), "refused the commit") || errors.Is(err, banyan.ErrDied) {
		t.Errorf("got %v, want a refusal as the reply", err)
	}
	if got := query(t, s.server.Postgres, "SELECT count(*) FROM seats"); got != "0" {
		t.Errorf("got %s seats, want 0", got)
	}
}

func TestStatementTakesEffectOnce(t *testing.T) {
	t.Parallel()
	s := startTills(t)
	for i, note := range []string{"lost", "late"} {
		deliver := s.relay.intercept("INTO notes", note, i == 0)
		for node := range s.nodes {
			m := runSQL{SQL: "INSERT INTO notes (note) VALUES ('" + note + "')"}
			_, err := banyan.Call(s.on(node), s.tills.Of("a"), m, place.Once(note), banyan.Timeout(time.Minute))
			check(t, err)
		}
		check(t, deliver())
	}
	check(t, place.Post(s.on(0), s.tills.Of("a"), sellLater{"flaky"}))
	s.awaitNotes("lost late flaky")
	_, err := s.run(0, "a", runSQL{SQL: "flaky", Remind: true})
	check(t, err)
	s.awaitNotes("lost late flaky flaky")
	s.wantSales("a", 4)
}

func TestPostsAndJobsInOwnTransaction(t *testing.T) {
	t.Parallel()
	s := startTills(t)
	ctx, till := s.on(1), s.tills.Of("a")
	late := s.begin()
	orphan := s.begin()
	undone := s.begin()
	tx := s.begin()
	check(t, PostTx(ctx, late, till, sellLater{"late"}))
	check(t, EnqueueTx(ctx, orphan, s.job, "job"))
	check(t, PostTx(ctx, undone, till, sellLater{"undone"}))
	check(t, EnqueueTx(ctx, undone, s.job, "undone"))
	check(t, undone.Rollback(ctx))
	if err := PostTx(ctx, undone, till, sellLater{}); !errors.Is(err, pgx.ErrTxClosed) {
		t.Errorf("after a rollback: got %v", err)
	}
	if err := EnqueueTx(ctx, tx, s.job, "", place.Named("x")); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("with a name: got %v", err)
	}
	other := s.begin()
	_, err := other.Exec(ctx, "UPDATE banyan_shop_schema SET id = 2")
	check(t, err)
	if err := PostTx(ctx, other, till, sellLater{}); !strings.Contains(fmt.Sprint(err), "another database") {
		t.Errorf("on another database: got %v", err)
	}
	check(t, other.Rollback(ctx))
	notes := ""
	for i := range 70 {
		check(t, PostTx(ctx, tx, till, sellLater{fmt.Sprint(i)}))
		notes += fmt.Sprint(i, " ")
	}
	check(t, tx.Commit(ctx))
	s.awaitNotes(strings.TrimSpace(notes))

	_, err = place.At(s.nodes[0].Node.Name()).Reshard(s.on(0), "till", 4)
	check(t, err)
	check(t, late.Commit(ctx))
	s.awaitNotes(notes + "late")

	check(t, s.nodes[1].Close())
	check(t, orphan.Commit(t.Context()))
	s.awaitNotes(notes + "late job")
	s.wantSales("a", 71)
}

func TestCheckStatement(t *testing.T) {
	for _, sql := range []string{"", "commit", ";END", "/* /* */ select */ COMMIT", "-- select\rROLLBACK", "CALL p()",
		"DO $$ BEGIN COMMIT; END $$", "SET ROLE x", "COPY t FROM STDIN", "SELECT \x00"} {
		if checkStatement(sql, nil) == nil {
			t.Errorf("%q was accepted", sql)
		}
	}
	if checkStatement("SELECT @a", []any{pgx.NamedArgs{"a": 1}}) == nil {
		t.Error("named arguments were accepted")
	}
	check(t, checkStatement("-- name: x\n/**/ insert", nil))
}
