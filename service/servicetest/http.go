// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"

	"github.com/banyan-go/banyan/service"
)

// Serve sends a request to the routes of the service.HTTP option on a node, and returns the response. The node also
// serves /health/, as in production. Build the request with httptest.NewRequest:
//
//	r := httptest.NewRequest("POST", "/carts/ann", strings.NewReader(`{"item":"tea"}`))
//	r.Header.Set("Content-Type", "application/json")
//	w := c.Serve(0, r)
//
// If the node is down, or is killed during the request, the response is 503 with a service.Problem.
func (c *Cluster) Serve(node int, r *http.Request) *httptest.ResponseRecorder {
	c.t.Helper()
	in := c.pick(node)
	switch {
	case in.handler == nil:
		c.t.Errorf("servicetest: %s %s: the service has no routes: pass service.HTTP to RunService", r.Method, r.URL)
		return problem(http.StatusNotFound, service.Problem{Error: "the service has no routes"})
	case !in.up():
		return problem(http.StatusServiceUnavailable, service.Problem{Error: "the node is down"})
	}
	return in.serve(in.handler, r)
}

// Do sends a request without a body to the handler that routes returns for a node, and returns the response. To use the
// routes of the [service.HTTP] option, or to send a body, use [Cluster.Serve].
func (c *Cluster) Do(node int, routes func(*service.Service) http.Handler, method, url string) *httptest.ResponseRecorder {
	in := c.pick(node)
	return in.serve(routes(in.service), httptest.NewRequestWithContext(c.t.Context(), method, url, nil))
}

func (in *incarnation) serve(h http.Handler, r *http.Request) *httptest.ResponseRecorder {
	in.requests.Add(1)
	defer in.requests.Add(-1)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(in.calls, cancel)()
	r = r.WithContext(in.service.Node.Context(ctx))
	if r.Body == nil {
		r.Body = http.NoBody
	}
	w, alive := httptest.NewRecorder(), !in.killed.Load()
	h.ServeHTTP(w, r)
	if alive && in.killed.Load() { // what the handler wrote would not have reached a client
		return problem(http.StatusServiceUnavailable, service.Problem{Error: "the node was killed during the request", Maybe: true})
	}
	return w
}

func problem(status int, p service.Problem) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(p) // a Problem always encodes
	return w
}
