// SPDX-License-Identifier: Apache-2.0

// Command chargers controls electric-vehicle chargers, which connect to any node by TCP. Each charger is a saved state
// machine, and each connection is a process. docs/live.md explains it.
//
//	go run ./examples/20-chargers
//	nc 127.0.0.1 9000                                # then type: c1 0
//	curl -X POST 127.0.0.1:8080/chargers/c1/start    # nc prints: start 1. Type: c1 1
//	curl 127.0.0.1:8080/chargers/c1                  # "charging"
package main

import (
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

func main() {
	service.Main("chargers", chargers, sockets, deliver, service.TCP(serve), service.HTTP(routes))
}

func init() {
	banyan.RegisterCall[Start]("%start")
	banyan.RegisterCall[Stop]("%stop")
	banyan.RegisterCall[Report]("%report")
	banyan.RegisterCall[Command]("%command")
	place.RegisterReminder[GiveUp]("%give_up")
}

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /chargers/{id}/start", service.Handle(func(r *http.Request) (bool, error) {
		return banyan.Call(r.Context(), chargers.Of(r.PathValue("id")), Start{})
	}))
	mux.Handle("POST /chargers/{id}/stop", service.Handle(func(r *http.Request) (bool, error) {
		return banyan.Call(r.Context(), chargers.Of(r.PathValue("id")), Stop{})
	}))
	mux.Handle("GET /chargers/{id}", service.Handle(func(r *http.Request) (Phase, error) {
		c, found, err := chargers.Peek(r.Context(), r.PathValue("id"))
		if err != nil || !found {
			return Idle, err
		}
		return c.State(), nil
	}))
	return mux
}
