// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

const (
	freeTokens = 10_000
	auditAfter = 10 * time.Second
)

// Tenant keeps the books of a customer, in tokens. A request first holds the most that it can cost, so concurrent
// tasks cannot exceed the budget.
type Tenant struct {
	Budget int            `json:"budget"`
	Used   int            `json:"used"`
	Holds  map[string]int `json:"holds"` // by request
}

var tenants = place.Entities("tenant", func(context.Context, *banyan.Self) (*Tenant, error) {
	return &Tenant{Budget: freeTokens, Holds: map[string]int{}}, nil
})

var (
	errOverBudget = service.Error("agents_over_budget", http.StatusPaymentRequired, "the budget is used up: raise it")
	errHeld       = service.Error("agents_held", http.StatusTooManyRequests, "other requests hold the remaining budget")
	errBudget     = service.Error("agents_budget", http.StatusBadRequest, `invalid budget: send {"tokens":20000}`)
)

// SetBudget sets how many tokens the tenant may use in all.
type SetBudget struct{ Tokens int }

func (m SetBudget) Call(t *Tenant, _ *banyan.Self) (int, error) {
	if m.Tokens <= 0 {
		return 0, errBudget
	}
	t.Budget = m.Tokens
	return t.Budget, nil
}

// Reserve holds tokens for a request. Its audit commits with the hold, so the request is settled whatever happens to
// the caller.
type Reserve struct {
	Request string
	Tokens  int
}

func (m Reserve) Call(t *Tenant, self *banyan.Self) (struct{}, error) {
	held := 0
	for _, tokens := range t.Holds {
		held += tokens
	}
	if t.Used+m.Tokens > t.Budget {
		return struct{}{}, errOverBudget
	}
	if t.Used+held+m.Tokens > t.Budget {
		return struct{}{}, place.NotNow(errHeld, time.Second)
	}
	t.Holds[m.Request] = m.Tokens
	return struct{}{}, audits.Add(self, m.Request, place.Named(m.Request), place.After(auditAfter))
}

// Settle replaces the hold of a request with its cost.
type Settle struct {
	Request string
	Tokens  int
}

func (m Settle) Cast(t *Tenant, self *banyan.Self) error {
	if _, held := t.Holds[m.Request]; !held { // both the step and the audit have sent it
		return nil
	}
	delete(t.Holds, m.Request)
	t.Used += m.Tokens
	return place.Cancel(self, m.Request)
}

// audits settle the requests whose last piece has not arrived, as after a stop, a broken stream or a crash.
var audits = place.Jobs("audit", func(ctx context.Context, request string) error {
	tokens, err := service.Use[Model](ctx).Usage(ctx, request)
	if errors.Is(err, errStreaming) {
		return place.NotNow(err, auditAfter)
	}
	if err != nil {
		return err
	}
	return place.Reply(ctx, Settle{request, tokens})
}, place.RetryFor(72*time.Hour))
