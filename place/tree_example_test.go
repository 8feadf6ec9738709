// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// Every node declares the same tree: three who give numbers, and one who is started after them, beside one of them.
var counters = place.Tree("counters", supervisor.RestForOne,
	place.Child(supervisor.Worker("counter", newNumbers), place.Count(3), place.Spread(route.Node)),
	place.Child(supervisor.Worker("total", newNumbers), place.Near("counter"), place.Saved()))

func newNumbers(context.Context, *banyan.Self) (*Numbers, error) { return &Numbers{}, nil }

// A cluster of one node; with more, each runs the same program.
func ExampleTree() {
	const name = "tree@127.0.0.1"
	node, err := banyan.Start(name, banyan.WithTransport(dist.New(dist.Config{
		Cookie: "secret", Names: &dist.EPMD{Port: 14373}, // a port mapper of our own
	})))
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := node.Context(context.Background())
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
	p, err := place.Start(ctx, c, d, counters)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer p.Close()
	fmt.Println(banyan.Call(ctx, place.To[*Numbers](counters, "counter", 2), Next{}))
	fmt.Println(banyan.Call(ctx, place.To[*Numbers](counters, "total"), Next{}))
	if err := place.At(name).Move(ctx, "counters/counter/2", "nobody@127.0.0.1"); err != nil {
		fmt.Println("it stays")
	}
	// Output:
	// 1 <nil>
	// 1 <nil>
	// it stays
}
