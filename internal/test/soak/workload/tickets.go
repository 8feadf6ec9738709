// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
)

const (
	walletCount = 40 // the first half have ample funds; the others often cannot pay
	ampleFunds  = 100_000_000_000
	seatCount   = 300
	eventGroup  = 4    // events that are on sale at a time
	groupBuys   = 1600 // attempts to buy before the next group goes on sale
)

func walletName(i int) string { return fmt.Sprint("w", i) }
func eventName(i int) string  { return fmt.Sprint("e", i) }
func priceOf(event int) int64 { return int64(100 + event%97) }

// order is the reply to an accepted purchase.
type order struct {
	ID     int64 `json:"order"`
	Event  string
	Seat   int
	Wallet string
	Cents  int64
}

// Tickets buys seats in examples/15-tickets. Its audit checks that:
//
//   - Each balance equals the wallet's deposits minus the price of its seats.
//   - The order numbers of each event have no gap and no duplicate, so no purchase ran twice or was lost.
//   - Each sold seat has a receipt, always with the same id, for an order that a client placed. No other seat has one.
//   - Each order of a wallet with ample funds was sold, unless its hold expired.
type Tickets struct {
	cluster    *harness.Cluster
	funded     bool
	keys, buys atomic.Int64
	repeats    soak.Problems // that got another reply

	mu       sync.Mutex
	deposits map[string]int64
	orders   map[int][]order // has each event that was created
}

func (t *Tickets) Setup(_ context.Context, c *harness.Cluster) (soak.Setup, error) {
	*t = Tickets{cluster: c, deposits: map[string]int64{}, orders: map[int][]order{}}
	return soak.Setup{
		Build:    []string{"./examples/15-tickets"},
		BuildSQL: []string{"./tickets"},
		Env:      []string{"TICKETS_HOLD=" + cmp.Or(os.Getenv("TICKETS_HOLD"), "250ms")}, // short, to cause refunds
		Kinds:    map[string]int{"event": 64, "wallet": 64},
		Pace:     soak.Pace{Clients: 16, Pause: 20 * time.Millisecond},
		Seamless: true,
		OnReady:  t.fund,
	}, nil
}

func (t *Tickets) fund(ctx context.Context, c *soak.Client) (err error) {
	for i := 0; !t.funded && i < walletCount/2; i++ {
		err = errors.Join(err, t.deposit(ctx, c, walletName(i), ampleFunds))
	}
	t.funded = true
	return err
}

func (t *Tickets) Operate(ctx context.Context, c *soak.Client) error {
	wallet := walletName(rand.IntN(walletCount))
	switch p := rand.IntN(10); {
	case p < 7:
		return t.buy(ctx, c, wallet)
	case p < 9:
		return t.deposit(ctx, c, wallet, 1+rand.Int64N(200))
	}
	_, err := balance(ctx, c, wallet)
	return err
}

func balance(ctx context.Context, c *soak.Client, wallet string) (int64, error) {
	r := c.Do(ctx, "GET /wallets/"+wallet, "")
	if r.Status == http.StatusNotFound { // before its first deposit; the audit detects a wallet that was lost
		return 0, nil
	}
	w, err := soak.Decode[struct{ Cents int64 }](r)
	if w.Cents < 0 {
		err = fmt.Errorf("wallet %s has %d cents", wallet, w.Cents)
	}
	return w.Cents, err
}

