// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/seam"
)

// dataStatement matches the statements that cannot end a transaction, as CALL and DO can. The server refuses a second
// statement in the same string.
var dataStatement = regexp.MustCompile(`^(?i:insert|update|upsert|delete|merge|with|select)\b`)

// typeMaps has values of *pgtype.Map, which is not safe for concurrent use.
var typeMaps = sync.Pool{New: func() any { return pgtype.NewMap() }} //lint:any as sync.Pool

// newStatement checks a statement, and encodes its arguments as text. The server infers their types.
func newStatement(sql string, args []any) (s external.Statement, err error) { //lint:any as pgx takes them
	invalid := seam.ProgramError
	switch {
	case !dataStatement.MatchString(skipComments(sql)):
		return s, invalid(fmt.Errorf("statement %.30q cannot be part of a turn: use INSERT, UPDATE, DELETE, MERGE, "+
			"WITH or SELECT", sql))
	case strings.Contains(sql, "\x00"):
		return s, invalid(errors.New("the statement has a zero byte: pass values as arguments"))
	case len(args) > math.MaxUint16:
		return s, invalid(fmt.Errorf("%d arguments exceed the limit of %d: pass arrays", len(args), math.MaxUint16))
	}
	types := typeMaps.Get().(*pgtype.Map)
	defer typeMaps.Put(types)
	s = external.Statement{SQL: sql, Args: make([]any, len(args))} //lint:any strings or nil
	for i, arg := range args {
		text, err := types.Encode(0, pgtype.TextFormatCode, asText(arg), []byte{})
		if err != nil { // err quotes the value
			return s, invalid(fmt.Errorf("argument $%d of type %T cannot be encoded: pass a basic type, a slice of one, "+
				"a json.RawMessage or a valid driver.Valuer", i+1, arg))
		}
		if text != nil {
			s.Args[i] = string(text)
		}
	}
	return s, nil
}

// asText converts the values whose text in pgx does not suit all columns. A time keeps its zone, or a date column would
// get the day in UTC.
func asText(arg any) any { //lint:any as pgx takes it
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
