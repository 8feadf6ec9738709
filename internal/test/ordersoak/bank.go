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
	select {
	case <-time.After(delay):
	case <-r.Context().Done():
	}
	if rand.N(10) == 0 || undoesByID(m.Cents) && m.Reverses == "" && rand.N(3) == 0 {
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
	if _, known := b.byKey[m.Reverses]; m.Reverses != "" && !known && undoesByID(m.Cents) {
		b.voided[m.Reverses] = true
		return true
	}
	if first, ok := b.byKey[key]; ok {
		if first != m {
			b.t.Errorf("key %q was used for %+v and %+v", key, first, m)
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
			b.t.Errorf("%+v refunds %+v", m, paid)
		}
	}
	return true
}
