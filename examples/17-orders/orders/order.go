// SPDX-License-Identifier: Apache-2.0

package orders

import (
	"context"
	"net/http"
	"time"

	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

// Order is the input of a run.
type Order struct {
	ID        string
	Cents     int64
	ApproveIn time.Duration
}

// The errors of an order. They are declared, so errors.Is recognizes them after they have been stored.
var (
	ErrDeclined = service.Error("orders_declined", http.StatusPaymentRequired, "the partner declined")
	ErrRejected = service.Error("orders_rejected", http.StatusConflict, "the order was rejected")
)

const approval workflow.Signal[bool] = "approval"

var order = workflow.Define("order", func(r *workflow.Run, o Order) (parcel string, err error) {
	if _, err := workflow.Step(r, "charge", charge, o, workflow.Undo(refund)); err != nil {
		return "", err
	}
	approved, err := workflow.Await(r, approval, o.ApproveIn)
	if err != nil {
		return "", err // timed out or canceled: any error refunds the payment
	}
	if !approved {
		return "", ErrRejected
	}
	return workflow.Step(r, "ship", ship, o, workflow.Undo(recall))
})

func charge(ctx context.Context, o Order) (payment string, err error) {
	return request(ctx, Request{Action: "charge", Order: o.ID, Cents: o.Cents})
}

func refund(ctx context.Context, o Order, chargeID string, _ *string) error {
	_, err := request(ctx, Request{Action: "refund", Order: o.ID, Reverses: chargeID})
	return err
}

func ship(ctx context.Context, o Order) (parcel string, err error) {
	return request(ctx, Request{Action: "ship", Order: o.ID})
}

func recall(ctx context.Context, o Order, shipID string, _ *string) error {
	_, err := request(ctx, Request{Action: "recall", Order: o.ID, Reverses: shipID})
	return err
}

// request calls the bank or the carrier, with the id of the step as the idempotency key.
func request(ctx context.Context, r Request) (reference string, err error) {
	return service.Use[Partner](ctx)(ctx, workflow.StepID(ctx), r)
}
