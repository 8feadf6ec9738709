// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/banyan-go/banyan/internal/external"
)

// requireApplied fails unless the checks of the commit held. Only an error makes the server skip the rest of a request.
const requireApplied = `SELECT coalesce((SELECT applied::text FROM @sessions WHERE id = $1 AND applied = $2),
	'banyan: harmless commit conflict, statements skipped')::bigint`

// limitStatements bounds how long a statement of the user holds a connection. A lock wait ends before the
// default deadlock_timeout.
const limitStatements = `SELECT set_config(name, most, true)
	FROM (VALUES ('statement_timeout', '2s'), ('lock_timeout', '500ms')) limits (name, most)
	WHERE current_setting(name)::interval NOT BETWEEN '1ms' AND most::interval`

// The user's statements run at the default isolation level of the database, and so does the rest of their commit. Above
// READ COMMITTED, that sees the snapshot of the first statement, which precedes the locks of the commit.

// lockReads fails with 40001 if a row that the commit has checked has changed since that snapshot. It cannot do that
// for a row that was absent.
const lockReads = `SELECT FROM @rows WHERE table_id = $1 AND key = $2
	AND current_setting('transaction_isolation') <> 'read committed' FOR SHARE`

// avoidScans keeps the commit from reading a whole table, which at SERIALIZABLE would conflict with all others.
const avoidScans = `SELECT set_config('enable_seqscan', 'off', true) WHERE current_setting('transaction_isolation') = 'serializable'`

const (
	// A commit that fails with 40001 is repeated for retryTime.
	retryTime  = time.Second
	firstRetry = 2 * time.Millisecond
	lastRetry  = 50 * time.Millisecond
)

// commitWithStatements sends a commit with the user's statements, and repeats it after a serialization failure.
func (e *Engine) commitWithStatements(ctx context.Context, request []statement, c *external.Commit) ([]table, error) {
	if len(c.Counts) > 0 || slices.ContainsFunc(c.Reads, func(r external.Row) bool { return r.Version == 0 }) {
		return nil, refuse("a commit with statements cannot depend on rows that are absent") // see lockReads
	}
	for i, s := range c.Statements {
		if s.Rejected != nil {
			return nil, &external.StatementError{Index: i, Err: s.Rejected}
		}
	}
	began := time.Now()
	for pause := firstRetry; ; pause = min(2*pause, lastRetry) {
		results, err := e.sendStatements(ctx, request, c)
		if code(err) != serializationFailure || time.Since(began) > retryTime {
			return results, err
		}
		select {
		case <-time.After(rand.N(pause)):
		case <-ctx.Done():
			return results, err
		}
	}
}

// sendStatements adds the user's statements to the request of a commit, and sends it. They come first, so that one
// which waits for a lock holds none that other commits need.
func (e *Engine) sendStatements(ctx context.Context, commit []statement, c *external.Commit) ([]table, error) {
	conn, err := e.acquire(ctx, e.pool)
	if err != nil {
		return nil, err
	}
	mark := e.sql("SELECT 1 FROM @sessions WHERE false") // its lock lets terminateStalled find the transaction
	mark.silent = true
	request := slices.Concat([]statement{e.dialect.beginStatements, mark}, e.dialect.beforeStatements)
	first := len(request)
	for _, s := range c.Statements {
		request = append(request, bind(s))
	}
	request = append(request, e.dialect.afterStatements...)
	end := len(request)
	request = slices.Concat(request, commit[1:], e.guards(c), []statement{commitTransaction}) // without its BEGIN
	results, done, err := exchange(ctx, conn.Conn().PgConn(), request)
	e.release(e.pool, conn, err)

	index := done - first
	if index < 0 || index >= len(c.Statements) {
		index = -1
	}
	ofUser := done >= first && done < end || code(err) == serializationFailure
	switch verdict, invalid := single(results, nil); {
	case invalid == nil && verdict <= resultConflict:
		return results, nil
	case !ofUser || !causedByStatement(err):
		return results, classify(err)
	}
	rejected := &external.StatementError{Index: index, Err: err}
	switch {
	case index < 0:
	case suggestsOtherTypes(code(err)):
		e.descriptions.forget(c.Statements[index].SQL)
	case code(err) == queryCanceled:
		rejected.Waited = true
	case code(err) == lockNotAvailable:
		_, probe := e.describe(ctx, c.Statements[index].SQL) // it locks tables, and no rows
		rejected.Waited = true
		rejected.TableLocked = code(probe) == lockNotAvailable
	}
	return nil, rejected
}

// guards returns the statements that follow the commit's own, and fail unless that may take effect.
func (e *Engine) guards(c *external.Commit) []statement {
	list := []statement{e.sql(requireApplied, number(int64(c.Session)), number(int64(c.Seq)))}
	if e.dialect.functions { // CockroachDB is always serializable
		for _, r := range c.Reads {
			list = append(list, e.sql(lockReads, number(int64(r.Table)), bytea(r.Bytes)))
		}
	}
	for i := range list {
		list[i].silent = true
	}
	return list
}

func bind(s external.Statement) statement {
	bound := statement{sql: s.SQL, silent: true}
	for _, p := range s.Params {
		encoded := param{oid: p.Type, format: pgtype.TextFormatCode, value: p.Value}
		if p.Binary {
			encoded.format = pgtype.BinaryFormatCode
		}
		bound.params = append(bound.params, encoded)
	}
	return bound
}

// causedByStatement reports whether the server rejected a statement, as opposed to the transaction or the connection.
// PgBouncer's own errors name no routine.
func causedByStatement(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (e.Severity == "ERROR" || e.SeverityUnlocalized == "ERROR") && (e.Code != protocolViolation || e.Routine != "") &&
		!slices.Contains([]string{readOnlyTransaction, diskFull}, e.Code)
}
