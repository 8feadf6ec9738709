// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
)

const stuckAfter = 3 * time.Minute

// An outcome is the status of a run, and the actions that the bank has applied for it.
const (
	shipped   = "completed [charge ship]"
	uncharged = "failed []"
	refunded  = "failed [charge refund]"
	canceled  = "canceled [charge refund]"
	unpaid    = "canceled []"
)

// A plan is what a customer does after ordering, and the outcomes that are correct for it.
type plan struct {
	name, approveIn, decision string
	cancel                    bool
	outcomes                  []string
}

var plans = []plan{
	{"approve", "1h", "approve", false, []string{shipped}},
	{"reject", "1h", "reject", false, []string{refunded, uncharged}},
	{"no-charge", "1h", "approve", false, []string{uncharged}},
	{"no-ship", "1h", "approve", false, []string{refunded}},
	{"timeout", "12s", "", false, []string{refunded, uncharged}},
	{"approve-late", "500ms", "approve", false, []string{shipped, refunded, uncharged}},
	{"cancel", "1h", "", true, []string{canceled, unpaid}},
	{"cancel-late", "1h", "approve", true, []string{shipped, canceled, unpaid}},
}

// A customer places one order.
type customer struct {
	plan
	id     string
	cents  int64
	status string
	gaveUp bool  // a step has run out of attempts
	points int64 // in the customer's wallet at the end
}

// Orders runs a workflow with calls, a child and branches, and cancels some runs. Its audit compares each order with
// the wallets and with the ledger of a mock bank.
type Orders struct {
	bank bank

	mu        sync.Mutex
	customers []*customer
}

func (w *Orders) Setup(context.Context, *harness.Cluster) (soak.Setup, error) {
	w.bank = bank{byKey: map[string]request{}, actions: map[string][]string{}, voided: map[string]bool{}}
	pace := soak.Pace{Clients: 500, Rate: 5}
	return served("orders", soak.Setup{Provider: &w.bank, Kinds: map[string]int{"wallet": 64}, Pace: pace}), nil
}

func (w *Orders) Operate(ctx context.Context, c *soak.Client) error {
	w.mu.Lock()
	p := plans[len(w.customers)%len(plans)]
	o := &customer{plan: p, id: fmt.Sprint(p.name, "-", len(w.customers)), cents: 1 + rand.Int64N(100_000)}
	w.customers = append(w.customers, o)
	w.mu.Unlock()
	return o.follow(ctx, c)
}

// follow sends the requests of the plan, and polls the run until it has finished.
func (o *customer) follow(ctx context.Context, c *soak.Client) error {
	ctx, cancel := context.WithTimeout(ctx, stuckAfter)
	defer cancel()
	path := "/orders/" + o.id
	requests := []string{fmt.Sprintf("PUT %s?cents=%d&approve_in=%s", path, o.cents, o.approveIn)}
	if o.decision != "" {
		requests = append(requests, "POST "+path+"/"+o.decision)
	}
	if o.cancel {
		requests = append(requests, "DELETE "+path)
	}
	for _, request := range requests {
		r := c.Do(ctx, request, "")
		refused := r.Status == http.StatusConflict || r.Status == http.StatusUnprocessableEntity
		tooLate := refused && strings.Contains(r.Body, "the run has finished")
		if r.Status != http.StatusOK && !tooLate {
			return r
		}
		soak.Sleep(ctx, rand.N(2*time.Second))
	}
	for {
		r := c.Do(ctx, "GET "+path, "")
		info, err := soak.Decode[struct{ Status, Error string }](r)
		if err != nil {
			return err
		}
		o.status = info.Status
		o.gaveUp = strings.Contains(info.Error, errSDK.Error())
		if slices.Contains([]string{"completed", "failed", "canceled"}, o.status) {
			o.points, err = soak.Get[int64](ctx, c, "/wallets/"+o.id)
			return err
		}
		if o.status == "parked" || !soak.Sleep(ctx, 2*time.Second) {
			return fmt.Errorf("the run has not finished: %w", r)
		}
	}
}

