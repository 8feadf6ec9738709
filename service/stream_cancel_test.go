// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/service"
)

// unpropagated is a context whose cancellation has not reached its children yet.
type unpropagated struct{ context.Context }

func (unpropagated) Done() <-chan struct{} { return nil }

func TestStreamDoesNotReportDisconnection(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(unpropagated{ctx}, http.MethodGet, "/", nil)
	service.Stream(w, r, func(yield func(int, error) bool) {
		if yield(7, nil) {
			cancel()
			yield(0, ctx.Err())
		}
	})
	if got := w.Body.String(); !strings.HasSuffix(got, "data: 7\n\n") {
		t.Errorf("got %q, want the state as the last event", got)
	}
}
