// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"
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

// commitWithStatements adds the user's statements to the request of a commit, and sends it. They come first, so
// that one which waits for a lock holds none that other commits need.
func (e *Engine) commitWithStatements(ctx context.Context, request []statement, c *external.Commit) ([]table, error) {
	conn, err := acquire(ctx, e.pool)
	if err != nil {
		return nil, err
	}
	guard := e.sql(requireApplied, number(int64(c.Session)), number(int64(c.Seq)))
	guard.silent = true
	writes := request[1:]                                // after BEGIN
	mark := e.sql("SELECT 1 FROM @sessions WHERE false") // its lock lets terminateStalled find the transaction
	mark.silent = true
	request = slices.Concat(request[:1], []statement{mark}, e.dialect.beforeStatements)
	first := len(request)
	for i, s := range c.Statements {
		bound, err := bindStatement(conn.Conn().TypeMap(), s)
		if err != nil {
			conn.Release()
			return nil, &external.StatementError{Index: i, Err: err}
		}
		request = append(request, bound)
	}
	end := len(request) + len(e.dialect.afterStatements)
	request = slices.Concat(request, e.dialect.afterStatements, writes, []statement{guard, commitTransaction})
	results, done, err := exchange(ctx, conn.Conn().PgConn(), request)
	e.release(e.pool, conn, err)

	switch verdict, invalid := single(results, nil); {
	case invalid == nil && verdict <= resultConflict:
		return results, nil
	case done < first || done >= end || !causedByStatement(err):
		return results, classify(err)
	case done < first+len(c.Statements):
		return nil, &external.StatementError{Index: done - first, Err: err}
	}
	return nil, &external.StatementError{Index: -1, Err: err}
}

// bindStatement encodes the arguments as pgx.QueryExecModeExec does, which needs no round trip to learn their types.
func bindStatement(types *pgtype.Map, s external.Statement) (statement, error) {
	if len(s.Args) > math.MaxUint16 {
		return statement{}, fmt.Errorf("the statement has %d arguments, and the limit is %d: pass arrays", len(s.Args), math.MaxUint16)
	}
	var b pgx.ExtendedQueryBuilder
	if err := b.Build(types, nil, s.Args); err != nil {
		return statement{}, err
	}
	bound := statement{sql: s.SQL, silent: true}
	for i, value := range b.ParamValues {
		bound.params = append(bound.params, param{format: b.ParamFormats[i], value: value})
	}
	return bound, nil
}

// causedByStatement reports whether the server rejected a statement, as opposed to the transaction or the connection.
// PgBouncer's own errors name no routine.
func causedByStatement(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	const protocolViolation = "08P01"
	return ok && (e.Severity == "ERROR" || e.SeverityUnlocalized == "ERROR") && (e.Code != protocolViolation || e.Routine != "") &&
		!slices.Contains([]string{serializationFailure, readOnlyTransaction, diskFull}, e.Code)
}
