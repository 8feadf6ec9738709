// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// Flows has the functions of the steps.
type Flows struct {
	Charge, Ship   func(context.Context, FlowOrder) (string, error)
	Refund, Recall func(context.Context, FlowOrder, string, *string) error
}

type FlowOrder struct {
	Tenant, Customer string
	ApproveIn        time.Duration
}

func OrderWorkflow(f Flows) place.Placed {
	type Order = FlowOrder
	charge := f.Charge
	ship := f.Ship
	refund := f.Refund
	recall := f.Recall
	ErrRejected := errors.New("rejected")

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
		return workflow.Step(r, "ship", ship, o, workflow.Timeout(5*time.Second), workflow.Undo(recall))
	})
	return order
}

func Decide(r *workflow.Run, approved, rejected workflow.Signal[string], escalate func(*workflow.Run) error) error {
	var by, reason string
	i, err := workflow.Select(r, "decision", 48*time.Hour, approved.Into(&by), rejected.Into(&reason))
	switch {
	case errors.Is(err, workflow.ErrTimeout):
		return escalate(r)
	case err != nil:
		return err
	case i == 1:
		return fmt.Errorf("rejected: %s", reason)
	}
	return nil
}

func Apologize(fulfill func(*workflow.Run, FlowOrder) (string, error), sendMail func(context.Context, string) (bool, error)) place.Placed {
	type Order = FlowOrder
	var order = workflow.Define("order", func(r *workflow.Run, o Order) (string, error) {
		parcel, err := fulfill(r, o) // the function above
		if errors.Is(err, workflow.ErrCanceled) {
			_, _ = workflow.Step(r.WithoutCancel(), "apologize", sendMail, o.Customer)
		}
		return parcel, err
	})
	return order
}

func AddToLoop(r *workflow.Run, month int, sendReceipt func(context.Context, int) (bool, error)) error {
	round := r.Scope(strconv.Itoa(month))
	if round.Has("receipt") || !round.Has("wait") { // "wait" is the step after it
		if _, err := workflow.Step(round, "receipt", sendReceipt, month); err != nil {
			return err
		}
	}
	return nil
}

func Meter(reading workflow.Signal[int]) place.Placed {
	var meter = workflow.Define("meter", func(r *workflow.Run, total int) (int, error) {
		for i := range 100 {
			n, err := workflow.Await(r.Scope(strconv.Itoa(i)), reading, 0)
			if err != nil {
				return 0, err
			}
			total += n
		}
		return 0, workflow.Continue(r, total)
	})
	return meter
}

func StepLimits() workflow.Option {
	type Order = FlowOrder
	limits := workflow.Jobs(place.Rate(600, time.Minute), place.LimitBy(func(o Order) string { return o.Tenant }, 2))
	return limits
}
