// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/place"
)

// The other modes fail behind PgBouncer, put states into the text of statements, or send JSON as bytea.
const storeMode = pgx.QueryExecModeCacheDescribe

// Store is a [place.Store] that keeps states in a PostgreSQL table.
type Store struct {
	pool       *pgxpool.Pool
	load, save string
}

var _ place.Store = (*Store)(nil)

var tableName = regexp.MustCompile(`^([^.\x00]+\.)?[a-z_][a-z0-9_]{0,62}$`)

// New returns a Store that uses the given table, and creates the table if it does not exist. The caller remains
// responsible for closing pool.
//
// The table may be given as "schema.table". Otherwise it is in the first schema of the search_path. If only a later
// schema has such a table, New fails, because that one may belong to another deployment.
//
// Choose New to keep the states of some kinds in tables of your own, while the service uses the embedded database. Such
// a kind has no posts, jobs, receipts, maps or indexes. Choose [Backend] for those, or for nodes without disks. Backend
// does not read the table of a Store, so a kind that has states there must keep using New.
func New(ctx context.Context, pool *pgxpool.Pool, table string) (*Store, error) {
	if !tableName.MatchString(table) {
		return nil, fmt.Errorf("postgres: %q: a table's name has a to z, 0 to 9 and _, and no digit in front", table)
	}
	t, err := qualify(ctx, pool, table)
	if err == nil {
		err = createTable(ctx, pool, t)
	}
	if err != nil {
		return nil, fmt.Errorf("postgres: table %s: %w", table, err)
	}
	return &Store{pool: pool,
		load: `INSERT INTO ` + t + ` AS t (name, token, seq) VALUES ($1, $2, $3)
			ON CONFLICT (name) DO UPDATE SET token = excluded.token, seq = greatest(t.seq, excluded.seq) WHERE t.token <= excluded.token
			RETURNING seq, saved, version, data, reminders`,
		save: `UPDATE ` + t + ` SET saved = true, seq = $3, version = $4, data = $5, state = $6, reminders = $7, changed = now()
			WHERE name = $1 AND token = $2 AND seq <= $3`}, nil
}

// qualify returns the quoted name of a table with its schema.
func qualify(ctx context.Context, pool *pgxpool.Pool, table string) (string, error) {
	if schema, name, ok := strings.Cut(table, "."); ok {
		return pgx.Identifier{schema, name}.Sanitize(), nil
	}
	var first string
	if err := pool.QueryRow(ctx, "SELECT coalesce(current_schema(), '')", pgx.QueryExecModeExec).Scan(&first); err != nil {
		return "", err
	}
	schema, safe := first, true
	switch err := pool.QueryRow(ctx, engine.VisibleTable, pgx.QueryExecModeExec, table).Scan(&schema, &safe); {
	case err != nil && !errors.Is(err, pgx.ErrNoRows):
		return "", err
	case first == "":
		return "", errors.New(`the search_path has no schema that the role can use: create one, or pass "schema.table"`)
	case !safe:
		return "", fmt.Errorf("the search_path begins with the schema %q, but the table is in %q: pass %q to use it, or %q for separate data",
			first, schema, schema+"."+table, first+"."+table)
	}
	return pgx.Identifier{schema, table}.Sanitize(), nil
}

// createTable creates the table, or adds the column seq to a table that lacks it.
func createTable(ctx context.Context, pool *pgxpool.Pool, table string) (err error) {
	for range 5 { // another node may do the same
		_, err = pool.Exec(ctx, `SELECT seq FROM `+table+` LIMIT 0`)
		switch e, _ := errors.AsType[*pgconn.PgError](err); {
		case e != nil && e.Code == "42703": // undefined column
			_, err = pool.Exec(ctx, `ALTER TABLE `+table+` ADD COLUMN IF NOT EXISTS seq bigint NOT NULL DEFAULT 0`)
		case e != nil && e.Code == "42P01": // undefined table
			_, err = pool.Exec(ctx, `CREATE TABLE IF NOT EXISTS `+table+` (
				name text PRIMARY KEY,
				token bigint NOT NULL,
				saved boolean NOT NULL DEFAULT false,
				version integer NOT NULL DEFAULT 0,
				data bytea,
				state jsonb,
				reminders jsonb,
				changed timestamptz NOT NULL DEFAULT now(),
				seq bigint NOT NULL DEFAULT 0)`)
		default:
			return err
		}
		if err == nil {
			return nil
		}
	}
	return err
}

// lastSeq numbers the loads and saves of this program, and is at least the seq of every row that it has loaded. All
// activations of a key on one node have the same token, so the token cannot order their statements. A save applies only
// if no statement with a higher number has, so one that was given up and arrives late changes nothing.
var lastSeq atomic.Int64

func raiseSeq(to int64) {
	for old := lastSeq.Load(); old < to && !lastSeq.CompareAndSwap(old, to); {
		old = lastSeq.Load()
	}
}

// Load returns the last saved state of a process, or nil if there is none, and fences off lower tokens. It returns
// [place.ErrStale] if a higher token has been loaded. See [place.Store].
func (s *Store) Load(ctx context.Context, name string, token uint64) (*place.State, error) {
	var (
		seq       int64
		saved     bool
		state     place.State
		reminders []byte
	)
	err := again(ctx, func() error {
		return s.pool.QueryRow(ctx, s.load, storeMode, name, int64(token), lastSeq.Add(1)).
			Scan(&seq, &saved, &state.Version, &state.Data, &reminders)
	})
	raiseSeq(seq)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, place.ErrStale
	case err != nil:
		return nil, fmt.Errorf("postgres: load %q: %w", name, err)
	case !saved:
		return nil, nil
	}
	if len(reminders) > 0 {
		if err := json.Unmarshal(reminders, &state.Reminders); err != nil {
			return nil, fmt.Errorf("postgres: load %q: its reminders: %w", name, err)
		}
	}
	return &state, nil
}

// Save replaces the state of a process. It returns [place.ErrStale] unless token is that of the last Load. See
// [place.Store].
func (s *Store) Save(ctx context.Context, name string, token uint64, state place.State) error {
	var reminders []byte
	if len(state.Reminders) > 0 {
		var err error
		reminders, err = json.Marshal(state.Reminders)
		if err != nil {
			return fmt.Errorf("postgres: save %q: %w", name, err)
		}
	}
	seq := lastSeq.Add(1)
	var done pgconn.CommandTag
	save := func(shown []byte) error {
		return again(ctx, func() (err error) {
			done, err = s.pool.Exec(ctx, s.save, storeMode, name, int64(token), seq, state.Version, state.Data, shown, reminders)
			return err
		})
	}
	shown := readable(state.Data)
	err := save(shown)
	if err != nil && shown != nil && !away(err) { // the server's encoding, or a limit, may rule out the JSON
		err = save(nil)
	}
	switch {
	case err != nil:
		return fmt.Errorf("postgres: save %q: %w", name, err)
	case done.RowsAffected() == 0:
		return place.ErrStale
	}
	return nil
}

// again repeats what may be repeated while the server is away.
func again(ctx context.Context, f func() error) error {
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		err := f()
		if err == nil || errors.Is(err, pgx.ErrNoRows) || !away(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}

// away tells a lost connection, and a server that starts or ends, from the server's refusal.
func away(err error) bool {
	var e *pgconn.PgError
	if !errors.As(err, &e) {
		return true
	}
	switch e.Code[:2] {
	case "08", "57": // connection exception; shutdown, or not started yet
		return true
	}
	return e.Code == "40001" || e.Code == "40P01" // serialization failure, deadlock
}
