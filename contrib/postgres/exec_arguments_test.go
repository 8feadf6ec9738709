// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// runWith runs a statement whose arguments stay in this process.
type runWith struct {
	SQL  string
	Args int64
}

var (
	argumentLists sync.Map
	lastArguments atomic.Int64
)

func with(sql string, args ...any) runWith {
	id := lastArguments.Add(1)
	argumentLists.Store(id, args)
	return runWith{sql, id}
}

func (m runWith) Call(t *Till, self *banyan.Self) (int, error) {
	args, _ := argumentLists.Load(m.Args)
	t.Sales++
	if err := Exec(self, m.SQL, args.([]any)...); err != nil {
		return 0, errors.New("the handler has seen an error: " + strings.ReplaceAll(err.Error(), "SQL", ""))
	}
	return t.Sales, nil
}

func init() { banyan.RegisterCall[runWith]("%till_with") }

func (s *tillShop) exec(key, sql string, args ...any) error {
	_, err := banyan.Call(s.on(0), s.tills.Of(key), with(sql, args...), banyan.Timeout(time.Minute))
	return err
}

func TestExecStoresWhatPgxStores(t *testing.T) {
	t.Parallel()
	s := startTills(t, "timezone=Asia/Tokyo")
	evening := time.Date(2026, 1, 1, 23, 30, 0, 123456789, time.FixedZone("", -5*3600))
	type label string
	values := []any{
		nil, (*string)(nil), []byte(nil), "", "12", "red", label("red"), []byte("paid"), []byte{}, json.RawMessage(`{"a":1}`),
		true, 12, int64(math.MaxInt64), uint8(7), 1.5, float32(0.1), math.Inf(1),
		evening, &evening, sql.NullTime{Time: evening, Valid: true}, sql.Null[time.Time]{V: evening, Valid: true}, sql.Null[int]{},
		pgtype.Date{Time: evening, Valid: true}, 90 * time.Minute, [16]byte{1}, netip.MustParseAddr("10.0.0.1"),
		[]string{}, []string{"a,b", `"`}, []int32{1, 2}, []time.Time{evening}, map[string]any{"a": 1}, Till{3},
	}
	columns := []string{"text", "bytea", "bool", "int8", "float8", "numeric", "date", "time", "timestamp", "timestamptz",
		"interval", "uuid", "inet", "jsonb", "text[]", "int4[]", "date[]", "color"}
	conn, err := pgx.Connect(t.Context(), s.server.URL)
	check(t, err)
	defer conn.Close(context.Background())
	query(t, s.server.Postgres, "CREATE TYPE color AS ENUM ('red')")
	compared := 0
	for c, column := range columns {
		_, err := conn.Exec(t.Context(), fmt.Sprintf("CREATE TABLE t%d (n int, writer text, v %s)", c, column))
		check(t, err)
		insert := fmt.Sprintf("INSERT INTO t%d VALUES ($1, $2, $3)", c)
		for n, value := range values {
			if _, err := conn.Exec(t.Context(), insert, n, "pgx", value); err != nil {
				_, byServer := errors.AsType[*pgconn.PgError](err)
				if !byServer && !strings.HasPrefix(column, "text") && s.exec(fmt.Sprint(column, n), insert, n, "turn", value) == nil {
					t.Errorf("%#v as %s: Exec has taken what pgx refuses: %v", value, column, err)
				}
				continue
			}
			if err := s.exec("a", insert, n, "turn", value); err != nil {
				t.Errorf("%#v as %s: %v", value, column, err)
				continue
			}
			var stored []*string
			check(t, conn.QueryRow(t.Context(), fmt.Sprintf("SELECT array_agg(v::text) FROM t%d WHERE n = $1", c), n).Scan(&stored))
			if both, _ := json.Marshal(stored); (stored[0] == nil) != (stored[1] == nil) || stored[0] != nil && *stored[0] != *stored[1] {
				t.Errorf("%#v as %s: pgx and Exec have stored %s", value, column, both)
			}
			compared++
		}
	}
	if compared < 150 {
		t.Errorf("pgx has taken only %d pairs", compared)
	}

	check(t, s.exec("a", "INSERT INTO notes (note) VALUES ($1)", 12)) // which pgx refuses
	s.awaitNotes("12")
	if err := s.exec("a", "INSERT INTO t3 (v) VALUES ($1)", Till{}); err == nil || !strings.Contains(err.Error(), "argument $1") {
		t.Errorf("a struct for a number: got %v", err)
	}
}

