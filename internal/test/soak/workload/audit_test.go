// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
)

// wantError checks that err contains the text, or is nil if that is empty.
func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

// answering returns a client whose node always responds with the body.
func answering(t *testing.T, body string) *soak.Client {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }))
	t.Cleanup(node.Close)
	return soak.NewClient(harness.Timeout, &harness.Node{Addr: node.Listener.Addr().String()})
}

func TestTicketsAudit(t *testing.T) {
	first, second := order{1, "e0", 7, "w0", 100}, order{2, "e0", 8, "w0", 100}
	for want, inject := range map[string]func(*books, *Tickets){
		"":                         func(*books, *Tickets) {},
		"cents, want":              func(b *books, _ *Tickets) { b.balances["w0"]++ },
		"has no receipt":           func(b *books, _ *Tickets) { delete(b.receipts, first) },
		"not stable":               func(b *books, _ *Tickets) { b.receipts[first] = []string{"x", "y"} },
		"but not the seat":         func(b *books, _ *Tickets) { b.receipts[second] = []string{"y"} },
		"neither sold nor expired": func(b *books, _ *Tickets) { clear(b.expired) },
		"no client placed it":      func(_ *books, s *Tickets) { s.orders[0] = []order{second} },
		"follows order 2":          func(_ *books, s *Tickets) { s.orders[0] = []order{first, second, second} },
	} {
		s := &Tickets{deposits: map[string]int64{"w0": ampleFunds}, orders: map[int][]order{0: {second, first}}}
		b := &books{
			sold:     map[int]map[int]string{0: {7: "w0"}},
			balances: map[string]int64{"w0": ampleFunds - 100},
			receipts: map[order][]string{first: {"x", "x"}},
			expired:  map[order]bool{{ID: 2, Event: "e0"}: true},
		}
		inject(b, s)
		wantError(t, b.check(s), want)
	}
}

func TestOrdersAudit(t *testing.T) {
	for want, inject := range map[string]func(*bank, *customer){
		"":                 func(*bank, *customer) {},
		"charge ship ship": func(b *bank, _ *customer) { b.apply("k3", request{Action: "ship"}) },
		"was used for":     func(b *bank, _ *customer) { b.apply("k1", request{Action: "ship"}) },
		"refunds":          func(b *bank, _ *customer) { b.apply("k3", request{Action: "refund", Cents: 1}) },
		"the bank holds":   func(b *bank, _ *customer) { b.balance++ },
		"its wallet has":   func(_ *bank, o *customer) { o.points = 0 },
	} {
		o := &customer{plan: plans[0], cents: 7, status: "completed", points: -7}
		w := &Orders{customers: []*customer{o}, bank: bank{byKey: map[string]request{}, actions: map[string][]string{}}}
		w.bank.apply("k1", request{Action: "charge", Cents: 7})
		w.bank.apply("k2", request{Action: "ship"})
		inject(&w.bank, o)
		wantError(t, w.Audit(t.Context(), answering(t, "7")), want)
	}
}

func TestCallsAudit(t *testing.T) {
	for want, handled := range map[string]map[string]int{
		"":           {"answered": 1, "unknown": 1},
		"0 times":    {},
		"2 times":    {"answered": 1, "unknown": 2},
		"refused":    {"answered": 1, "refused": 1},
		"never made": {"answered": 1, "other": 1},
	} {
		outcomes := map[string]error{"answered": nil, "unknown": io.EOF, "refused": banyan.ErrNotDelivered}
		w := &Calls{cluster: &harness.Cluster{}, outcomes: outcomes, handled: handled}
		wantError(t, w.Audit(t.Context(), nil), want)
	}
}

func TestBillingAudit(t *testing.T) {
	b := &Billing{charged: map[string]string{}}
	b.customers.Store(1)
	wantError(t, b.CheckCharges(), "0 times")
	for _, what := range slices.Repeat(items, 2) {
		b.ServeHTTP(nil, httptest.NewRequest("POST", "/c0/"+what+"/key-"+what, nil))
	}
	wantError(t, b.CheckCharges(), "")
	b.ServeHTTP(nil, httptest.NewRequest("POST", "/c0/fee/other-key", nil))
	wantError(t, b.CheckCharges(), "2 times for fee")
}

func TestCartsAudit(t *testing.T) {
	w := &Carts{written: []cartItem{{"ann", "tea"}}}
	for cart, want := range map[string]string{`["tea"]`: "", `[]`: "0 times", `["tea","tea"]`: "2 times"} {
		wantError(t, w.Audit(t.Context(), answering(t, cart)), want)
	}
}

func TestCountersAudit(t *testing.T) {
	for value, want := range map[string]string{"1": "", "0": "is 0, want 1", "2": "is 2, want 1"} {
		wantError(t, new(Counters).Audit(t.Context(), answering(t, value)), want)
	}
}
