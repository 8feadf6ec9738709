// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

func routes(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /device/{key}/add", func(w http.ResponseWriter, r *http.Request) {
		if n, ok := number(w, r, "n", 1); ok {
			value, err := banyan.Call(r.Context(), devices.Of(r.PathValue("key")), Report{n})
			service.Answer(w, value, err)
		}
	})
	mux.HandleFunc("GET /device/{key}", func(w http.ResponseWriter, r *http.Request) {
		value, err := banyan.Call(r.Context(), devices.Of(r.PathValue("key")), Read{})
		service.Answer(w, value, err)
	})
	mux.HandleFunc("POST /device/{key}/remind", func(w http.ResponseWriter, r *http.Request) {
		if ms, ok := number(w, r, "ms", 1000); ok {
			value, err := banyan.Call(r.Context(), devices.Of(r.PathValue("key")),
				Remind{place.NewID(r.Context()), time.Duration(ms) * time.Millisecond})
			service.Answer(w, value, err)
		}
	})
	mux.HandleFunc("GET /leader", func(w http.ResponseWriter, r *http.Request) {
		ticks, err := banyan.Call(r.Context(), leader, ReadTicks{})
		service.Answer(w, ticks, err)
	})
	mux.HandleFunc("GET /where/{key}", func(w http.ResponseWriter, r *http.Request) {
		node, err := devices.Where(r.Context(), r.PathValue("key"))
		service.Answer(w, map[string]banyan.Atom{"node": node}, err)
	})
	mux.HandleFunc("GET /nodes", func(w http.ResponseWriter, _ *http.Request) {
		type member struct {
			Node  banyan.Atom `json:"node"`
			State string      `json:"state"`
			Reach string      `json:"reach"`
		}
		var list []member
		for m := range s.Cluster.Members() {
			list = append(list, member{m.Name, m.State.String(), m.Reach.String()})
		}
		service.Answer(w, list, nil)
	})
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		err := s.Ready(r.Context())
		if err != nil {
			err = fmt.Errorf("%w: %w", err, banyan.ErrNotDelivered)
		}
		service.Answer(w, map[string]bool{"ready": true}, err)
	})
	return mux
}

// number is a parameter that is no less than 0.
func number(w http.ResponseWriter, r *http.Request, name string, otherwise int) (int, bool) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return otherwise, true
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 0 {
		http.Error(w, fmt.Sprintf("%s=%.20q: use a number from 0 to 2147483647", name, text), http.StatusBadRequest)
		return 0, false
	}
	return int(n), true
}