// The server cannot describe a statement whose table an earlier statement of the same turn creates.
func TestUndescribedTimeKeepsItsDate(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	evening := time.Date(2026, 1, 1, 23, 30, 0, 0, time.FixedZone("", -5*3600))
	insert, err := untypedStatement("INSERT INTO days VALUES ($1)", []any{evening})
	check(t, err)
	create := external.Statement{SQL: "SELECT current_date AS day INTO days LIMIT 0"}
	check(t, newRowWriter(t, s.URL).write("first", create, insert))
	if got := query(t, s.Postgres, "SELECT day FROM days"); got != "2026-01-01" {
		t.Errorf("%v is stored as the date %s", evening, got)
	}
}

func TestExecFollowsAChangedColumn(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	s := startTills(t)
	const insert = "INSERT INTO notes (note) VALUES ($1)"
	check(t, s.exec("a", insert, "1"))
	query(t, s.server.Postgres, "ALTER TABLE notes ALTER note TYPE int USING note::int")
	if err := s.exec("a", insert, "2"); err != nil {
		t.Errorf("the first statement after the change: %v", err)
	}
}

func TestStubRefusesWhatTheServerRefuses(t *testing.T) {
	s := startTills(t)
	statements := []runWith{
		with("SELECT $1::int", 1),
		with("SELECT $1::int; -- $2", 1),
		with(`SELECT ';$1', e'\';$1', $$;$1$$, $a$ $$; $a$ AS "a;$1", 1 AS b$1 /* /* */ ; $1 */`),
		with("SELECT $1::jsonb", Till{}),
		with("SELECT $1::bytea", []byte{0, 0xff}),
		with("SELECT 1; SELECT 2"),
		with("SELECT $1::int; SELECT 2", 1),
		with("SELECT $1::int"),
		with("SELECT $1::int, $2::int", 1),
		with("SELECT $1::int", 1, 2),
		with("SELECT $2::int", 1, 2),
		with("SELECT $1::text", "a\x00"),
		with("SELECT $1::text", "\xff"),
		with("SELECT $1::jsonb", make(chan int)),
		with("SELECT $1::text", strings.Repeat("x", 4<<20)),
		with("SELECT @a", pgx.NamedArgs{"a": 1}),
	}
	outcomes := func(ctx context.Context, tills *place.Kind[*Till]) (list []string) {
		for _, m := range statements {
			_, err := banyan.Call(ctx, tills.Of("a"), m, banyan.Timeout(time.Minute))
			if e := ServerError(err); e != nil {
				list = append(list, e.Code)
				response := httptest.NewRecorder()
				service.Answer(response, nil, err)
				if response.Code != http.StatusInternalServerError {
					t.Errorf("%s: %v has the status %d", m.SQL, err, response.Code)
				}
			} else {
				list = append(list, fmt.Sprint("refused: ", err != nil))
			}
		}
		return list
	}
	want := outcomes(s.on(0), s.tills)
	tills := newTills()
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		for i, got := range outcomes(c.On(0), tills) {
			if got != want[i] {
				t.Errorf("%s: the stub has %s, and the server %s", statements[i].SQL, got, want[i])
			}
		}
	}, tills, Stub(func(string, []any) error { return nil }))
}

func FuzzScanStatement(f *testing.F) {
	f.Add(`SELECT $1, e'\'', $a$;$a$; /* /* */`)
	f.Fuzz(func(t *testing.T, sql string) {
		if _, several := scanStatement(sql); several && !strings.Contains(sql, ";") {
			t.Errorf("%q has several statements without a semicolon", sql)
		}
	})
}
