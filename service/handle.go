// SPDX-License-Identifier: Apache-2.0

package service

import (
	"fmt"
	"net/http"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/httpserve"
)

// Handle returns a handler that calls f and writes its result as [Answer] does:
//
//	mux.Handle("POST /carts/{user}", service.Handle(func(r *http.Request) (int, error) {
//		return banyan.Call(r.Context(), carts.Of(r.PathValue("user")), AddItem{1})
//	}))
//
// Use Handle for each route that returns JSON, unless it needs the http.ResponseWriter. The request's Idempotency-Key
// applies as in the service's own server, also in another one whose requests carry the node in their context.
func Handle[T any](f func(*http.Request) (T, error)) http.HandlerFunc {
	handle := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		value, err := f(r)
		Answer(w, value, err)
	})
	return withExchange(handle)
}

// withExchange lets h see the exchange of its request, also in another server and behind a middleware that hides it.
func withExchange(h http.Handler) http.HandlerFunc {
	work := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.(*exchange).serveWork(h, r) })
	elsewhere := exchanging(work, httpserve.Limits{}, true)
	return func(w http.ResponseWriter, r *http.Request) {
		x, _ := r.Context().Value(httpserve.ExchangeKey{}).(*exchange)
		switch {
		case exchangeOf(w) != nil:
			h.ServeHTTP(w, r)
		case x != nil:
			h.ServeHTTP(wrappedWriter{w, x}, r)
		default:
			elsewhere.ServeHTTP(w, r)
		}
	}
}

// wrappedWriter is the writer of a middleware that has no method Unwrap.
type wrappedWriter struct {
	http.ResponseWriter
	x *exchange
}

var declaring sync.Mutex // makes the lookup and the registration in Error one step

// Error declares an error with an HTTP status. [Handle] and [Answer] respond with that status and text, even if the
// error is wrapped. Error panics unless the status is 400 to 499, or 503. The error is registered under name, as by
// [banyan.RegisterError], so a handler on any node can return it. Call Error when the program starts:
//
//	var ErrNoSuchSeat = service.Error("shop_no_such_seat", http.StatusNotFound, "the seat does not exist")
//
// With 429 or 503 the error is temporary: it is not stored for an idempotency key, and the response has a Retry-After
// header. Return it only if the request has had no effect.
//
// Declaring a name again returns the first error, so that two builds can share a test. Error panics if the status or
// the text differs.
func Error(name string, status int, text string) error {
	if (status < 400 || status > 499) && status != http.StatusServiceUnavailable {
		panic(fmt.Sprintf("service.Error(%q): invalid status %d: use 400 to 499, or 503", name, status))
	}
	err := &failure.Declared{Status: status, Text: text}
	declaring.Lock()
	defer declaring.Unlock()
	registered, _ := banyan.ErrorByCode(name)
	if first, ok := registered.(*failure.Declared); ok {
		if first.Status != status || first.Text != text {
			panic(fmt.Sprintf("service.Error(%q): already declared as %d %q: use that status and text, or another name",
				name, first.Status, first.Text))
		}
		return first
	}
	banyan.RegisterError(name, err)
	return err
}
