// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/seam"
	"github.com/banyan-go/banyan/place"
)

// dataStatement matches the statements that cannot end a transaction, as CALL and DO can. The server refuses a second
// statement in the same string.
var dataStatement = regexp.MustCompile(`^(?i:insert|update|upsert|delete|merge|with|select)\b`)

var textTypes = []uint32{pgtype.TextOID, pgtype.VarcharOID, pgtype.BPCharOID,
	pgtype.TextArrayOID, pgtype.VarcharArrayOID, pgtype.BPCharArrayOID}

// typeMaps has values of *pgtype.Map, which is not safe for concurrent use.
var typeMaps = sync.Pool{New: func() any { return pgtype.NewMap() }}

// checkStatement refuses what cannot be part of a turn.
func checkStatement(sql string, args []any) error {
	invalid := seam.ProgramError
	switch {
	case !dataStatement.MatchString(skipComments(sql)):
		return invalid(fmt.Errorf("statement %.30q cannot be part of a turn: use INSERT, UPDATE, DELETE, MERGE, "+
			"WITH or SELECT", sql))
	case strings.Contains(sql, "\x00"):
		return invalid(errors.New("the statement has a zero byte: pass values as arguments"))
	case len(args) > math.MaxUint16:
		return invalid(fmt.Errorf("%d arguments exceed the limit of %d: pass arrays", len(args), math.MaxUint16))
	}
	if len(args) > 0 {
		if _, rewrites := args[0].(pgx.QueryRewriter); rewrites {
			return invalid(fmt.Errorf("%T is not supported: pass positional arguments", args[0]))
		}
	}
	return nil
}

// typedStatement encodes the arguments as pgx does, for the types that the server describes.
func typedStatement(server *engine.Engine, sql string, args []any) (external.Statement, error) {
	s := external.Statement{SQL: sql}
	if len(args) == 0 {
		return s, nil
	}
	oids, rejected, unavailable := server.Describe(sql)
	switch {
	case unavailable != nil:
		return s, place.Temporary(fmt.Errorf("%s is unavailable: %w", server.Name(), unavailable))
	case rejected != nil:
		s.Rejected = rejected
		return s, nil
	case len(oids) != len(args): // the commit finds out why
		return untypedStatement(sql, args)
	}
	types := typeMaps.Get().(*pgtype.Map)
	defer typeMaps.Put(types)
	for i, arg := range args {
		p, err := encodeAs(types, oids[i], arg)
		if err != nil && slices.Contains(textTypes, oids[i]) { // unlike pgx, take a number for a text
			p, err = encodeAsText(types, arg)
		}
		if err != nil {
			return s, errArgument(i, arg)
		}
		s.Params = append(s.Params, p)
	}
	return s, nil
}

// untypedStatement encodes the arguments without a server. It takes each value that suits some column.
func untypedStatement(sql string, args []any) (external.Statement, error) {
	s := external.Statement{SQL: sql}
	types := typeMaps.Get().(*pgtype.Map)
	defer typeMaps.Put(types)
	for i, arg := range args {
		p, err := encodeAsText(types, arg)
		if _, valuer := arg.(driver.Valuer); err != nil && !valuer {
			p, err = encodeAs(types, pgtype.JSONOID, arg)
		}
		if err != nil {
			return s, errArgument(i, arg)
		}
		s.Params = append(s.Params, p)
	}
	return s, nil
}

// errArgument leaves out the error of pgx, which quotes the value.
func errArgument(index int, arg any) error {
	return seam.ProgramError(fmt.Errorf("argument $%d of type %T cannot be encoded for its parameter: pass a value that "+
		"pgx takes for that type, or a valid driver.Valuer", index+1, arg))
}

func encodeAs(types *pgtype.Map, oid uint32, arg any) (external.Param, error) {
	var b pgx.ExtendedQueryBuilder
	if err := b.Build(types, &pgconn.StatementDescription{ParamOIDs: []uint32{oid}}, []any{arg}); err != nil {
		return external.Param{}, err
	}
	if b.ParamFormats[0] == pgtype.TextFormatCode { // the server infers the type again, which a migration may have changed
		return external.Param{Value: b.ParamValues[0]}, nil
	}
	return external.Param{Type: oid, Binary: true, Value: b.ParamValues[0]}, nil
}

// encodeAsText leaves it to the server to parse an argument.
func encodeAsText(types *pgtype.Map, arg any) (external.Param, error) {
	text, err := types.Encode(0, pgtype.TextFormatCode, asText(arg), []byte{})
	return external.Param{Value: text}, err
}

// asText prepares a value for a parameter of unknown type. A time keeps its offset, so that a date or a timestamp
// column gets the same wall-clock time as with pgx.
func asText(arg any) any {
	const layout = "2006-01-02 15:04:05.999999Z07:00:00"
	switch v := arg.(type) {
	case json.RawMessage:
		if v != nil {
			return string(v)
		}
	case time.Time:
		return v.Format(layout)
	case *time.Time:
		if v != nil {
			return v.Format(layout)
		}
	case sql.NullTime:
		if v.Valid {
			return v.Time.Format(layout)
		}
	case []time.Time:
		if len(v) > 0 {
			var list []string
			for _, t := range v {
				list = append(list, t.Format(layout))
			}
			return list
		}
	case [16]byte:
		return pgtype.UUID{Bytes: v, Valid: true}
	}
	return arg
}

// skipComments removes leading space, parentheses and comments. Block comments nest.
func skipComments(sql string) string {
	for depth := 0; sql != ""; {
		switch {
		case strings.HasPrefix(sql, "/*"):
			sql, depth = sql[2:], depth+1
		case depth > 0 && strings.HasPrefix(sql, "*/"):
			sql, depth = sql[2:], depth-1
		case depth > 0 || strings.Contains(" \t\r\n\f(", sql[:1]):
			sql = sql[1:]
		case strings.HasPrefix(sql, "--"):
			sql = strings.TrimLeftFunc(sql, func(r rune) bool { return r != '\n' && r != '\r' })
		default:
			return sql
		}
	}
	return ""
}
