// SPDX-License-Identifier: Apache-2.0

package orders

import (
	"context"
	"errors"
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
	if _, err := accepted(workflow.Step(r, "charge", charge, o, workflow.Undo(refund))); err != nil {
		return "", err
	}
	approved, err := workflow.Await(r, approval, o.ApproveIn)
	if err != nil {
		return "", err // timed out or canceled: any error refunds the payment
	}
	if !approved {
		return "", ErrRejected
	}
	return accepted(workflow.Step(r, "ship", ship, o, workflow.Timeout(5*time.Second), workflow.Undo(recall)))
})

// accepted makes an error of a step that the partner has declined.
func accepted(reference string, err error) (string, error) {
	if err == nil && reference == "" {
		return "", ErrDeclined
	}
	return reference, err
}

func charge(ctx context.Context, o Order) (payment string, err error) {
	return request(ctx, Request{"charge", o.ID, o.Cents, ""})
}

func refund(ctx context.Context, o Order, payment string) error {
	return reverse(ctx, Request{"refund", o.ID, o.Cents, payment})
}

func ship(ctx context.Context, o Order) (parcel string, err error) {
	return request(ctx, Request{"ship", o.ID, 0, ""})
}

// With this undo, a shipment that gives up with an unknown outcome parks the run, and is not refunded.
func recall(ctx context.Context, o Order, parcel string) error {
	return reverse(ctx, Request{"recall", o.ID, 0, parcel})
}

// request returns "" if the partner declines. That answer covers all attempts with the key, so it is a result. As an
// error, it would park the run if an earlier attempt had timed out.
func request(ctx context.Context, r Request) (reference string, err error) {
	reference, err = service.Use[Partner](ctx)(ctx, workflow.StepID(ctx), r)
	if errors.Is(err, ErrDeclined) {
		return "", nil
	}
	return reference, err
}

func reverse(ctx context.Context, r Request) error {
	if r.Reverses == "" { // the partner has declined
		return nil
	}
	_, err := service.Use[Partner](ctx)(ctx, workflow.StepID(ctx), r)
	return err
}
