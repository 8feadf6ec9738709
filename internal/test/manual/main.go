// SPDX-License-Identifier: Apache-2.0

// Command manual is the program of docs/service.md, as it stands there.
package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type Auction struct{ Highest int } // exported fields are stored

type Bid struct{ Amount int }

func (b Bid) Call(a *Auction, _ *banyan.Self) (Auction, error) {
	if b.Amount <= a.Highest {
		return *a, fmt.Errorf("bid more than %d", a.Highest)
	}
	a.Highest = b.Amount
	return *a, nil
}

func NewAuction(context.Context, *banyan.Self) (*Auction, error) { return &Auction{}, nil }

var auctions = place.Entities("auction", NewAuction, place.Transactional())

func init() { // one line for each message; it covers the reply too
	banyan.RegisterCall[Bid]("%bid")
}

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /auction/{item}", func(w http.ResponseWriter, r *http.Request) {
		amount, _ := strconv.Atoi(r.FormValue("amount"))
		a, err := banyan.Call(r.Context(), auctions.Of(r.PathValue("item")), Bid{amount})
		service.Answer(w, a, err)
	})
	return mux
}

func main() { service.Main("auction", auctions, service.HTTP(routes)) }