func (t *Tickets) deposit(ctx context.Context, c *soak.Client, wallet string, cents int64) error {
	r := t.write(ctx, c, fmt.Sprintf("POST /wallets/%s/deposit?cents=%d", wallet, cents))
	if r.Status != http.StatusOK {
		return r
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deposits[wallet] += cents
	return nil
}

func (t *Tickets) buy(ctx context.Context, c *soak.Client, wallet string) error {
	event, seat := int(t.buys.Add(1))/groupBuys*eventGroup+rand.IntN(eventGroup), rand.IntN(seatCount)
	t.mu.Lock()
	_, created := t.orders[event]
	t.mu.Unlock()
	if !created {
		r := t.write(ctx, c, fmt.Sprintf("PUT /events/%s?seats=%d&price=%d", eventName(event), seatCount, priceOf(event)))
		if r.Status != http.StatusOK {
			return r
		}
	}
	r := t.write(ctx, c, fmt.Sprintf("POST /events/%s/seats/%d/buy?wallet=%s", eventName(event), seat, wallet))
	if r.Status == http.StatusUnprocessableEntity && strings.Contains(r.Body, "the seat is taken") {
		return nil
	}
	o, err := soak.Decode[order](r)
	if err != nil {
		return err
	}
	if o != (order{o.ID, eventName(event), seat, wallet, priceOf(event)}) {
		return fmt.Errorf("the reply is for another purchase: %w", r)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.orders[event] = append(t.orders[event], o)
	return nil
}

// write sends a request with a new key. Sometimes it then repeats it, as if the response had been lost.
func (t *Tickets) write(ctx context.Context, c *soak.Client, request string) soak.Response {
	if c.Failover && rand.IntN(2) == 0 {
		return c.Do(ctx, request, "")
	}
	key := fmt.Sprint("k", t.keys.Add(1))
	r := c.Do(ctx, request, key)
	if rand.IntN(20) == 0 {
		if again := c.Do(ctx, request, key); again.Status != r.Status || r.Status == http.StatusOK && again.Body != r.Body {
			t.repeats.Add(fmt.Errorf("the repeat with key %s got another reply: %w; then %w", key, r, again))
		}
	}
	return r
}

// books is what the shop and its logs report once nothing is pending.
type books struct {
	sold     map[int]map[int]string // wallet by event and seat
	balances map[string]int64
	receipts map[order][]string // the id of each run of a job
	expired  map[order]bool     // only ID and Event are set
}

func (t *Tickets) Audit(ctx context.Context, c *soak.Client) error {
	type sales struct {
		Sold    map[int]string
		Pending int
	}
	b := books{sold: map[int]map[int]string{}, balances: map[string]int64{}}
	seats := 0
	for event := range t.orders {
		if err := t.cluster.Await(ctx, "the purchases", func(ctx context.Context) error {
			s, err := soak.Get[sales](ctx, c, "/events/"+eventName(event))
			if s.Pending != 0 {
				return fmt.Errorf("event %s still has %d pending purchases", eventName(event), s.Pending)
			}
			b.sold[event] = s.Sold
			return err
		}); err != nil {
			return err
		}
		seats += len(b.sold[event])
	}
	for i := range walletCount {
		cents, err := balance(ctx, c, walletName(i))
		if err != nil {
			return err
		}
		b.balances[walletName(i)] = cents
	}
	err := t.cluster.Await(ctx, "the receipts", func(context.Context) error {
		err := b.readLogs(t.cluster)
		if err == nil && len(b.receipts) < seats {
			err = fmt.Errorf("%d receipts for %d sold seats", len(b.receipts), seats)
		}
		return err
	})
	if seats == 0 {
		err = errors.Join(err, errors.New("no seat was sold"))
	}
	log.Printf("audit events=%d sold=%d expired=%d receipts=%d", len(t.orders), seats, len(b.expired), len(b.receipts))
	return errors.Join(err, b.check(t), t.repeats.Err())
}

var nodeAttribute = regexp.MustCompile(` node=\S+`)

func (b *books) readLogs(c *harness.Cluster) error {
	b.receipts, b.expired = map[order][]string{}, map[order]bool{}
	for i := range c.Nodes {
		text, err := os.ReadFile(soak.LogFile(c, i))
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			var o order
			var id string
			line = nodeAttribute.ReplaceAllString(line, "")
			if _, rest, ok := strings.Cut(line, `msg="receipt sent" `); ok {
				_, err = fmt.Sscanf(rest, "id=%s event=%s order=%d seat=%d wallet=%s cents=%d",
					&id, &o.Event, &o.ID, &o.Seat, &o.Wallet, &o.Cents)
				b.receipts[o] = append(b.receipts[o], id)
			} else if _, rest, ok := strings.Cut(line, `msg="hold expired" `); ok {
				_, err = fmt.Sscanf(rest, "event=%s order=%d", &o.Event, &o.ID)
				b.expired[o] = true
			}
			if err != nil {
				return fmt.Errorf("parse the log line %q: %w", line, err)
			}
		}
	}
	return nil
}

// check compares the books with the records of the clients.
func (b *books) check(t *Tickets) error {
	var problems soak.Problems
	want, unclaimed, jobs := maps.Clone(t.deposits), maps.Clone(b.receipts), map[string]bool{}
	for event, orders := range t.orders {
		for _, wallet := range b.sold[event] {
			want[wallet] -= priceOf(event)
		}
		coldsort.Sort(orders, func(a, b order) int { return cmp.Compare(a.ID, b.ID) })
		open, last := maps.Clone(b.sold[event]), int64(0) // open has the sold seats whose order has not been found
		for _, o := range orders {
			if o.ID != last+1 {
				problems.Add(fmt.Errorf("event %s: order %d follows order %d", o.Event, o.ID, last))
			}
			last = o.ID
			ids := slices.Compact(slices.Clone(b.receipts[o]))
			if len(ids) == 0 {
				if t.deposits[o.Wallet] >= ampleFunds && !b.expired[order{ID: o.ID, Event: o.Event}] {
					problems.Add(fmt.Errorf("order %+v was neither sold nor expired", o))
				}
				continue
			}
			if len(ids) > 1 || jobs[ids[0]] {
				problems.Add(fmt.Errorf("order %+v: the job id is not stable or not unique: %q", o, ids))
			}
			if open[o.Seat] != o.Wallet {
				problems.Add(fmt.Errorf("order %+v has a receipt, but not the seat", o))
			}
			jobs[ids[0]] = true
			delete(open, o.Seat)
			delete(unclaimed, o)
		}
		for seat, wallet := range open {
			problems.Add(fmt.Errorf("event %s: seat %d of %s has no receipt", eventName(event), seat, wallet))
		}
	}
	for o := range unclaimed {
		problems.Add(fmt.Errorf("order %+v has a receipt, but no client placed it", o))
	}
	for wallet, cents := range b.balances {
		if cents != want[wallet] || cents < 0 {
			problems.Add(fmt.Errorf("wallet %s has %d cents, want %d", wallet, cents, want[wallet]))
		}
	}
	return problems.Err()
}
