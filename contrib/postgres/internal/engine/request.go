// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/banyan-go/banyan/internal/external"
)

// statement is one SQL statement. If it is alone in its request and has no parameters, it may be several.
type statement struct {
	sql    string
	params []param
	name   string // if not empty, a direct connection prepares the statement under this name
	silent bool   // its rows are discarded
}

// table is the rows of a result, as text. NULL is nil.
type table [][][]byte

var commitTransaction = statement{sql: "COMMIT", name: "banyan_end"}

// sql returns a statement on the tables of the service. See named for the meaning of @.
func (e *Engine) sql(sql string, params ...param) statement {
	return statement{sql: e.named(sql), params: params}
}

// query sends statements in one round trip, and returns the results of those that have columns.
func (e *Engine) query(ctx context.Context, pool *pgxpool.Pool, request ...statement) ([]table, error) {
	conn, err := e.acquire(ctx, pool)
	if err != nil {
		return nil, err
	}
	results, err := run(ctx, conn, request...)
	e.release(pool, conn, err)
	return results, err
}

// update is query for statements that write. They form one durable transaction.
func (e *Engine) update(ctx context.Context, pool *pgxpool.Pool, request ...statement) ([]table, error) {
	done := e.watchWrite(ctx)
	results, err := e.query(ctx, pool, slices.Concat(e.dialect.beginWrite, request, []statement{commitTransaction})...)
	done(err)
	return results, err
}

func run(ctx context.Context, conn *pgxpool.Conn, request ...statement) ([]table, error) {
	tables, _, err := exchange(ctx, conn.Conn().PgConn(), request)
	return tables, classify(err)
}

// exchange sends a request. It returns how many statements completed, and their results, also after an error.
func exchange(ctx context.Context, conn *pgconn.PgConn, request []statement) (tables []table, done int, err error) {
	results, err := send(ctx, conn, request)
	if err != nil {
		return nil, 0, marked{err, external.ErrNotApplied}
	}
	for ; results.NextResult(); done++ {
		reader := results.ResultReader()
		wanted := len(reader.FieldDescriptions()) > 0 && !request[min(done, len(request)-1)].silent
		var rows table
		if wanted {
			rows = reader.Read().Rows
		}
		if _, err := reader.Close(); err != nil {
			break // results.Close returns it
		}
		if wanted {
			tables = append(tables, rows)
		}
	}
	err = results.Close()
	if data := conn.CustomData(); data[canceledWait] != nil {
		delete(data, canceledWait)
		return nil, done, errors.New("the wait for a synchronous standby was canceled")
	}
	return tables, done, err
}

// send writes a request. If it fails, no statement has run.
func send(ctx context.Context, conn *pgconn.PgConn, request []statement) (*pgconn.MultiResultReader, error) {
	if len(request) == 1 && len(request[0].params) == 0 {
		return conn.Exec(ctx, request[0].sql), nil
	}
	prepared, direct := conn.CustomData()[preparedNames].(map[string]bool)
	var batch pgconn.Batch
	for _, s := range request {
		n := len(s.params)
		values, oids, formats := make([][]byte, n), make([]uint32, n), make([]int16, n)
		for i, p := range s.params {
			values[i], oids[i], formats[i] = p.value, p.oid, p.format
		}
		if s.name == "" || !direct {
			batch.ExecParams(s.sql, values, oids, formats, nil)
			continue
		}
		if !prepared[s.name] {
			if _, err := conn.Prepare(ctx, s.name, s.sql, oids); err != nil {
				return nil, err
			}
			prepared[s.name] = true
		}
		batch.ExecPrepared(s.name, values, formats, nil)
	}
	return conn.ExecBatch(ctx, &batch), nil
}

// preparedNames is the key of the set of statements that a direct connection has prepared.
const preparedNames = "prepared names"

// noteDirect allows prepared statements if the connection has a server process to itself. A pooler makes up the
// process id that it announces, because it has to route cancel requests.
func noteDirect(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, conn.Config().ConnectTimeout)
	defer cancel()
	pg := conn.PgConn()
	results, _, err := exchange(ctx, pg, []statement{{sql: "SELECT pg_backend_pid()"}})
	pid, err := single(results, err)
	if err == nil && pid == int64(pg.PID()) {
		pg.CustomData()[preparedNames] = map[string]bool{}
	}
	return err
}
