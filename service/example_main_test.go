// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// Show is the state of an entity. Its exported fields are committed before each reply.
type Show struct{ Sold int }

func NewShow(context.Context, *banyan.Self) (*Show, error) { return &Show{}, nil }

var shows = place.Entities("show", NewShow)

var ErrSoldOut = service.Error("sold_out", http.StatusConflict, "the show is sold out")

// BuyTicket sells the next seat, and returns its number. A show handles one message at a time.
type BuyTicket struct{}

func (BuyTicket) Call(s *Show, _ *banyan.Self) (int, error) {
	if s.Sold >= 100 {
		return 0, ErrSoldOut
	}
	s.Sold++
	return s.Sold, nil
}

func init() { banyan.RegisterCall[BuyTicket]("%buy_ticket") } // lets other nodes send it

func ticketRoutes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /shows/{name}/tickets", service.Handle(func(r *http.Request) (int, error) {
		// A retry that has the same Idempotency-Key header gets the same seat.
		return banyan.Call(r.Context(), shows.Of(r.PathValue("name")), BuyTicket{})
	}))
	return mux
}

// This program sells tickets over HTTP until SIGTERM or Ctrl-C. By default it is a single node that stores its data
// in the directory tickets-data, so the count survives a restart.
//
//	$ curl -X POST 127.0.0.1:8080/shows/hamlet/tickets
//	1
//	$ curl -X POST 127.0.0.1:8080/shows/hamlet/tickets
//	2
func ExampleMain() {
	service.Main("tickets", shows, service.HTTP(ticketRoutes))
}
