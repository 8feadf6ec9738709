// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/seam"
	"github.com/banyan-go/banyan/internal/usersql"
)

var _ usersql.Engine = (*Engine)(nil)

// Insert implements usersql.Engine. The row is never updated, so any version will do.
func (e *Engine) Insert(identity uint64, row external.Put) usersql.Insert {
	return usersql.Insert{
		SQL: e.named(`INSERT INTO @rows (table_id, key, slot, version, value)
			SELECT $1::bigint, $2::bytea, $3::integer, 1, $4::bytea FROM @schema WHERE version = 1 AND id = $5`),
		Args: []any{int64(row.Table), row.Bytes, int32(row.Slot), row.Value, int64(identity)},
	}
}

// Explain implements usersql.Engine.
func (*Engine) Explain(e *external.StatementError) error { return Rejection(e.Err) }

// Rejection puts the fields of a server's error into a text that FindRejection reads on any node. It leaves out the
// detail, which quotes rows. Other errors are returned as they are.
func Rejection(err error) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return err
	}
	text := rejectionText(fmt.Sprintf("SQL statement failed: %#.500q table=%q column=%q constraint=%q (SQLSTATE %s)",
		e.Message, e.TableName, e.ColumnName, e.ConstraintName, e.Code))
	if e.Code == protocolViolation { // too few arguments, although its class is that of lost connections
		return seam.ProgramError(text)
	}
	return &rejection{text, e.Code}
}

// rejectionText is in the chain of each result of Rejection.
type rejectionText string

func (t rejectionText) Error() string { return string(t) }

// rejection has the method by which Banyan tells a deadlock, which is temporary, from a statement that is wrong.
type rejection struct {
	rejectionText
	code string
}

func (r *rejection) SQLState() string { return r.code }

func (r *rejection) Unwrap() error { return r.rejectionText }

// FindRejection returns the fields of the result of Rejection that err wraps, or nil.
func FindRejection(err error) *pgconn.PgError {
	for cause := range failure.Causes(err) {
		if !mayBeRejection(cause) {
			continue
		}
		if e := parseRejection(cause.Error()); e != nil {
			return e
		}
	}
	return nil
}

// mayBeRejection judges an error by its type, or by the verdict on its type that has come from another node. There, a
// rejection counts as failed I/O. An error that a program has made from a text does not, even if it is temporary.
func mayBeRejection(err error) bool {
	if _, local := err.(rejectionText); local {
		return true
	}
	class, _ := errclass.Get(err)
	verdict, _ := failure.Decode(class)
	return verdict.Doubt == failure.AlwaysDoubt
}

const quotedText = `("(?:[^"\\]|\\.)*"|\x60[^\x60]*\x60)`

var rejectionPattern = regexp.MustCompile(`SQL statement failed: ` + quotedText + ` table=` + quotedText +
	` column=` + quotedText + ` constraint=` + quotedText + ` \(SQLSTATE (\w*)\)`)

// parseRejection finds the result of Rejection in a text, or returns nil.
func parseRejection(text string) *pgconn.PgError {
	m := rejectionPattern.FindStringSubmatch(text)
	if m == nil {
		return nil
	}
	e := &pgconn.PgError{Severity: "ERROR", Code: m[5]}
	for i, field := range []*string{&e.Message, &e.TableName, &e.ColumnName, &e.ConstraintName} {
		*field, _ = strconv.Unquote(m[1+i]) // Rejection has quoted it
	}
	return e
}
