// SPDX-License-Identifier: Apache-2.0

package billing

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

//go:embed page.html
var page []byte

const pageSize = 50

func routes(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(page) })
	mux.Handle("PUT /accounts/{id}", service.Handle(call[SignUp]))
	mux.Handle("GET /accounts/{id}", service.Handle(account))
	mux.Handle("DELETE /accounts/{id}", service.Handle(erase))
	mux.Handle("POST /accounts/{id}/usage", service.Handle(call[Record]))
	mux.Handle("POST /accounts/{id}/webhook", service.Handle(call[Settle]))
	mux.Handle("GET /accounts/{id}/history", service.Handle(entries))
	mux.HandleFunc("GET /accounts/{id}/live", live)
	mux.Handle("GET /admin/accounts", service.Handle(list))
	mux.Handle("GET /admin/revenue", service.Handle(total))
	mux.Handle("PUT /admin/import", service.Handle(importCSV))
	mux.HandleFunc("GET /admin/export", func(w http.ResponseWriter, r *http.Request) { export(s, w, r) })
	return mux
}

// call sends the body of a request to the account that its path names.
func call[Q banyan.Query[*Account, R], R any](r *http.Request) (none R, _ error) {
	var m Q
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		return none, invalidBody(err)
	}
	return banyan.Call(r.Context(), accounts.Of(r.PathValue("id")), m)
}

// invalidBody leaves a body that is too large to Answer, which responds with 413.
func invalidBody(err error) error {
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return err
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}

func erase(r *http.Request) (bool, error) {
	return banyan.Call(r.Context(), accounts.Of(r.PathValue("id")), Erase{})
}

func account(r *http.Request) (*Account, error) {
	a, found, err := accounts.Peek(r.Context(), r.PathValue("id"))
	if err == nil && !found {
		err = ErrNotFound
	}
	return a, err
}

func total(r *http.Request) (*Revenue, error) {
	sum, _, err := revenue.Peek(r.Context(), "total")
	return cmp.Or(sum, &Revenue{}), err
}

// Page is a part of a list. Next is the cursor of the following part, and is empty in the last.
type Page[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next"`
}

func pageOf[T any](items []T, next string, err error) (Page[T], error) {
	return Page[T]{append([]T{}, items...), next}, err // JSON writes nil as null
}

func entries(r *http.Request) (Page[place.Logged[string]], error) {
	return pageOf(history.Page(r.Context(), r.PathValue("id"), r.FormValue("cursor"), pageSize, place.Newest))
}

func live(w http.ResponseWriter, r *http.Request) {
	cursor := cmp.Or(r.Header.Get("Last-Event-ID"), r.FormValue("cursor"))
	service.Stream(w, r, history.Follow(r.Context(), r.PathValue("id"), cursor))
}

// list returns the accounts that have a status, those with the highest debt first.
func list(r *http.Request) (Page[place.Row[*Account]], error) {
	status := cmp.Or(r.FormValue("status"), "active")
	return pageOf(byDue.Page(r.Context(), r.FormValue("cursor"), pageSize, status))
}

func export(s *service.Service, w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/jsonl")
	if err := accounts.Export(r.Context(), w); err != nil {
		s.Node.Logger().Warn("export failed", "error", err)
		panic(http.ErrAbortHandler) // the status may have been sent, and a part must not look like the whole
	}
}
