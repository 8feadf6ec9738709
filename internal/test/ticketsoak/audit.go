// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/place"
)

// books is what the shop and its logs report once nothing is pending.
type books struct {
	sold     map[int]map[int]string // wallet by event and seat
	balances map[string]int64
	receipts map[order][]string // the id of each run of a job
	expired  map[order]bool     // only ID and Event are set
}

func audit(ctx context.Context, n *nodes, s *shoppers) error {
	l := s.newLoad(anyNode, 10*time.Second)
	defer l.client.CloseIdleConnections()
	b := books{sold: map[int]map[int]string{}, balances: map[string]int64{}}
	seats, orders := 0, 0
	for event := range s.orders {
		var sales struct {
			Sold    map[int]string
			Pending int
		}
		if err := eventually(ctx, 200*time.Millisecond, func() error {
			err := l.do(ctx, "GET /events/"+eventName(event), "").decode(&sales)
			if err == nil && sales.Pending != 0 {
				err = fmt.Errorf("event %s still has %d pending purchases", eventName(event), sales.Pending)
			}
			return err
		}); err != nil {
			return errors.Join(err, checkDeadLetters(ctx, n))
		}
		b.sold[event], seats, orders = sales.Sold, seats+len(sales.Sold), orders+len(s.orders[event])
	}
	for i := range walletCount {
		cents, err := l.balance(ctx, walletName(i))
		if err != nil {
			return err
		}
		b.balances[walletName(i)] = cents
	}
	err := eventually(ctx, 500*time.Millisecond, func() error {
		err := b.readLogs(n)
		if err == nil && len(b.receipts) < seats {
			err = fmt.Errorf("%d receipts for %d sold seats", len(b.receipts), seats)
		}
		return err
	})
	if seats == 0 {
		err = errors.Join(err, errors.New("no seat was sold"))
	}
	runs := 0
	for _, ids := range b.receipts {
		runs += len(ids)
	}
	log.Printf("audit events=%d orders=%d sold=%d expired=%d receipts=%d repeated_jobs=%d",
		len(s.orders), orders, seats, len(b.expired), len(b.receipts), runs-len(b.receipts))
	return errors.Join(err, b.check(s), checkDeadLetters(ctx, n), n.Crashed())
}

var nodeAttribute = regexp.MustCompile(` node=\S+`)

func (b *books) readLogs(n *nodes) error {
	b.receipts, b.expired = map[order][]string{}, map[order]bool{}
	for i := range n.Nodes {
		text, err := os.ReadFile(n.logFile(i))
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
func (b *books) check(s *shoppers) error {
	var errs []error
	want, unclaimed, jobs := maps.Clone(s.deposits), maps.Clone(b.receipts), map[string]bool{}
	for event, orders := range s.orders {
		for _, wallet := range b.sold[event] {
			want[wallet] -= priceOf(event)
		}
		coldsort.Sort(orders, func(a, b order) int { return cmp.Compare(a.ID, b.ID) })
		open, last := maps.Clone(b.sold[event]), int64(0) // open has the sold seats whose order has not been found
		for _, o := range orders {
			if o.ID != last+1 {
				errs = append(errs, fmt.Errorf("event %s: order %d follows order %d", o.Event, o.ID, last))
			}
			last = o.ID
			ids := slices.Compact(slices.Clone(b.receipts[o]))
			if len(ids) == 0 {
				if s.deposits[o.Wallet] >= ampleFunds && !b.expired[order{ID: o.ID, Event: o.Event}] {
					errs = append(errs, fmt.Errorf("order %+v was neither sold nor expired", o))
				}
				continue
			}
			if len(ids) > 1 || jobs[ids[0]] {
				errs = append(errs, fmt.Errorf("order %+v: the job id is not stable or not unique: %q", o, ids))
			}
			if open[o.Seat] != o.Wallet {
				errs = append(errs, fmt.Errorf("order %+v has a receipt, but not the seat", o))
			}
			jobs[ids[0]] = true
			delete(open, o.Seat)
			delete(unclaimed, o)
		}
		for seat, wallet := range open {
			errs = append(errs, fmt.Errorf("event %s: seat %d of %s has no receipt", eventName(event), seat, wallet))
		}
	}
	for o := range unclaimed {
		errs = append(errs, fmt.Errorf("order %+v has a receipt, but no client placed it", o))
	}
	for wallet, cents := range b.balances {
		if cents != want[wallet] || cents < 0 {
			errs = append(errs, fmt.Errorf("wallet %s has %d cents, want %d", wallet, cents, want[wallet]))
		}
	}
	return summary(errs)
}

func checkDeadLetters(ctx context.Context, n *nodes) error {
	node, err := banyan.Start("audit@127.0.0.1", banyan.WithTransport(dist.New(dist.Config{
		CookieFile: n.CookieFile, Listen: "127.0.0.1:0",
		Names: &dist.EPMD{Port: n.EPMDPort, Listen: "127.0.0.1"},
	})))
	if err != nil {
		return err
	}
	defer func() { _ = node.Stop(context.Background()) }()
	var errs []error
	for letter, err := range place.At(banyan.Atom(n.Nodes[0].Name)).DeadLetters(node.Context(ctx)) {
		if err == nil {
			err = fmt.Errorf("dead letter: %+v", letter)
		}
		errs = append(errs, err)
	}
	return summary(errs)
}
