// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/route"
)

var errInvalid = errors.New("a check needs an id and a url of up to 1000 bytes, and an interval in ms of 100 or more")

func serve(self *banyan.Self) error {
	router := route.New(self.Node(), reporters, route.LeastLoaded)
	mux := http.NewServeMux()
	mux.Handle("PUT /checks/{id}", handle(func(r *http.Request) (string, error) {
		id, url := r.PathValue("id"), r.FormValue("url")
		ms, err := strconv.ParseInt(r.FormValue("ms"), 10, 32)
		if err != nil || ms < 100 || url == "" || max(len(id), len(url)) > 1000 {
			return "", errInvalid
		}
		check := Check{url, time.Duration(ms) * time.Millisecond}
		return "ok", store.Update(r.Context(), func(tx *db.Tx) error { return checks.Put(tx, id, check) })
	}))
	mux.Handle("DELETE /checks/{id}", handle(func(r *http.Request) (string, error) {
		return "ok", store.Update(r.Context(), func(tx *db.Tx) error { return checks.Delete(tx, r.PathValue("id")) })
	}))
	mux.Handle("GET /checks/{id}", handle(func(r *http.Request) ([]Result, error) {
		return banyan.Call(r.Context(), probes.Of(r.PathValue("id")), Recent{})
	}))
	mux.Handle("GET /nodes", handle(func(r *http.Request) (map[banyan.Atom]int, error) {
		entries, err := probes.List(r.Context())
		counts := map[banyan.Atom]int{}
		for _, e := range entries {
			counts[e.PID.Node]++
		}
		return counts, err
	}))
	mux.Handle("POST /reports", handle(func(r *http.Request) (banyan.Atom, error) {
		return banyan.Call(r.Context(), router, Report{}, banyan.Timeout(time.Minute))
	}))
	mux.HandleFunc("GET /alerts", streamAlerts)

	base := self.Node().Context(context.Background())
	server := &http.Server{Addr: *address, Handler: mux, BaseContext: func(net.Listener) context.Context { return base }}
	context.AfterFunc(self.Context(), func() { server.Close() })
	if err := server.ListenAndServe(); err != http.ErrServerClosed {
		return err
	}
	return nil
}

func handle[T any](f func(*http.Request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		value, err := f(r)
		switch {
		case err == nil:
			json.NewEncoder(w).Encode(value)
		case err == errInvalid:
			http.Error(w, err.Error(), http.StatusBadRequest)
		case errors.Is(err, roster.ErrNotFound):
			http.Error(w, err.Error(), http.StatusNotFound)
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}
}

func streamAlerts(w http.ResponseWriter, r *http.Request) {
	subscription, err := alerts.Subscribe(r.Context(), "all")
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer subscription.Close()
	http.NewResponseController(w).Flush()
	for alert, err := range subscription.All() {
		if err != nil {
			return
		}
		json.NewEncoder(w).Encode(alert)
		http.NewResponseController(w).Flush()
	}
}
