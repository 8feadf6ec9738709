// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /events/{event}", handle(create))
	mux.HandleFunc("GET /events/{event}", handle(sales))
	mux.HandleFunc("POST /events/{event}/seats/{seat}/buy", handle(buy))
	mux.HandleFunc("POST /wallets/{wallet}/deposit", handle(deposit))
	mux.HandleFunc("GET /wallets/{wallet}", handle(balance))
	return mux
}

func create(r *http.Request) (Create, error) {
	var in input
	event := in.key("event", r.PathValue("event"))
	seats := in.number("seats", r.FormValue("seats"), 1, maxSeats)
	price := in.number("price", r.FormValue("price"), 0, maxCents)
	if in.err != nil {
		return Create{}, in.err
	}
	return banyan.Call(r.Context(), events.Of(event), Create{int(seats), price}, service.Once(r))
}

func buy(r *http.Request) (Order, error) {
	var in input
	event := in.key("event", r.PathValue("event"))
	seat := in.number("seat", r.PathValue("seat"), 0, maxSeats-1)
	wallet := in.key("wallet", r.FormValue("wallet"))
	if in.err != nil {
		return Order{}, in.err
	}
	return banyan.Call(r.Context(), events.Of(event), Buy{int(seat), wallet}, service.Once(r))
}

func deposit(r *http.Request) (Wallet, error) {
	var in input
	wallet := in.key("wallet", r.PathValue("wallet"))
	cents := in.number("cents", r.FormValue("cents"), 1, maxCents)
	if in.err != nil {
		return Wallet{}, in.err
	}
	return banyan.Call(r.Context(), wallets.Of(wallet), Deposit{cents}, service.Once(r))
}

// sales ignores Idempotency-Key, as balance does. A read is safe to repeat, and a stored reply would be stale.
func sales(r *http.Request) (Sales, error) {
	var in input
	event := in.key("event", r.PathValue("event"))
	if in.err != nil {
		return Sales{}, in.err
	}
	s, err := banyan.Call(r.Context(), events.Of(event), GetSales{})
	if s.Sold == nil { // an empty map may arrive as nil, which JSON writes as null
		s.Sold = map[int]string{}
	}
	return s, err
}

func balance(r *http.Request) (Wallet, error) {
	var in input
	wallet := in.key("wallet", r.PathValue("wallet"))
	if in.err != nil {
		return Wallet{}, in.err
	}
	return banyan.Call(r.Context(), wallets.Of(wallet), GetBalance{})
}

var errInvalid = errors.New("invalid")

// input validates the parameters of a request, and keeps the first error.
type input struct{ err error }

func (in *input) number(name, text string, least, most int64) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if in.err == nil && (err != nil || n < least || n > most) {
		in.err = fmt.Errorf("%w %s %.40q: use an integer from %d to %d", errInvalid, name, text, least, most)
	}
	return n
}

func (in *input) key(name, text string) string {
	if in.err == nil && (text == "" || len(text) > 200 || !utf8.ValidString(text)) {
		in.err = fmt.Errorf("%w %s %.40q: use 1 to 200 bytes of UTF-8", errInvalid, name, text)
	}
	return text
}

// statuses has the errors that prove that a request had no effect.
var statuses = map[error]int{
	errInvalid:          http.StatusBadRequest,
	ErrNoEvent:          http.StatusNotFound,
	ErrNoSeat:           http.StatusNotFound,
	ErrExists:           http.StatusConflict,
	ErrTaken:            http.StatusUnprocessableEntity,
	ErrWalletFull:       http.StatusUnprocessableEntity,
	place.ErrOutboxFull: http.StatusServiceUnavailable,
}

// handle writes the result of f. Status 503 always means that the request is safe to send again. That is not true of a
// POST without a key whose outcome is unknown, so it gets 504.
func handle[T any](f func(*http.Request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		value, err := f(r)
		for known, status := range statuses {
			if errors.Is(err, known) {
				fail(w, status, service.Problem{Error: err.Error()})
				return
			}
		}
		repeatable := r.Method != http.MethodPost || r.Header.Get("Idempotency-Key") != ""
		if err != nil && !repeatable && !errors.Is(err, banyan.ErrNotDelivered) {
			fail(w, http.StatusGatewayTimeout, service.Problem{Error: err.Error(), Maybe: true})
			return
		}
		service.Answer(w, value, err)
	}
}

func fail(w http.ResponseWriter, status int, p service.Problem) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(p) // the client may have disconnected
}
