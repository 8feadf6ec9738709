// SPDX-License-Identifier: Apache-2.0

//go:build linux

package ordersoak

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var duration = flag.Duration("orders.for", time.Minute, "how long the order soak starts orders and causes faults")

const (
	orderEvery = 200 * time.Millisecond
	faultPause = 4 * time.Second
	stuckAfter = 3 * time.Minute
)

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

type order struct {
	plan
	id     string
	cents  int64
	status string
	gaveUp bool  // a step has run out of attempts
	points int64 // in the customer's wallet at the end
}

// IsNode reports whether Run has started this process. TestMain must then run the service.
func IsNode() bool { return os.Getenv("ORDERS_SOAK_NODE") != "" }

// Run runs the soak, with the test binary as the nodes. env is added to their environment. Call Isolate first.
func Run(t *testing.T, env ...string) {
	b := &bank{t: t, byKey: map[string]request{}, actions: map[string][]string{}, voided: map[string]bool{}}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	env = append(env, "ORDERS_SOAK_NODE=1", bankVariable+"="+server.URL)
	nodes := startNodes(t, server.Listener.Addr().(*net.TCPAddr).Port, env)

	load, stop := context.WithTimeout(t.Context(), *duration)
	defer stop()
	var orders []*order
	var customers sync.WaitGroup
	t.Cleanup(customers.Wait)
	customers.Go(func() {
		for i := 0; pause(load, orderEvery); i++ {
			p := plans[i%len(plans)]
			o := &order{plan: p, id: fmt.Sprint(p.name, "-", i), cents: 1 + rand.Int64N(100_000)}
			orders = append(orders, o)
			customers.Go(func() {
				if err := o.follow(t.Context(), nodes); err != nil {
					t.Errorf("order %s: %v", o.id, err)
				}
			})
		}
	})
	injected := map[string]int{}
	for i := 0; pause(load, faultPause); i++ {
		fault := faults[i%len(faults)]
		nodes.inject(load, fault, i%nodeCount)
		injected[fault]++
	}
	customers.Wait()
	t.Logf("%d orders in %v, with the faults %v", len(orders), *duration, injected)
	shopPoints, err := nodes.points(t.Context(), shopWallet)
	if err != nil {
		t.Fatal(err)
	}
	audit(t, b, orders, shopPoints)
}

// pause waits for d, and reports whether ctx is still live.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// follow acts as the customer, and polls the run until it has finished.
func (o *order) follow(ctx context.Context, nodes nodes) error {
	ctx, cancel := context.WithTimeout(ctx, stuckAfter)
	defer cancel()
	requests := []string{fmt.Sprintf("PUT ?cents=%d&approve_in=%s", o.cents, o.approveIn)}
	if o.decision != "" {
		requests = append(requests, "POST /"+o.decision)
	}
	if o.cancel {
		requests = append(requests, "DELETE")
	}
	for _, r := range requests {
		if _, err := nodes.send(ctx, "/orders/"+o.id, r); err != nil {
			return err
		}
		pause(ctx, rand.N(2*time.Second))
	}
	for {
		body, err := nodes.send(ctx, "/orders/"+o.id, "GET")
		if err != nil {
			return err
		}
		var info struct{ Status, Error string }
		if err := json.Unmarshal(body, &info); err != nil {
			return err
		}
		o.status = info.Status
		o.gaveUp = strings.Contains(info.Error, errSDK.Error())
		if slices.Contains([]string{"completed", "failed", "canceled"}, o.status) {
			o.points, err = nodes.points(ctx, o.id)
			return err
		}
		if o.status == "parked" || !pause(ctx, 2*time.Second) {
			return fmt.Errorf("the run has not finished: %s", body)
		}
	}
}

func (n nodes) points(ctx context.Context, owner string) (points int64, _ error) {
	body, err := n.send(ctx, "/wallets/"+owner, "GET")
	if err != nil {
		return 0, err
	}
	err = json.Unmarshal(body, &points)
	return points, err
}

// send repeats a request such as "POST /approve" on random nodes until one answers it.
func (n nodes) send(ctx context.Context, path, request string) (json.RawMessage, error) {
	method, suffix, _ := strings.Cut(request, " ")
	for {
		var body json.RawMessage
		status, _ := n.Nodes[rand.N(nodeCount)].Do(method, path+suffix, &body)
		switch status {
		case http.StatusConflict, http.StatusUnprocessableEntity:
			if strings.Contains(string(body), "the run has finished") {
				return body, nil
			}
		case http.StatusOK:
			return body, nil
		case 0, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			if pause(ctx, 200*time.Millisecond) {
				continue
			}
		}
		return nil, fmt.Errorf("%s: %d %s", request, status, body)
	}
}

func (o *order) correctOutcomes() []string {
	list := slices.Clone(o.outcomes)
	if o.gaveUp {
		list = append(list, uncharged, refunded, "failed [charge ship recall refund]")
	}
	if undoesByID(o.cents) && o.cancel && o.decision == "approve" {
		list = append(list, "canceled [charge ship recall refund]")
	}
	return list
}

func audit(t *testing.T, b *bank, orders []*order, shopPoints int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var earned int64
	counts := map[string]int{}
	for _, o := range orders {
		outcome := fmt.Sprintf("%s %v", o.status, b.actions[o.id])
		if want := o.correctOutcomes(); !slices.Contains(want, outcome) {
			t.Errorf("order %s: %s, want one of %q", o.id, outcome, want)
		}
		var paid int64
		if o.status == "completed" {
			paid = o.cents
		}
		if o.points != -paid {
			t.Errorf("order %s is %s, and its wallet has %d points, want %d", o.id, o.status, o.points, -paid)
		}
		earned += paid
		counts[fmt.Sprintf("by id %-5t %s: %s", undoesByID(o.cents), o.name, outcome)]++
	}
	for _, outcome := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%5d %s", counts[outcome], outcome)
	}
	t.Logf("the bank applied %d requests, ignored %d repeats, and holds %d cents", len(b.byKey), b.repeats, b.balance)
	if b.balance != earned || shopPoints != earned {
		t.Errorf("the bank holds %d cents and the shop %d points, but completed orders cost %d", b.balance, shopPoints, earned)
	}
}
