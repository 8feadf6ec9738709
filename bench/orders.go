// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

// orderTests are the main rows. They send what a service sends: a struct with nested fields, from goroutines that are
// not processes, under a new context with a deadline for each message.
func orderTests() []*test {
	var tests []*test
	add := func(name, title, function string, n int, factor float64, client work) *test {
		t := &test{row: "main", name: name, title: title, n: n, module: "orders", function: function,
			figures: []figure{rate("messages", 0, factor)}}
		t.client[ours], t.missing[plain] = client, "not compared"
		tests = append(tests, t)
		return t
	}
	add("order-local-1", "local call, 1 caller", "local_1", 500_000, 1.3, localOrders(1))
	add("order-local-64", "local call, 64 callers", "local_64", 640_000, 1.3, localOrders(64))
	for _, row := range []struct {
		name, title, function string
		n                     int
		client                work
	}{
		{"order-remote-1", "remote call, 1 caller", "remote_1", 15_000, remoteOrders(1)},
		{"order-remote-64", "remote call, 64 callers", "remote_64", 96_000, remoteOrders(64)},
		{"order-cast", "remote cast, 1 sender", "cast", 300_000, castOrders},
	} {
		for _, suffix := range []string{"", "-tls"} {
			title := row.title
			if suffix != "" {
				title += ", TLS"
			}
			t := add(row.name+suffix, title, row.function, row.n, 1, row.client)
			t.paired, t.tls, t.server[ours] = true, suffix != "", tillServer
		}
	}
	return tests
}

// till adds up orders.
type till struct{ orders, cents int }

type (
	order struct {
		ID       int
		Customer customer
		Lines    []orderLine
	}
	customer struct {
		Name string
		Tier int
	}
	orderLine struct {
		SKU             string
		Quantity, Cents int
	}
	receipt struct {
		ID, Cents int
		Status    string
	}
	// takings asks for the totals: ID is the number of orders.
	takings struct{}
)

// orderCents is the value of each order of newOrder.
const orderCents = 2*350 + 1200 + 3*90

func newOrder(id int) order {
	return order{id, customer{"Ann Example", 2}, []orderLine{{"tea-green", 2, 350}, {"cup-blue", 1, 1200}, {"spoon", 3, 90}}}
}

// Call adds the order and returns its value.
func (m order) Call(t *till, _ *banyan.Self) (receipt, error) {
	cents := 0
	for _, l := range m.Lines {
		cents += l.Quantity * l.Cents
	}
	t.orders++
	t.cents += cents
	return receipt{m.ID, cents, "accepted"}, nil
}

// Cast adds the order.
func (m order) Cast(t *till, self *banyan.Self) error {
	_, err := m.Call(t, self)
	return err
}

// Call returns the totals.
func (takings) Call(t *till, _ *banyan.Self) (receipt, error) {
	return receipt{ID: t.orders, Cents: t.cents}, nil
}

func registerOrders() {
	banyan.RegisterType[customer]("customer")
	banyan.RegisterType[orderLine]("line")
	banyan.RegisterType[receipt]("receipt")
	banyan.RegisterCall[order]("order")
	banyan.RegisterCast[order]("order")
	banyan.RegisterCall[takings]("takings")
}

func tillServer(b *bench) {
	registerOrders()
	n, _ := b.remote("server", 0)
	spawn(b, n, &till{}, banyan.Name("till"))
	b.ready("")
}

// remoteTill connects to the server's node.
func remoteTill(b *bench) (context.Context, banyan.Dest[*till]) {
	registerOrders()
	_, ctx := b.remote("client", 0)
	to := banyan.At[*till]("till", serverNode)
	checkTakings(b, ctx, to, 0)
	return ctx, to
}

func checkTakings(b *bench, ctx context.Context, to banyan.Dest[*till], orders int) {
	r, err := banyan.Call(ctx, to, takings{}, banyan.Timeout(time.Minute))
	b.must(err)
	b.equal("orders", r.ID, orders)
	b.equal("cents", r.Cents, orders*orderCents)
}

func localOrders(callers int) work {
	return func(b *bench) {
		n, ctx := b.local()
		callOrders(b, ctx, spawn(b, n, &till{}), callers)
	}
}

func remoteOrders(callers int) work {
	return func(b *bench) {
		ctx, to := remoteTill(b)
		callOrders(b, ctx, to, callers)
	}
}

func callOrders(b *bench, parent context.Context, to banyan.Dest[*till], callers int) {
	each := b.n / callers
	var wg sync.WaitGroup
	start := time.Now()
	for range callers {
		wg.Go(func() {
			for i := range each {
				ctx, cancel := context.WithTimeout(parent, 5*time.Second)
				r, err := banyan.Call(ctx, to, newOrder(i))
				cancel()
				if err != nil || r.ID != i || r.Cents != orderCents {
					b.failf("order %d: %v, %v", i, r, err)
				}
			}
		})
	}
	wg.Wait()
	b.rate(each*callers, start)
	checkTakings(b, parent, to, each*callers)
}

// castOrders uses one context for all casts, since a cast in Erlang has no timeout either.
func castOrders(b *bench) {
	parent, to := remoteTill(b)
	ctx, cancel := context.WithTimeout(parent, time.Minute)
	defer cancel()
	start := time.Now()
	for i := range b.n {
		b.must(banyan.Cast(ctx, to, newOrder(i)))
	}
	checkTakings(b, parent, to, b.n)
	b.rate(b.n, start)
}
