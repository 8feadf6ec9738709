// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

// The service takes orders like examples/17-orders, but also moves points from the customer's wallet to the shop's, and
// pays in a child. Both happen while the order waits for its approval.

const shopWallet = "shop"

type wallet struct{ Points int64 }

type add struct{ Points int64 }

func (m add) Call(w *wallet, _ *banyan.Self) (int64, error) {
	w.Points += m.Points
	return w.Points, nil
}

func init() { banyan.RegisterCall[add]("%soak_add") }

var wallets = place.Entities("wallet", zero[wallet], place.Transactional())

type purchase struct {
	ID        string
	Cents     int64
	ApproveIn time.Duration
}

var (
	errDeclined = errors.New("declined")
	errSDK      = errors.New("the SDK has failed")
	errRejected = errors.New("rejected")
)

const approval workflow.Signal[bool] = "approval"

var payment = workflow.Define("payment", func(r *workflow.Run, p purchase) (string, error) {
	reference, err := bankStep(r, p, "charge", "refund")
	if err != nil {
		return "", err
	}
	return reference, workflow.Sleep(r, "clear", 500*time.Millisecond)
})

var checkout = workflow.Define("checkout", func(r *workflow.Run, p purchase) (string, error) {
	move := func(r *workflow.Run, name, owner string, points int64) error {
		w := wallets.Of(owner)
		_, err := workflow.Call(r, name, w, add{points}, workflow.UndoCall(w, add{-points}))
		return err
	}
	err := workflow.Parallel(r, func(r *workflow.Run) error {
		if err := move(r, "debit", p.ID, -p.Cents); err != nil {
			return err
		}
		return move(r, "credit", shopWallet, p.Cents)
	}, func(r *workflow.Run) error {
		_, err := workflow.Child(r, "pay", payment, p, workflow.Undo(refundPayment))
		return err
	}, func(r *workflow.Run) error {
		approved, err := workflow.Await(r, approval, p.ApproveIn)
		if err == nil && !approved {
			return errRejected
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return bankStep(r, p, "ship", "recall")
})

// bankStep returns the reference of an action. The bank's refusal is a result, because it rules out any effect.
func bankStep(r *workflow.Run, p purchase, action, undo string) (string, error) {
	if isCareless(p.Cents) {
		return carelessStep(r, p, action, undo)
	}
	ask := func(ctx context.Context, p purchase) (string, error) {
		return askBank(ctx, request{Action: action, Order: p.ID, Cents: p.Cents})
	}
	reference, err := workflow.Step(r, action, ask, p, workflow.Timeout(5*time.Second), workflow.Undo(reversal(undo)))
	if err == nil && reference == "" {
		return "", errDeclined
	}
	return reference, err
}

// isCareless selects the half of the orders that uses carelessStep.
func isCareless(cents int64) bool { return cents%2 == 0 }

// carelessStep is bankStep through an SDK that returns only plain errors, also after the bank has charged.
func carelessStep(r *workflow.Run, p purchase, action, undo string) (string, error) {
	ask := func(ctx context.Context, p purchase) (string, error) {
		reference, err := askBank(ctx, request{Action: action, Order: p.ID, Cents: p.Cents})
		if err != nil || reference == "" {
			return "", errSDK
		}
		return reference, nil
	}
	return workflow.Step(r, action, ask, p, workflow.Timeout(5*time.Second), workflow.MaxAttempts(2),
		workflow.Undo(reversal(undo)))
}

// reversal reverses a step by its id, which the bank uses as the reference.
func reversal(action string) func(context.Context, purchase, string, *string) error {
	return func(ctx context.Context, p purchase, stepID string, reference *string) error {
		if reference != nil && *reference == "" { // the bank has declined
			return nil
		}
		_, err := askBank(ctx, request{Action: action, Order: p.ID, Cents: p.Cents, Reverses: stepID})
		return err
	}
}

func refundPayment(ctx context.Context, p purchase, _ string, reference *string) error {
	if reference == nil { // a child that fails undoes its own steps
		return nil
	}
	return reversal("refund")(ctx, p, *reference, reference)
}

// askBank returns "" if the bank declines.
func askBank(ctx context.Context, m request) (reference string, _ error) {
	body, err := json.Marshal(m)
	if err != nil {
		return "", err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv(soak.ProviderVariable), bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header.Set("Idempotency-Key", workflow.StepID(ctx))
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		text, err := io.ReadAll(response.Body)
		return string(text), err
	case http.StatusPaymentRequired:
		return "", nil
	}
	return "", place.Temporary(fmt.Errorf("the bank responded with %s", response.Status))
}

func orderRoutes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("PUT /orders/{id}", service.Handle(func(r *http.Request) (bool, error) {
		cents, badCents := strconv.ParseInt(r.FormValue("cents"), 10, 64)
		approveIn, badTime := time.ParseDuration(r.FormValue("approve_in"))
		if err := errors.Join(badCents, badTime); err != nil {
			return false, err
		}
		id := r.PathValue("id")
		return true, checkout.Start(r.Context(), id, purchase{id, cents, approveIn})
	}))
	mux.Handle("POST /orders/{id}/{decision}", service.Handle(func(r *http.Request) (bool, error) {
		return true, approval.Send(r.Context(), checkout.Of(r.PathValue("id")), r.PathValue("decision") == "approve")
	}))
	mux.Handle("DELETE /orders/{id}", service.Handle(func(r *http.Request) (bool, error) {
		return true, checkout.Of(r.PathValue("id")).Cancel(r.Context())
	}))
	mux.Handle("GET /orders/{id}", service.Handle(func(r *http.Request) (workflow.Info, error) {
		return checkout.Of(r.PathValue("id")).Get(r.Context())
	}))
	mux.Handle("GET /wallets/{id}", service.Handle(func(r *http.Request) (int64, error) {
		return banyan.Call(r.Context(), wallets.Of(r.PathValue("id")), add{})
	}))
	return mux
}
