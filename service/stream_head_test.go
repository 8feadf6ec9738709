// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/httpserve"
)

func TestHeadOnAStreamReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		silent := func(func(int, error) bool) { <-ctx.Done() }
		for name, serve := range map[string]http.HandlerFunc{
			"Events": func(w http.ResponseWriter, r *http.Request) { Events(w, r, make(chan int)) },
			"Stream": func(w http.ResponseWriter, r *http.Request) { Stream(w, r, silent) },
		} {
			w := httptest.NewRecorder()
			serve(w, httptest.NewRequestWithContext(ctx, http.MethodHead, "/", nil))
			if ctx.Err() != nil || !httpserve.IsEventStream(w.Header()) {
				t.Errorf("%s: got the header %v, after %v", name, w.Header(), ctx.Err())
			}
		}
	})
}
