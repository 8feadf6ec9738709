// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
)

// Carts adds items to the carts of a service from "banyan new". Its audit checks that each acknowledged item is stored
// exactly once, and may run under load.
type Carts struct {
	sent atomic.Int64

	mu      sync.Mutex
	written []cartItem // no element is ever changed, because snapshots share them
}

type cartItem struct{ user, item string }

func (*Carts) Setup(context.Context, *harness.Cluster) (soak.Setup, error) {
	return soak.Setup{
		Build:    []string{"./internal/test/soak/shop"},
		Kinds:    map[string]int{"cart": 64},
		Pace:     CartsPace,
		Seamless: true,
	}, nil
}

// CartsPace leaves CPU time for a Kubernetes control plane on the same machine.
var CartsPace = soak.Pace{Clients: 4, Pause: 30 * time.Millisecond}

func (w *Carts) Operate(ctx context.Context, c *soak.Client) error {
	n := w.sent.Add(1)
	user := fmt.Sprintf("user-%d-%d", n/10_000, n%200) // 50 items each, so that no cart is full
	item := fmt.Sprint("item-", n)
	if err := c.Do(ctx, "POST /cart/"+user+"/"+item, item).Err(); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written = append(w.written, cartItem{user, item})
	return nil
}

// Snapshot returns a copy for an audit of what has been acknowledged so far.
func (w *Carts) Snapshot() *Carts {
	w.mu.Lock()
	defer w.mu.Unlock()
	return &Carts{written: slices.Clip(w.written)}
}

// RollBack forgets the items that were acknowledged after a snapshot, as a restore does.
func (w *Carts) RollBack(snapshot *Carts) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written = snapshot.written
}

// Len returns the number of acknowledged items.
func (w *Carts) Len() int { return len(w.Snapshot().written) }

func (w *Carts) Audit(ctx context.Context, c *soak.Client) error {
	var problems soak.Problems
	stored, read := map[cartItem]int{}, map[string]bool{}
	for _, want := range w.Snapshot().written {
		if !read[want.user] {
			read[want.user] = true
			items, err := soak.Get[[]string](ctx, c, "/cart/"+want.user)
			if err != nil {
				return err
			}
			for _, item := range items {
				stored[cartItem{want.user, item}]++
			}
		}
		if stored[want] != 1 {
			problems.Add(fmt.Errorf("%s has %s %d times", want.user, want.item, stored[want]))
		}
	}
	return problems.Err()
}
