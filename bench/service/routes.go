// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"net/http"

	"github.com/banyan-go/banyan/service"
)

// A counterFunc performs one operation on a counter and returns its value. An absent counter reads as 0.
type counterFunc func(ctx context.Context, key string) (int64, error)

// counterRoutes is the HTTP API. Both sides use it, so they route requests and encode replies with the same code.
func counterRoutes(operations map[operation]counterFunc) *http.ServeMux {
	mux := http.NewServeMux()
	addOperations(mux, operations)
	return mux
}

func addOperations(mux *http.ServeMux, operations map[operation]counterFunc) {
	for op, f := range operations {
		mux.HandleFunc(string(op)+"{key}", func(w http.ResponseWriter, r *http.Request) {
			value, err := f(r.Context(), r.PathValue("key"))
			service.Answer(w, value, err)
		})
	}
}

// newIdempotencyKey stands for the header of a client. It is as long as a UUID, and as random.
func newIdempotencyKey() string { return rand.Text() + "-000000000" }
