// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"log"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/place"
)

// Numbers gives each number once. Its exported fields are what is saved.
type Numbers struct{ Last int }

// Next asks for a number.
type Next struct{}

// Call gives it.
func (Next) Call(n *Numbers, _ *banyan.Self) (int, error) {
	n.Last++
	return n.Last, nil
}

// Every node declares the same.
var numbers = place.Singleton("numbers", func(context.Context, *banyan.Self) (*Numbers, error) {
	return &Numbers{Last: 100}, nil // of the first one ever: afterwards Last is set to what was saved
})

func init() { banyan.RegisterCall[Next]("%next") } // it travels between nodes

// A cluster of one node; with more, each runs the same program. Expect then lists them all, and Discovery finds them.
func Example() {
	const name = "one@127.0.0.1"
	node, err := banyan.Start(name, banyan.WithTransport(dist.New(dist.Config{
		Cookie: "secret", Names: &dist.EPMD{Port: 14371}, // a port mapper of our own
	})))
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := node.Context(context.Background()) // calls say by it which node they come from
	defer node.Stop(ctx)
	c, err := cluster.Start(ctx, node, cluster.Config{Secret: "secret"})
	if err != nil {
		fmt.Println(err)
		return
	}
	d, err := db.Start(ctx, node, db.Options{Expect: []banyan.Atom{name}})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer d.Close()
	p, err := place.Start(ctx, c, d, numbers)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer p.Close()
	for range 2 {
		fmt.Println(banyan.Call(ctx, numbers, Next{}))
	}
	// Output:
	// 101 <nil>
	// 102 <nil>
}

// The cluster runs one process with this name. If its node dies, it fails over with its state.
func ExampleSingleton() {
	invoices := place.Singleton("invoice_numbers", func(context.Context, *banyan.Self) (*Numbers, error) {
		return &Numbers{}, nil
	})
	ctx, stop := startWallets(invoices) // in a program: service.Main("shop", invoices)
	defer stop()

	for range 2 {
		n, err := banyan.Call(ctx, invoices, Next{}) // from any node
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("invoice", n)
	}
	// Output:
	// invoice 1
	// invoice 2
}
