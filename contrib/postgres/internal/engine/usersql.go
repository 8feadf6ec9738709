// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/banyan-go/banyan/internal/external"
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

// Rejection puts the fields of a server's error into a text that ParseRejection reads on any node. It leaves out the
// detail, which quotes rows. Other errors are returned as they are.
func Rejection(err error) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return err
	}
	err = fmt.Errorf("SQL statement failed: %#.500q table=%q column=%q constraint=%q (SQLSTATE %s)",
		e.Message, e.TableName, e.ColumnName, e.ConstraintName, e.Code)
	if e.Code == protocolViolation { // too few arguments, although its class is that of lost connections
		return seam.ProgramError(err)
	}
	return &rejection{err, e.Code}
}

// rejection has the method by which Banyan tells a deadlock, which is temporary, from a statement that is wrong.
type rejection struct {
	error
	code string
}

func (r *rejection) SQLState() string { return r.code }

const quotedText = `("(?:[^"\\]|\\.)*"|\x60[^\x60]*\x60)`

var rejectionText = regexp.MustCompile(`SQL statement failed: ` + quotedText + ` table=` + quotedText +
	` column=` + quotedText + ` constraint=` + quotedText + ` \(SQLSTATE (\w*)\)`)

// ParseRejection finds the result of Rejection in a text, or returns nil.
func ParseRejection(text string) *pgconn.PgError {
	m := rejectionText.FindStringSubmatch(text)
	if m == nil {
		return nil
	}
	e := &pgconn.PgError{Severity: "ERROR", Code: m[5]}
	for i, field := range []*string{&e.Message, &e.TableName, &e.ColumnName, &e.ConstraintName} {
		*field, _ = strconv.Unquote(m[1+i]) // Rejection has quoted it
	}
	return e
}
