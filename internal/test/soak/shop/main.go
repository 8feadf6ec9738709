// SPDX-License-Identifier: Apache-2.0

// Command shop is the service of the workload "carts". It has the routes of a service from "banyan new".
package main

import (
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// carts has one process per user. Its state is committed before each reply, and it stops when idle.
var carts = place.Entities("cart", newCart, place.Transactional(), place.Idle(2*time.Minute))

func main() { service.Main("shop", carts, service.HTTP(routes)) }

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /cart/{user}/{item}", func(w http.ResponseWriter, r *http.Request) {
		// With Once, a request that is repeated with the same Idempotency-Key header adds its item only once.
		add := AddItem{Item: r.PathValue("item")}
		cart, err := banyan.Call(r.Context(), carts.Of(r.PathValue("user")), add, service.Once(r))
		service.Answer(w, cart.Items, err)
	})
	mux.HandleFunc("GET /cart/{user}", func(w http.ResponseWriter, r *http.Request) {
		cart, err := banyan.Call(r.Context(), carts.Of(r.PathValue("user")), ListItems{})
		service.Answer(w, cart.Items, err)
	})
	return mux
}
