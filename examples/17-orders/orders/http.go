// SPDX-License-Identifier: Apache-2.0

package orders

import (
	"cmp"
	"net/http"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

// Parts are the parts of the service.
var Parts = []any{order, service.HTTP(routes), service.Provide(newPartner)}

var errInvalid = service.Error("orders_invalid", http.StatusBadRequest,
	"invalid order: use positive values, as in ?cents=250&approve_in=48h")

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("PUT /orders/{id}", service.Handle(start))
	mux.Handle("POST /orders/{id}/approve", decide(true))
	mux.Handle("POST /orders/{id}/reject", decide(false))
	mux.Handle("DELETE /orders/{id}", service.Handle(func(r *http.Request) (string, error) {
		return "canceling", order.Of(r.PathValue("id")).Cancel(r.Context())
	}))
	mux.Handle("GET /orders/{id}", service.Handle(func(r *http.Request) (workflow.Info, error) {
		return order.Of(r.PathValue("id")).Get(r.Context())
	}))
	return mux
}

// start is safe to repeat, because an id starts one run.
func start(r *http.Request) (string, error) {
	cents, err := strconv.ParseInt(r.FormValue("cents"), 10, 64)
	if err != nil || cents <= 0 {
		return "", errInvalid
	}
	approveIn, err := time.ParseDuration(cmp.Or(r.FormValue("approve_in"), "48h"))
	if err != nil || approveIn <= 0 {
		return "", errInvalid
	}
	id := r.PathValue("id")
	return "started", order.Start(r.Context(), id, Order{id, cents, approveIn})
}

func decide(approved bool) http.Handler {
	return service.Handle(func(r *http.Request) (string, error) {
		return "sent", approval.Send(r.Context(), order.Of(r.PathValue("id")), approved)
	})
}
