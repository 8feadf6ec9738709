// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// A run takes a step, and then waits for a signal. The step's result is stored, so it does not run again.
func Example() {
	const approval workflow.Signal[string] = "approval"
	price := func(_ context.Context, nights int) (int, error) { return 80 * nights, nil }
	booking := workflow.Define("booking", func(r *workflow.Run, nights int) (string, error) {
		euros, err := workflow.Step(r, "price", price, nights)
		if err != nil {
			return "", err
		}
		manager, err := workflow.Await(r, approval, 7*24*time.Hour)
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("%s approved %d euros", manager, euros), nil
	})
	ctx, stop := startNode(booking)
	defer stop()

	if err := booking.Start(ctx, "trip-1", 3); err != nil {
		log.Fatal(err)
	}
	if err := approval.Send(ctx, booking.Of("trip-1"), "ann"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(booking.Wait(ctx, "trip-1"))
	// Output: ann approved 240 euros <nil>
}

// startNode starts a single node with an in-memory database. In a program, service.Main does this.
func startNode(placed place.Placed) (ctx context.Context, stop func()) {
	const name = "bookings@127.0.0.1"
	node, err := banyan.Start(name, banyan.WithTransport(dist.New(dist.Config{
		Cookie: "secret", Names: &dist.EPMD{Port: 14374},
	})))
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(node.Context(context.Background()), 2*time.Minute)
	c, err := cluster.Start(ctx, node, cluster.Config{Secret: "secret"})
	if err != nil {
		log.Fatal(err)
	}
	d, err := db.Start(ctx, node, db.Options{Expect: []banyan.Atom{name}})
	if err != nil {
		log.Fatal(err)
	}
	p, err := place.Start(ctx, c, d, placed)
	if err != nil {
		log.Fatal(err)
	}
	return ctx, func() {
		p.Close()
		d.Close()
		node.Stop(ctx)
		cancel()
	}
}
