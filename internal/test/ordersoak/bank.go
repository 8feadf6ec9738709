// SPDX-License-Identifier: Apache-2.0

//go:build linux

package ordersoak

import (
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

// bankVariable has the URL of the bank in the environment of a node.
const bankVariable = "ORDERS_SOAK_BANK"

type request struct {
	Action, Order, Reverses string
	Cents                   int64
}

// bank is also the carrier. It applies a request once per idempotency key, and returns the key as its reference.
// It declines an action for the orders whose ids begin with "no-ACTION".
type bank struct {
	t *testing.T

	mu      sync.Mutex
	byKey   map[string]request
	actions map[string][]string // by order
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
	b.apply(key, m)
	delay := rand.N(time.Second)
	if rand.N(30) == 0 {
		delay = 6 * time.Second // longer than the timeout of a shipment
	}
	select {
	case <-time.After(delay):
	case <-r.Context().Done():
	}
	if rand.N(10) == 0 {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	_, _ = io.WriteString(w, key) // the node may have been killed
}

func (b *bank) apply(key string, m request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if first, ok := b.byKey[key]; ok {
		if first != m {
			b.t.Errorf("key %q was used for %+v and %+v", key, first, m)
		}
		b.repeats++
		return
	}
	b.byKey[key] = m
	b.actions[m.Order] = append(b.actions[m.Order], m.Action)
	switch m.Action {
	case "charge":
		b.balance += m.Cents
	case "refund":
		b.balance -= m.Cents
		if paid := b.byKey[m.Reverses]; paid != (request{Action: "charge", Order: m.Order, Cents: m.Cents}) {
			b.t.Errorf("%+v refunds %+v", m, paid)
		}
	}
}
