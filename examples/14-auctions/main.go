// SPDX-License-Identifier: Apache-2.0

// Chapter 14: auctions.
//
// Here all comes together. Every item has a process, which takes the bids and saves them. It closes at its time, also
// if all nodes are restarted before. Everybody who watches sees each bid, whatever node their browser is connected to.
// README.md goes through it, and shows the same in plain Go with PostgreSQL.
//
//	go run ./examples/14-auctions          then open http://127.0.0.1:8080
//
// As three nodes, each in a terminal of its own:
//
//	export BANYAN_NODES=a@127.0.0.1,b@127.0.0.1,c@127.0.0.1 BANYAN_MEET=/tmp/auctions
//	export BANYAN_DATA=/tmp/auctions-cluster
//	go run ./examples/14-auctions -node a@127.0.0.1 -http 127.0.0.1:8001
//	go run ./examples/14-auctions -node b@127.0.0.1 -http 127.0.0.1:8002
//	go run ./examples/14-auctions -node c@127.0.0.1 -http 127.0.0.1:8003
//
//	curl -X POST 'http://127.0.0.1:8001/auction/vase/open?seconds=600'
//	curl -X POST 'http://127.0.0.1:8002/auction/vase/bid?bidder=ann&amount=5'
//	curl http://127.0.0.1:8003/auction/vase
package main

import (
	_ "embed"
	"net/http"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service"
)

//go:embed page.html
var page []byte

func main() { service.Main("auctions", auctions, service.HTTP(routes)) }

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(page) })
	mux.HandleFunc("POST /auction/{item}/open", func(w http.ResponseWriter, r *http.Request) {
		if seconds, ok := number(w, r, "seconds"); ok {
			state, err := banyan.Call(r.Context(), auctions.Of(r.PathValue("item")), Open{time.Duration(seconds) * time.Second})
			service.Answer(w, state, err)
		}
	})
	mux.HandleFunc("POST /auction/{item}/bid", func(w http.ResponseWriter, r *http.Request) {
		if amount, ok := number(w, r, "amount"); ok {
			state, err := banyan.Call(r.Context(), auctions.Of(r.PathValue("item")), Bid{r.FormValue("bidder"), amount})
			service.Answer(w, state, err)
		}
	})
	mux.HandleFunc("GET /auction/{item}", func(w http.ResponseWriter, r *http.Request) {
		state, err := banyan.Call(r.Context(), auctions.Of(r.PathValue("item")), Look{})
		service.Answer(w, state, err)
	})
	mux.HandleFunc("GET /auction/{item}/events", watch)
	return mux
}

// watch streams the state of an auction until the browser disconnects.
func watch(w http.ResponseWriter, r *http.Request) {
	item := r.PathValue("item")
	service.Stream(w, r, func(yield func(State, error) bool) {
		for a, err := range auctions.Watch(r.Context(), item) {
			var s State
			if a != nil {
				s = a.state()
				s.Item = item // it is not stored, and Watch does not call the constructor
			} else if err == nil {
				continue // the auction has not been opened yet
			}
			if !yield(s, err) {
				return
			}
		}
	})
}

// number is a form's value from 1 to a billion.
func number(w http.ResponseWriter, r *http.Request, name string) (int, bool) {
	n, err := strconv.Atoi(r.FormValue(name))
	if err != nil || n < 1 || n > 1e9 {
		http.Error(w, name+": use a number from 1 to 1000000000", http.StatusBadRequest)
		return 0, false
	}
	return n, true
}