func (o *customer) correctOutcomes() []string {
	list := slices.Clone(o.outcomes)
	if o.gaveUp {
		list = append(list, uncharged, refunded, "failed [charge ship recall refund]")
	}
	if o.cancel && o.decision == "approve" {
		list = append(list, "canceled [charge ship recall refund]")
	}
	return list
}

func (w *Orders) Audit(ctx context.Context, c *soak.Client) error {
	shopPoints, err := soak.Get[int64](ctx, c, "/wallets/"+shopWallet)
	return errors.Join(err, w.bank.check(w.customers, shopPoints))
}

func (b *bank) check(orders []*customer, shopPoints int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var earned int64
	counts := map[string]int{}
	for _, o := range orders {
		outcome := fmt.Sprintf("%s %v", o.status, b.actions[o.id])
		if want := o.correctOutcomes(); !slices.Contains(want, outcome) {
			b.problems.Add(fmt.Errorf("order %s: %s, want one of %q", o.id, outcome, want))
		}
		var paid int64
		if o.status == "completed" {
			paid = o.cents
		}
		if o.points != -paid {
			b.problems.Add(fmt.Errorf("order %s is %s, and its wallet has %d points, want %d", o.id, o.status, o.points, -paid))
		}
		earned += paid
		counts[fmt.Sprintf("careless %-5t %s: %s", isCareless(o.cents), o.name, outcome)]++
	}
	for _, outcome := range slices.Sorted(maps.Keys(counts)) {
		log.Printf("%5d %s", counts[outcome], outcome)
	}
	log.Printf("the bank applied %d requests, ignored %d repeats, and holds %d cents", len(b.byKey), b.repeats, b.balance)
	if b.balance != earned || shopPoints != earned {
		b.problems.Add(fmt.Errorf("the bank holds %d cents and the shop %d points, but completed orders cost %d",
			b.balance, shopPoints, earned))
	}
	return b.problems.Err()
}

type request struct {
	Action, Order, Reverses string
	Cents                   int64
}

// bank is also the carrier. It applies a request once per idempotency key, and returns the key as its reference.
// It declines an action for the orders whose ids begin with "no-ACTION".
type bank struct {
	problems soak.Problems

	mu      sync.Mutex
	byKey   map[string]request
	actions map[string][]string // by order
	voided  map[string]bool     // keys that were reversed before they were used
	balance int64
	repeats int
}

// ServeHTTP fails some requests before they are applied and some after, and is slow, so that faults interrupt steps.
func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m request
	if json.NewDecoder(r.Body).Decode(&m) != nil || rand.N(20) == 0 {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if strings.HasPrefix(m.Order, "no-"+m.Action) {
		w.WriteHeader(http.StatusPaymentRequired)
		return
	}
	key := r.Header.Get("Idempotency-Key")
	if !b.apply(key, m) {
		w.WriteHeader(http.StatusConflict)
		return
	}
	delay := rand.N(time.Second)
	if rand.N(30) == 0 {
		delay = 6 * time.Second // longer than the timeout of a shipment
	}
	soak.Sleep(r.Context(), delay)
	if rand.N(10) == 0 || isCareless(m.Cents) && m.Reverses == "" && rand.N(3) == 0 {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	_, _ = io.WriteString(w, key) // the node may have been killed
}

// apply reports false for a request that its own reversal has overtaken, as one of a paused node can be.
func (b *bank) apply(key string, m request) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.voided[key] {
		return false
	}
	if _, known := b.byKey[m.Reverses]; m.Reverses != "" && !known {
		b.voided[m.Reverses] = true
		return true
	}
	if first, ok := b.byKey[key]; ok {
		if first != m {
			b.problems.Add(fmt.Errorf("key %q was used for %+v and %+v", key, first, m))
		}
		b.repeats++
		return true
	}
	b.byKey[key] = m
	b.actions[m.Order] = append(b.actions[m.Order], m.Action)
	switch m.Action {
	case "charge":
		b.balance += m.Cents
	case "refund":
		b.balance -= m.Cents
		if paid := b.byKey[m.Reverses]; paid != (request{Action: "charge", Order: m.Order, Cents: m.Cents}) {
			b.problems.Add(fmt.Errorf("%+v refunds %+v", m, paid))
		}
	}
	return true
}
