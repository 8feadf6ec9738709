// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"encoding/hex"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan/contrib/postgres/internal/jsonb"
	"github.com/banyan-go/banyan/internal/external"
)

// textBytes replaces what a text column cannot hold.
func textBytes(s string) []byte {
	return []byte(strings.ReplaceAll(strings.ToValidUTF8(s, "\ufffd"), "\x00", "\ufffd"))
}

// shownColumns returns the columns kind, name, element and state of a row. nil is NULL.
func shownColumns(s external.Shown) (columns [4][]byte) {
	if s.Kind == "" || len(s.Kind) > external.MaxKey/2 || s.Element != nil && !jsonb.Accepts(s.Element) {
		return columns
	}
	columns = [4][]byte{textBytes(s.Kind), textBytes(s.Key), s.Element, nil}
	if jsonb.Accepts(s.JSON) {
		columns[3] = s.JSON
	}
	if s.Cursor != "" {
		columns[0], columns[2] = nil, logElement(s)
	}
	return columns
}

// logElement returns the column element of a row of a log. See logsView.
func logElement(s external.Shown) []byte {
	object := map[string]string{"kind": string(textBytes(s.Kind)), "cursor": string(textBytes(s.Cursor))}
	if s.Log != "" {
		object["log"], object["time"] = string(textBytes(s.Log)), time.UnixMicro(s.UnixMicro).UTC().Format(time.RFC3339Nano)
	}
	data, _ := json.Marshal(object) // it has only strings
	return data
}

// fields reads the columns of a result row in turn, and remembers whether one was invalid.
type fields struct {
	columns [][]byte
	invalid bool
}

func (f *fields) next() (column []byte) {
	if len(f.columns) == 0 {
		f.invalid = true
		return nil
	}
	column, f.columns = f.columns[0], f.columns[1:]
	return column
}

func (f *fields) number() int64 {
	n, err := strconv.ParseInt(string(f.next()), 10, 64)
	f.invalid = f.invalid || err != nil
	return n
}

func (f *fields) bytes() []byte {
	b, err := hex.AppendDecode(nil, f.next())
	f.invalid = f.invalid || err != nil
	return b
}

// single returns the only number in the only row of the last result.
func single(results []table, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	if len(results) == 0 || len(results[len(results)-1]) != 1 {
		return 0, errResult
	}
	f := fields{columns: results[len(results)-1][0]}
	if n := f.number(); !f.invalid {
		return n, nil
	}
	return 0, errResult
}

// only returns the only result.
func only(results []table, err error) (table, error) {
	if err == nil && len(results) != 1 {
		err = errResult
	}
	if err != nil {
		return nil, err
	}
	return results[0], nil
}
