// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
)

// These tests repeat problems that users of other libraries have reported in a shared database.

var execModes = []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"}

// commitSQL commits a statement as Exec does.
func (w *rowWriter) commitSQL(sql string, args ...any) error {
	s, err := typedStatement(w.Engine.(*engine.Engine), sql, args)
	if err != nil {
		return err
	}
	return w.write(sql, s)
}

func TestReportedProblems(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)

	// riverqueue/river#1170, oban-bg/oban#667, timgit/pg-boss#859
	t.Run("schema names", func(t *testing.T) {
		for _, schema := range []string{"case", "Case", `1-é.%s"$1`} {
			quoted := pgx.Identifier{schema}.Sanitize()
			query(t, s.Postgres, "CREATE SCHEMA "+quoted)
			w := newRowWriter(t, s.URL+"&search_path="+url.QueryEscape(quoted))
			w.expect("")
			check(t, w.write(schema))
			newRowWriter(t, s.URL+"&banyan_schema="+url.QueryEscape(schema)).expect(schema)
			query(t, s.Postgres, fmt.Sprintf("SELECT FROM %[1]s.banyan_bank_logs, %[1]s.banyan_bank_logs_v2", quoted))
		}
	})

	// graphile/worker#132, #199 and #475
	t.Run("roles", func(t *testing.T) {
		query(t, s.Postgres, `CREATE SCHEMA managed; CREATE ROLE deploy LOGIN; CREATE ROLE app LOGIN;
			REVOKE ALL ON SCHEMA public FROM PUBLIC;
			GRANT USAGE ON SCHEMA managed TO deploy, app; GRANT CREATE ON SCHEMA managed TO deploy;
			ALTER DEFAULT PRIVILEGES FOR ROLE deploy GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO app;
			ALTER DEFAULT PRIVILEGES FOR ROLE deploy GRANT USAGE ON SEQUENCES TO app`)
		for _, role := range []string{"deploy", "app"} {
			w := newRowWriter(t, s.URL+"&banyan_schema=managed&user="+role)
			check(t, w.write(role))
			w.expect(role)
		}
	})

	// graphile/worker#175, oban-bg/oban#517
	t.Run("cached plans", func(t *testing.T) {
		query(t, s.Postgres, "CREATE TYPE size AS ENUM ('s'); CREATE TABLE shirts (size size)")
		w := newRowWriter(t, s.URL)
		const insert = "INSERT INTO shirts (size) VALUES ($1) RETURNING *"
		for _, change := range []string{"SELECT 1", "ALTER TABLE shirts ADD color text",
			"ALTER TABLE shirts ALTER size TYPE text; DROP TYPE size",
			"ALTER TABLE banyan_bank_rows ADD extra text; ALTER TABLE banyan_bank_sessions ADD extra text"} {
			query(t, s.Postgres, change)
			for range 6 { // the sixth execution may use a generic plan
				check(t, w.commitSQL(insert, "s"))
				w.expect(insert)
			}
		}
	})

	// riverqueue/river#171 and #629
	t.Run("arguments", func(t *testing.T) {
		for _, mode := range execModes {
			w := newRowWriter(t, s.URL+"&default_query_exec_mode="+mode)
			for want, arg := range map[string]any{
				`'{"a": "\\"}'::jsonb`:          json.RawMessage(`{"a":"\\"}`),
				`NULL::jsonb`:                   json.RawMessage(nil),
				`'\x00ff'::bytea`:               []byte{0, 255},
				`''::bytea`:                     []byte{},
				`ARRAY['NULL', 'a,"b', '']`:     []string{"NULL", `a,"b`, ""},
				`NULL::text`:                    sql.NullString{},
				`18446744073709551615::numeric`: uint64(math.MaxUint64),
				`'90 min'::interval`:            90 * time.Minute,
				`'127.0.0.1'::inet`:             netip.MustParseAddr("127.0.0.1"),
				`to_timestamp(0)`:               time.Unix(0, 0).In(time.FixedZone("", 3600)),
			} {
				if err := w.commitSQL("SELECT 1/($1 IS NOT DISTINCT FROM "+want+")::int", arg); err != nil {
					t.Errorf("%s: %T as %s: %v", mode, arg, want, err)
				}
			}
		}
	})
}

// riverqueue/river#629, oban-bg/oban#1132
func TestPostTxInSerializableSavepoints(t *testing.T) {
	t.Parallel()
	s := startTills(t)
	ctx, till := s.on(0), s.tills.Of("a")
	var open []pgx.Tx
	for _, mode := range execModes {
		conn, err := pgx.Connect(ctx, s.server.URL+"&search_path=none&default_query_exec_mode="+mode)
		check(t, err)
		defer conn.Close(ctx)
		tx, err := conn.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.Serializable})
		check(t, err)
		undone, err := tx.Begin(ctx)
		check(t, err)
		check(t, PostTx(ctx, undone, till, sellLater{"undone"}))
		check(t, EnqueueTx(ctx, undone, s.job, "undone"))
		check(t, undone.Rollback(ctx))
		check(t, pgx.BeginFunc(ctx, tx, func(kept pgx.Tx) error { return PostTx(ctx, kept, till, sellLater{mode}) }))
		open = append(open, tx)
	}
	for i, tx := range open {
		check(t, tx.Commit(ctx))
		s.awaitNotes(strings.Join(execModes[:i+1], " "))
	}
}
