// Command shop keeps a cart for every user, on as many nodes as there are.
package main

import (
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// carts has a process for each user. What was answered is saved; one that nobody asks for sleeps.
var carts = place.Entities("cart", newCart, place.Saved(), place.Idle(2*time.Minute))

func main() { service.Main("shop", carts, service.HTTP(routes)) }

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /cart/{user}/{item}", func(w http.ResponseWriter, r *http.Request) {
		items, err := banyan.Call(r.Context(), carts.Of(r.PathValue("user")), AddItem{r.PathValue("item")})
		service.Answer(w, items, err)
	})
	mux.HandleFunc("GET /cart/{user}", func(w http.ResponseWriter, r *http.Request) {
		items, err := banyan.Call(r.Context(), carts.Of(r.PathValue("user")), ListItems{})
		service.Answer(w, items, err)
	})
	return mux
}
