// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/pubsub"
	"github.com/banyan-go/banyan/service"
)

//go:embed page.html
var page []byte

var viewers = pubsub.NewPresence[struct{}]("viewers")

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(page) })
	mux.HandleFunc("PUT /events/{event}", handle(create))
	mux.HandleFunc("GET /events/{event}", handle(sales))
	mux.HandleFunc("GET /events/{event}/live", live)
	mux.HandleFunc("GET /events/{event}/viewers", audience)
	mux.HandleFunc("POST /events/{event}/seats/{seat}/buy", handle(buy))
	mux.HandleFunc("GET /wallets", handle(list))
	mux.HandleFunc("GET /wallets/{wallet}", handle(balance))
	mux.HandleFunc("POST /wallets/{wallet}/deposit", handle(deposit))
	mux.HandleFunc("DELETE /wallets/{wallet}", handle(erase))
	return mux
}

func create(r *request) (Create, error) {
	m := Create{int(r.number("seats", 1, maxSeats)), r.number("price", 0, maxCents)}
	return call(r, events.Of(r.key("event")), m)
}

func buy(r *request) (Order, error) {
	return call(r, events.Of(r.key("event")), Buy{int(r.number("seat", 0, maxSeats-1)), r.key("wallet")})
}

func deposit(r *request) (Wallet, error) {
	return call(r, wallets.Of(r.key("wallet")), Deposit{r.number("cents", 1, maxCents)})
}

func erase(r *request) (Wallet, error)    { return call(r, wallets.Of(r.key("wallet")), Erase{}) }
func balance(r *request) (*Wallet, error) { return peek(r, wallets, "wallet") }
func sales(r *request) (*Event, error)    { return peek(r, events, "event") }

func list(r *request) ([]string, error) {
	keys := []string{} // JSON writes nil as null
	for key, err := range wallets.Keys(r.Context(), "") {
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// live streams an event. The client is a viewer until the request's context is done.
func live(w http.ResponseWriter, r *http.Request) {
	_, err := sales(&request{Request: r})
	if err == nil {
		_, err = viewers.Join(r.Context(), r.PathValue("event"), "", struct{}{})
	}
	if err != nil {
		fail(w, r, err)
		return
	}
	service.Stream(w, r, events.Watch(r.Context(), r.PathValue("event")))
}

// audience streams what the seat map needs in addition to the sales.
func audience(w http.ResponseWriter, r *http.Request) {
	e, err := sales(&request{Request: r})
	if err != nil {
		fail(w, r, err)
		return
	}
	service.Stream(w, r, func(yield func(map[string]int, error) bool) {
		for present, err := range viewers.Watch(r.Context(), r.PathValue("event")) {
			if !yield(map[string]int{"seats": e.Seats, "viewers": present.Len()}, err) {
				return
			}
		}
	})
}

// request validates the parameters of a path or a form as they are read, and keeps the first error.
type request struct {
	*http.Request
	err error
}

func (r *request) number(name string, least, most int64) int64 {
	text := cmp.Or(r.PathValue(name), r.FormValue(name))
	n, err := strconv.ParseInt(text, 10, 64)
	if r.err == nil && (err != nil || n < least || n > most) {
		r.err = fmt.Errorf("%w %s %.40q: use an integer from %d to %d", errInvalid, name, text, least, most)
	}
	return n
}

func (r *request) key(name string) string {
	text := cmp.Or(r.PathValue(name), r.FormValue(name))
	if r.err == nil && (text == "" || len(text) > 200 || !utf8.ValidString(text)) {
		r.err = fmt.Errorf("%w %s %.40q: use 1 to 200 bytes of UTF-8", errInvalid, name, text)
	}
	return text
}

// call sends a message with the request's idempotency key, unless a parameter was invalid.
func call[S, R any, Q banyan.Query[S, R]](r *request, to banyan.Dest[S], m Q) (reply R, err error) {
	if r.err != nil {
		return reply, r.err
	}
	return banyan.Call(r.Context(), to, m, service.Once(r.Request))
}

// peek reads the committed state of the entity whose key is the named parameter.
func peek[S any](r *request, kind *place.Kind[*S], name string) (*S, error) {
	key := r.key(name)
	if r.err != nil {
		return nil, r.err
	}
	state, found, err := kind.Peek(r.Context(), key)
	if err == nil && !found {
		err = fmt.Errorf("the %s %w", name, ErrNotFound)
	}
	return state, err
}

func handle[T any](f func(*request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if value, err := f(&request{Request: r}); err != nil {
			fail(w, r, err)
		} else {
			service.Answer(w, value, nil)
		}
	}
}

var errInvalid = errors.New("invalid")

// fail writes an error. Status 503 always means that the request is safe to send again. That is not true of a POST
// without a key whose outcome is unknown, so it gets 504.
func fail(w http.ResponseWriter, r *http.Request, err error) {
	repeatable := r.Method != http.MethodPost || r.Header.Get("Idempotency-Key") != ""
	noEffect := errors.Is(err, ErrTaken) || errors.Is(err, ErrWalletFull) ||
		errors.Is(err, banyan.ErrNotDelivered) || errors.Is(err, place.ErrOutboxFull)
	status := http.StatusGatewayTimeout
	switch {
	case errors.Is(err, errInvalid):
		status = http.StatusBadRequest
	case errors.Is(err, ErrNotFound):
		status = http.StatusNotFound
	case errors.Is(err, ErrExists):
		status = http.StatusConflict
	case repeatable || noEffect:
		service.Answer(w, nil, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	problem := service.Problem{Error: err.Error(), Maybe: status == http.StatusGatewayTimeout}
	_ = json.NewEncoder(w).Encode(problem) // the client may have disconnected
}
