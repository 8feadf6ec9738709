// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
)

// Billing bills customers through every kind of background work. It is also the payment provider, which charges once
// for each idempotency key. Its audit checks that each item was charged exactly once.
type Billing struct {
	cluster   *harness.Cluster
	customers atomic.Int64

	mu       sync.Mutex
	requests int
	charged  map[string]string // "/ACCOUNT/ITEM/" by key
}

func (b *Billing) Setup(_ context.Context, c *harness.Cluster) (soak.Setup, error) {
	*b = Billing{cluster: c, charged: map[string]string{}}
	pace := soak.Pace{Clients: 50, Rate: 5}
	return served("billing", soak.Setup{Provider: b, Kinds: map[string]int{"account": 6}, Pace: pace, Seamless: true}), nil
}

func (b *Billing) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	what, key := filepath.Split(r.URL.Path)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	b.charged[key] = cmp.Or(b.charged[key], what)
}

// Counts returns the provider's requests and charges so far, and the charges that are due in all.
func (b *Billing) Counts() (requests, charges, due int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.requests, len(b.charged), int(b.customers.Load()) * len(items)
}

func (b *Billing) Operate(ctx context.Context, c *soak.Client) error {
	return b.Subscribe(ctx, c, rand.N(5*time.Second))
}

// Subscribe adds a customer who is billed after a delay.
func (b *Billing) Subscribe(ctx context.Context, c *soak.Client, delay time.Duration) error {
	return c.Do(ctx, fmt.Sprintf("POST /accounts/c%d/%d", b.customers.Add(1)-1, delay.Milliseconds()), "subscribe").Err()
}

func (b *Billing) Audit(ctx context.Context, c *soak.Client) error {
	return b.cluster.Await(ctx, "the end of the billing run", func(ctx context.Context) error {
		if err := b.CheckCharges(); err != nil {
			return err
		}
		for i := range b.customers.Load() {
			a, err := soak.Get[account](ctx, c, fmt.Sprint("/accounts/c", i))
			if err != nil || a != (account{1, 1, 1, instalments}) {
				return errors.Join(err, fmt.Errorf("account %d has %+v", i, a))
			}
		}
		return nil
	})
}

// CheckCharges is the part of the audit that needs no node.
func (b *Billing) CheckCharges() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	counts := map[string]int{}
	for _, what := range b.charged {
		counts[what]++
	}
	var problems soak.Problems
	for i := range b.customers.Load() {
		for _, what := range items {
			if n := counts[fmt.Sprintf("/c%d/%s/", i, what)]; n != 1 {
				problems.Add(fmt.Errorf("c%d was charged %d times for %s", i, n, what))
			}
		}
	}
	return problems.Err()
}
