// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/banyan-go/banyan/internal/external"
)

// predictRejection returns the error that a server has for a statement whatever its tables are, or nil.
func predictRejection(s external.Statement) error {
	reject := func(code, message string) error {
		return &pgconn.PgError{Severity: "ERROR", Code: code, Message: message}
	}
	used, several := scanStatement(s.SQL)
	if several {
		return reject("42601", "cannot insert multiple commands into a prepared statement")
	}
	last := 0
	for n := range used {
		last = max(last, n)
	}
	for n := 1; n <= max(last, len(s.Params)); n++ {
		if !used[n] {
			return reject("42P18", fmt.Sprintf("could not determine data type of parameter $%d", n))
		}
	}
	if last > len(s.Params) {
		return reject("08P01", fmt.Sprintf(`bind message supplies %d parameters, but prepared statement "" requires %d`, len(s.Params), last))
	}
	for _, p := range s.Params {
		if !p.Binary && (!utf8.Valid(p.Value) || bytes.IndexByte(p.Value, 0) >= 0) {
			return reject("22021", `invalid byte sequence for encoding "UTF8"`)
		}
	}
	return nil
}

var (
	// token matches what can hide a semicolon or a parameter, a parameter, or else one byte. It leaves out the comments
	// that nest, and the rest of a string in dollar quotes.
	token       = regexp.MustCompile(`^(?s:[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|--[^\r\n]*|\$\d+|\$[\pL_]?[\pL\d_]*\$|[\pL_][\pL\d_$]*|.)`)
	placeholder = regexp.MustCompile(`^\$\d+$`)
)

// scanStatement returns the numbers of the parameters in sql, and whether it has several statements.
func scanStatement(sql string) (used map[int]bool, several bool) {
	used = map[int]bool{}
	for ended := false; ; {
		sql = skipComments(sql)
		if sql == "" {
			return used, several
		}
		next := token.FindString(sql)
		sql = sql[len(next):]
		several = several || ended && next != ";"
		switch {
		case next == ";":
			ended = true
		case placeholder.MatchString(next):
			n, _ := strconv.Atoi(next[1:]) // the largest int if it overflows, which leaves a gap
			used[n] = true
		case len(next) > 1 && next[0] == '$':
			_, sql, _ = strings.Cut(sql, next)
		}
	}
}
