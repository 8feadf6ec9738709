// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type Account struct {
	Mail, Status string
	Due          int64
}

type Entry struct{ Text string }

type Warehouse interface {
	Insert(ctx context.Context, id, key string, e Entry) error
}

func NewAccount(context.Context, *banyan.Self) (*Account, error) { return &Account{}, nil }

var history = place.Log[Entry]("history", place.Keep(90*24*time.Hour))
var accounts = place.Entities("account", NewAccount, history)

func Append(self *banyan.Self) error {
	err := history.Append(self, Entry{"opened"}) // commits with the turn
	return err
}

func Page(ctx context.Context, cursor string) {
	page, next, err := history.Page(ctx, "ann", cursor, 50, place.Newest) // cursor is "" at first
	fmt.Println(page, next, err)
}

func Serve(mux *http.ServeMux) {
	mux.HandleFunc("GET /accounts/{id}/live", func(w http.ResponseWriter, r *http.Request) {
		service.Stream(w, r, history.Follow(r.Context(), r.PathValue("id"), r.Header.Get("Last-Event-ID")))
	})
	feed := history.Consume("warehouse", func(ctx context.Context, batch []place.Logged[Entry]) error {
		for _, e := range batch {
			// Insert ignores an id that the warehouse already has.
			if err := service.Use[Warehouse](ctx).Insert(ctx, e.ID, e.Key, e.Entry); err != nil {
				return err
			}
		}
		return nil
	})
	service.Main("billing", accounts, feed)
}

func Find(ctx context.Context) {
	var byMail = place.Unique("mail", func(a *Account) (string, bool) { return a.Mail, a.Mail != "" })

	key, found, err := byMail.Find(ctx, "ann@example.com")
	fmt.Println(key, found, err)
}

func List(ctx context.Context, cursor string) {
	var byDue = place.IndexBy("due",
		place.Asc(func(a *Account) string { return a.Status }),
		place.Desc(func(a *Account) int64 { return a.Due }),
		place.Where(func(a *Account) bool { return a.Due > 0 }))

	rows, next, err := byDue.Page(ctx, cursor, 50, "active") // those with this status, the highest debt first
	fmt.Println(rows, next, err)
}
