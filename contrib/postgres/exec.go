// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/internal/seam"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/service"
)

// Exec queues an SQL statement that commits with the turn of self, or not at all. Call it from a handler of a
// Transactional or Saved process on [Backend]. It keeps no reference to args.
//
// sql is one INSERT, UPDATE, DELETE, MERGE, WITH or SELECT, with $1, $2 and so on for args. Its rows are discarded.
// The arguments are encoded as by pgx, for the types that the server expects. A node asks for those when it first sees
// a statement, and again after a minute; otherwise Exec does not block.
//
// Cast a parameter of a type that you have defined from a built-in type, as in $1::text::status. Asking for the types
// fails with a temporary error after four seconds. Matching no row is not an error. Do not change session settings.
//
// Statements run at the database's default_transaction_isolation. After a serialization failure, the transaction is
// retried for up to a second, without running the handler again.
//
// A statement that has timed out counts as blocked for a minute, or until it succeeds: with any arguments if its table
// was locked, and otherwise with the same ones. A node runs two turns with blocked statements at a time. Others wait
// for a second, and then fail with the earlier error. docs/limits.md has the other limits.
//
// If Exec returns an error, the turn fails even if the handler ignores it. On the embedded database that error is
// errors.ErrUnsupported: see [Stub].
//
// If the server rejects the statement, the turn fails with an error for [ServerError], and the process restarts from
// its stored state. place.Once does not store the rejection, and a post or reminder is retried. docs/postgres.md is
// the guide.
func Exec(self *banyan.Self, sql string, args ...any) error {
	var r usersql.Request
	stubbed, hasStub := stubs.Load(self.Node())
	server, _ := seam.SQLEngine(self).(*engine.Engine)
	r.Err = checkStatement(sql, args)
	switch {
	case r.Err != nil:
	case hasStub || server == nil:
		r.Statement, r.Err = untypedStatement(sql, args)
	default:
		r.Statement, r.Err = typedStatement(server, sql, args)
	}
	if hasStub {
		r.Stub = func() error {
			if err := predictRejection(r.Statement); err != nil {
				return engine.Rejection(err)
			}
			return engine.Rejection(stubbed.(stub).exec(sql, args))
		}
	}
	return seam.QueueStatement(self, r)
}

// ServerError returns the server's error if a call has failed because of a statement of [Exec], and otherwise nil. It
// works on any node. The result has Code, Message, TableName, ColumnName and ConstraintName. A handler that passes the
// error on must wrap it with %w.
func ServerError(err error) *pgconn.PgError {
	return engine.FindRejection(err)
}

// Stub is an option for tests without a server, as in package servicetest. [Exec] then rejects statements that a server
// would reject regardless of its schema, and otherwise calls exec, even in a turn that later fails or runs again. An
// error of exec fails the turn, and as with a server, Exec does not return it. Return a *pgconn.PgError to imitate the
// server. exec must be safe for concurrent use.
func Stub(exec func(sql string, args []any) error) service.Option {
	return service.Provide(func(_ context.Context, s *service.Service) (stub, error) {
		st := stub{s.Node, exec}
		stubs.Store(s.Node, st)
		return st, nil
	})
}

var stubs sync.Map // *banyan.Node to stub

type stub struct {
	node *banyan.Node
	exec func(string, []any) error
}

func (s stub) Close() error {
	stubs.Delete(s.node)
	return nil
}
