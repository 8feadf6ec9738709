// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// The client of HTTP/2 waits for the request's context in goroutines of its own.
func TestSelfIsTheContextOfAnHTTP2Request(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hang" {
			<-r.Context().Done()
		}
		_, _ = io.WriteString(w, r.Proto)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	get := func(ctx context.Context, path string) (string, error) {
		request, err := http.NewRequestWithContext(ctx, "GET", server.URL+path, nil)
		if err != nil {
			return "", err
		}
		response, err := server.Client().Do(request)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		return string(body), err
	}

	n := quietNode(t)
	_, ref := spawnLab(t, n)
	for range 10 {
		in(t, n, ref, func(self *banyan.Self) {
			if got, err := get(self, "/"); got != "HTTP/2.0" || err != nil {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}

	ended := make(chan error)
	later(t, n, ref, func(self *banyan.Self) error {
		time.AfterFunc(10*time.Millisecond, func() { _ = banyan.SendExit(outside(n), ref.PID(), banyan.ErrShutdown) })
		_, err := get(self, "/hang")
		ended <- err
		return nil
	})
	errorIs(t, next(t, ended), context.Canceled)
}
