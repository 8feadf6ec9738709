// SPDX-License-Identifier: Apache-2.0

package shop

import (
	"cmp"
	_ "embed"
	"net/http"
	"strconv"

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
	mux.Handle("PUT /events/{event}", service.Handle(create))
	mux.Handle("GET /events/{event}", service.Handle(sales))
	mux.HandleFunc("GET /events/{event}/live", live)
	mux.HandleFunc("GET /events/{event}/viewers", audience)
	mux.Handle("POST /events/{event}/seats/{seat}/buy", service.Handle(buy))
	mux.Handle("GET /wallets", service.Handle(list))
	mux.Handle("GET /wallets/{wallet}", service.Handle(balance))
	mux.Handle("POST /wallets/{wallet}/deposit", service.Handle(deposit))
	mux.Handle("DELETE /wallets/{wallet}", service.Handle(erase))
	return mux
}

func sales(r *http.Request) (*Event, error)    { return peek(r, events, ErrNoEvent) }
func balance(r *http.Request) (*Wallet, error) { return peek(r, wallets, ErrNoWallet) }
func erase(r *http.Request) (Wallet, error)    { return call(r, wallets, Erase{}, nil) }

func create(r *http.Request) (Create, error) {
	seats, badSeats := number(r, "seats", 1, maxSeats, ErrSeats)
	price, badPrice := number(r, "price", 0, maxCents, ErrPrice)
	return call(r, events, Create{int(seats), price}, cmp.Or(badSeats, badPrice))
}

func buy(r *http.Request) (Order, error) {
	seat, err := number(r, "seat", 0, maxSeats-1, ErrSeat)
	return call(r, events, Buy{int(seat), r.FormValue("wallet")}, err)
}

func deposit(r *http.Request) (Wallet, error) {
	cents, err := number(r, "cents", 1, maxCents, ErrCents)
	return call(r, wallets, Deposit{cents}, err)
}

func list(r *http.Request) ([]string, error) {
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
	_, err := sales(r)
	if err == nil {
		_, err = viewers.Join(r.Context(), r.PathValue("event"), "", struct{}{})
	}
	if err != nil {
		service.Answer(w, nil, err)
		return
	}
	service.Stream(w, r, events.Watch(r.Context(), r.PathValue("event")))
}

// audience streams the number of viewers.
func audience(w http.ResponseWriter, r *http.Request) {
	e, err := sales(r)
	if err != nil {
		service.Answer(w, nil, err)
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

func number(r *http.Request, name string, least, most int64, invalid error) (int64, error) {
	n, err := strconv.ParseInt(cmp.Or(r.PathValue(name), r.FormValue(name)), 10, 64)
	if err != nil || n < least || n > most {
		return 0, invalid
	}
	return n, nil
}

// call sends m to the entity that the path names, unless a parameter is invalid.
func call[S, R any, Q banyan.Query[S, R]](r *http.Request, kind *place.Kind[S], m Q, invalid error) (none R, _ error) {
	if invalid != nil {
		return none, invalid
	}
	return banyan.Call(r.Context(), kind.Of(r.PathValue(kind.Name())), m)
}

func peek[S any](r *http.Request, kind *place.Kind[S], missing error) (S, error) {
	state, found, err := kind.Peek(r.Context(), r.PathValue(kind.Name()))
	if err == nil && !found {
		err = missing
	}
	return state, err
}
