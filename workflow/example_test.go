// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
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

// The second step is refused, so the first is undone.
func ExampleUndo() {
	charge := func(_ context.Context, euros int) (payment string, _ error) { return "p1", nil }
	refund := func(_ context.Context, euros int, stepID string, payment *string) error {
		if payment == nil { // the step has failed, but the bank may have charged
			fmt.Println("void", stepID)
			return nil
		}
		fmt.Println("refund", euros, "euros of", *payment)
		return nil
	}
	ship := func(context.Context, int) (bool, error) { return false, place.Permanent(errors.New("sold out")) }
	order := workflow.Define("order", func(r *workflow.Run, euros int) (bool, error) {
		if _, err := workflow.Step(r, "charge", charge, euros, workflow.Undo(refund)); err != nil {
			return false, err
		}
		return workflow.Step(r, "ship", ship, euros)
	})
	ctx, stop := startNode(order)
	defer stop()

	if err := order.Start(ctx, "1", 30); err != nil {
		log.Fatal(err)
	}
	_, err := order.Wait(ctx, "1")
	fmt.Println(err)
	// Output:
	// refund 30 euros of p1
	// sold out
}

// Each branch uses its own Run, and stores its result in a variable of its own.
func ExampleParallel() {
	price := func(_ context.Context, what string) (int, error) { return 10 * len(what), nil }
	quote := workflow.Define("quote", func(r *workflow.Run, _ struct{}) (int, error) {
		var flight, hotel int
		err := workflow.Parallel(r, func(r *workflow.Run) (err error) {
			flight, err = workflow.Step(r, "flight", price, "flight")
			return err
		}, func(r *workflow.Run) (err error) {
			hotel, err = workflow.Step(r, "hotel", price, "hotel")
			return err
		})
		return flight + hotel, err
	})
	ctx, stop := startNode(quote)
	defer stop()

	if err := quote.Start(ctx, "1", struct{}{}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(quote.Wait(ctx, "1"))
	// Output: 110 <nil>
}

// A child is a run of its own. The node needs both workflows.
func ExampleChild() {
	book := func(_ context.Context, city string) (string, error) { return "a room in " + city, nil }
	hotel := workflow.Define("hotel", func(r *workflow.Run, city string) (string, error) {
		return workflow.Step(r, "book", book, city)
	})
	trip := workflow.Define("trip", func(r *workflow.Run, cities []string) (rooms []string, _ error) {
		for _, city := range cities {
			room, err := workflow.Child(r.Scope(city), "hotel", hotel, city)
			if err != nil {
				return nil, err
			}
			rooms = append(rooms, room)
		}
		return rooms, nil
	})
	ctx, stop := startNode(trip, hotel)
	defer stop()

	if err := trip.Start(ctx, "1", []string{"Oslo", "Rome"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(trip.Wait(ctx, "1"))
	// Output: [a room in Oslo a room in Rome] <nil>
}

// startNode starts a single node with an in-memory database. In a program, service.Main does this.
func startNode(placed ...place.Placed) (ctx context.Context, stop func()) {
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
	p, err := place.Start(ctx, c, d, placed...)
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
