// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

var carts = place.Entities("cart", newCart, place.Idle(2*time.Minute), orders)

var parts = []any{carts, products, receipts, service.Provide(newMailer), service.HTTP(routes)}

func main() { service.Main("shop", parts...) }

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /cart/{user}/{item}", service.Handle(func(r *http.Request) ([]string, error) {
		add := AddItem{Item: r.PathValue("item")}
		cart, err := banyan.Call(r.Context(), carts.Of(r.PathValue("user")), add)
		return cart.Items, err
	}))
	mux.Handle("GET /cart/{user}", service.Handle(func(r *http.Request) ([]string, error) {
		cart, err := banyan.Call(r.Context(), carts.Of(r.PathValue("user")), ListItems{})
		return cart.Items, err
	}))
	mux.Handle("POST /orders/{user}", service.Handle(func(r *http.Request) (Order, error) {
		return banyan.Call(r.Context(), carts.Of(r.PathValue("user")), Checkout{})
	}))
	mux.Handle("GET /orders/{user}", service.Handle(func(r *http.Request) ([]place.Logged[Order], error) {
		latest, _, err := orders.Page(r.Context(), r.PathValue("user"), "", 20, place.Newest)
		return latest, err
	}))
	mux.Handle("GET /products/{item}", service.Handle(func(r *http.Request) (*Product, error) {
		product, _, err := products.Peek(r.Context(), r.PathValue("item")) // nil before the first sale
		return product, err
	}))
	return mux
}
