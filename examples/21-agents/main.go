// SPDX-License-Identifier: Apache-2.0

// Command agents is a durable AI agent with a mock model. It has no authentication. Start with task.go, and see
// README.md.
//
//	go run ./examples/21-agents    # then open http://127.0.0.1:8080
package main

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

var parts = []any{conversations, tenants, tasks, audits,
	service.Provide(newModel), service.Provide(newTools), service.HTTP(routes)}

func main() { service.Main("agents", parts...) }

func init() {
	banyan.RegisterCall[Say]("%conversation_say")
	banyan.RegisterCall[Stop]("%conversation_stop")
	banyan.RegisterCall[Decide]("%conversation_decide")
	banyan.RegisterCall[Report]("%conversation_report")
	place.RegisterReminder[Check]("%conversation_check")
	banyan.RegisterCall[SetBudget]("%tenant_set_budget")
	banyan.RegisterCall[Reserve]("%tenant_reserve")
	banyan.RegisterCast[Settle]("%tenant_settle")
}

//go:embed page.html
var page []byte

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(page) })
	mux.Handle("POST /conversations/{key}/say", command[Say](conversations))
	mux.Handle("POST /conversations/{key}/stop", command[Stop](conversations))
	mux.Handle("POST /conversations/{key}/decide", command[Decide](conversations))
	mux.Handle("GET /conversations/{key}/transcript", service.Handle(func(r *http.Request) (Excerpt, error) {
		return excerpt(r.Context(), r.PathValue("key"), r.FormValue("before"), pageSize)
	}))
	mux.HandleFunc("GET /conversations/{key}/live", func(w http.ResponseWriter, r *http.Request) {
		cursor := cmp.Or(r.Header.Get("Last-Event-ID"), r.FormValue("after"))
		service.Stream(w, r, live.Follow(r.Context(), r.PathValue("key"), cursor))
	})
	mux.Handle("POST /tenants/{key}/budget", command[SetBudget](tenants))
	mux.Handle("GET /tenants/{key}", service.Handle(func(r *http.Request) (*Tenant, error) {
		tenant, _, err := tenants.Peek(r.Context(), r.PathValue("key"))
		return tenant, err // nil before the tenant's first request
	}))
	return mux
}

// command sends the body of a request, as a message M, to the entity in its path.
func command[M banyan.Query[S, R], S, R any](kind *place.Kind[S]) http.Handler {
	return service.Handle(func(r *http.Request) (reply R, err error) {
		var m M
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			return reply, err
		}
		return banyan.Call(r.Context(), kind.Of(r.PathValue("key")), m)
	})
}
