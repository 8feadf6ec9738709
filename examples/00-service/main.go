// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type Show struct{ Sold int } // the state: its exported fields are committed before each reply
type Buy struct{ Seats int } // a message

var errSoldOut = service.Error("sold_out", http.StatusConflict, "the show is sold out")

func (m Buy) Call(s *Show, _ *banyan.Self) (int, error) { // one at a time for each show
	s.Sold += m.Seats
	if s.Sold > 100 {
		return 0, errSoldOut // rolls the change back
	}
	return s.Sold, nil
}

func newShow(context.Context, *banyan.Self) (*Show, error) { return &Show{}, nil }

var shows = place.Entities("show", newShow)

func init() { banyan.RegisterCall[Buy]("%buy") } // every message needs a name; "%" lets it gain fields later

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /shows/{name}/tickets", service.Handle(func(r *http.Request) (int, error) {
		return banyan.Call(r.Context(), shows.Of(r.PathValue("name")), Buy{Seats: 1})
	}))
	return mux
}

func main() { service.Main("tickets", shows, service.HTTP(routes)) }
