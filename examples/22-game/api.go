// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/banyan-go/banyan"
)

func routes(board *Board, judge banyan.Dest[*Board]) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /rooms/{id}/moves", handle(func(r *http.Request) (Player, error) {
		var m Move
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			return Player{}, fmt.Errorf("%w: %w", banyan.ErrBadArgument, err)
		}
		return banyan.Call(r.Context(), rooms.Of(r.PathValue("id")), m)
	}))
	mux.Handle("GET /rooms/{id}", handle(func(r *http.Request) (Frame, error) {
		return banyan.Call(r.Context(), rooms.Of(r.PathValue("id")), Look{})
	}))
	mux.Handle("POST /rooms/{id}/finish", handle(func(r *http.Request) (banyan.Atom, error) {
		players, err := banyan.Call(r.Context(), rooms.Of(r.PathValue("id")), Finish{})
		if err != nil {
			return "", err
		}
		return banyan.Call(r.Context(), judge, Judge{r.PathValue("id"), players})
	}))
	mux.Handle("POST /seek/{player}", handle(func(r *http.Request) (Match, error) {
		return banyan.Call(r.Context(), matchmaker, Seek{r.PathValue("player")})
	}))
	mux.Handle("GET /top/{n}", handle(func(r *http.Request) ([]Rank, error) {
		n, _ := strconv.Atoi(r.PathValue("n"))
		return board.top(r.Context(), min(n, 100))
	}))
	mux.Handle("GET /players/{player}", handle(func(r *http.Request) (Standing, error) {
		return board.standing(r.Context(), r.PathValue("player"))
	}))
	mux.Handle("GET /where", handle(func(r *http.Request) (map[banyan.Atom]int, error) {
		entries, err := rooms.List(r.Context())
		counts := map[banyan.Atom]int{}
		for _, e := range entries {
			counts[e.PID.Node]++
		}
		return counts, err
	}))
	mux.HandleFunc("GET /rooms/{id}/events", events)
	return mux
}

// events streams the frames of a room. If the stream ends, as in a drain, a browser opens another.
func events(w http.ResponseWriter, r *http.Request) {
	ctx, id := r.Context(), r.PathValue("id")
	_, errJoin := viewers.Join(ctx, id, r.FormValue("player"), struct{}{})
	stream, errSubscribe := frames.Subscribe(ctx, id)
	_, errLook := banyan.Call(ctx, rooms.Of(id), Look{})
	if err := errors.Join(errJoin, errSubscribe, errLook); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for frame, err := range stream.All() {
		if err == nil && frame.Tick%100 == 0 { // a room that is watched is not idle
			_, err = banyan.Call(ctx, rooms.Of(id), Look{})
		}
		if err != nil {
			return
		}
		text, _ := json.Marshal(frame)
		fmt.Fprintf(w, "data: %s\n\n", text)
		_ = http.NewResponseController(w).Flush() // an error cancels ctx
	}
}

func handle[T any](f func(*http.Request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch value, err := f(r); {
		case err == nil:
			_ = json.NewEncoder(w).Encode(value) // the client has left
		case errors.Is(err, banyan.ErrBadArgument):
			http.Error(w, err.Error(), http.StatusBadRequest)
		case errors.Is(err, errOver):
			http.Error(w, err.Error(), http.StatusConflict)
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}
}
