// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
)

// A handler's error has the same status whether its entity runs on this node or on another.
func TestAnswerIsExactAndPrivate(t *testing.T) {
	process := banyan.PID{Node: "shop@10.0.0.1", ID: 7, Creation: 9}
	call := func(err error) error {
		return &banyan.OpError{Op: "call", To: process.String(), What: "main.Take", Err: err}
	}
	file := &fs.PathError{Op: "write", Path: "/data/shop/1.log", Err: errors.New("no space left on device")}
	for _, c := range []struct {
		err  error
		want string
	}{
		{errors.New("sold out"), `422 {"error":"the request failed","maybe":true}`},
		{fmt.Errorf("stock: %w", call(errors.New("sold out"))), `422 {"error":"the request failed","maybe":true}`},
		{db.ErrConflict, `503 {"error":"the database is busy","maybe":false}`},
		{fmt.Errorf("%w: %w", db.ErrDead, file), `503 {"error":"the database is unavailable","maybe":true}`},
		{&db.UnknownError{Err: fmt.Errorf("%w: leader changed", db.ErrUnknown)}, `503 {"error":"the database is unavailable","maybe":true}`},
		{db.ErrClosed, `503 {"error":"the database is unavailable","maybe":true,"code":"db.closed"}`},
		{place.ErrStale, `503 {"error":"a node or process failed","maybe":true}`},
		{call(banyan.ErrTimeout), `503 {"error":"the request timed out","maybe":true,"code":"timeout"}`},
		{fmt.Errorf("mail: %w", context.DeadlineExceeded), `503 {"error":"the request timed out","maybe":true}`},
		{call(&banyan.ProcessError{PID: process, Reason: file, Delivered: true}), `503 {"error":"a node or process failed","maybe":true}`},
		{call(banyan.ErrMailboxFull), `503 {"error":"the node is overloaded","maybe":true,"code":"banyan.mailbox_full"}`},
		{context.Canceled, `503 {"error":"the request was canceled","maybe":true}`},
		{db.ErrReadOnly, `500 {"error":"internal error","maybe":false}`},
		{errors.New(`no item "context canceled"`), `422 {"error":"the request failed","maybe":true}`},
		{nodeHooks.Nested(call(&banyan.ProcessError{PID: process, Reason: &banyan.PanicError{Value: "secret"}, Delivered: true})),
			`500 {"error":"internal error","maybe":true}`},
		{nodeHooks.Nested(call(&banyan.ProcessError{PID: process, Reason: db.ErrConflict, Delivered: true})),
			`503 {"error":"a node or process failed","maybe":true}`},
		{call(banyan.ErrCallingSelf), `500 {"error":"internal error","maybe":false,"code":"banyan.calling_self"}`},
		{db.ErrNoTable, `500 {"error":"internal error","maybe":false,"code":"db.no_table"}`},
		{file, `500 {"error":"internal error","maybe":true}`},
		{&banyan.PanicError{Value: "nil map"}, `500 {"error":"internal error","maybe":true}`},
		{place.ErrOverloaded, `503 {"error":"the process is overloaded","maybe":true,"code":"place.overloaded"}`},
		{call(fmt.Errorf("%w: %w", place.ErrOverloaded, banyan.ErrNotDelivered)), `503 {"error":"the process is overloaded","maybe":false,"code":"place.overloaded"}`},
		{place.ErrStateTooLarge, `422 {"error":"the result is too large to be stored","maybe":false,"code":"place.state_too_large"}`},
	} {
		wire, err := etf.Append(nil, friend.Of[dist.Transport]().ReasonTerm(c.err))
		if err != nil {
			t.Fatal(err)
		}
		term, _, err := etf.DecodeTerm(wire, etf.DefaultLimits())
		if err != nil {
			t.Fatal(err)
		}
		remote := friend.Of[dist.Transport]().TermReason(term)
		errclass.Set(remote, errclass.Of(c.err))
		for where, err := range map[string]error{"local": c.err, "remote": remote} {
			w := httptest.NewRecorder()
			Answer(w, nil, err)
			if got := fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String())); got != c.want {
				t.Errorf("%s %v: got %s, want %s", where, err, got, c.want)
			}
		}
	}
}
