// SPDX-License-Identifier: Apache-2.0

package boot_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/cluster"
)

// Greeter is the state of a server.
type Greeter struct{}

// Greet asks a Greeter for a greeting.
type Greet struct{ Name string }

func (m Greet) Call(_ *Greeter, self *banyan.Self) (string, error) {
	return fmt.Sprintf("hello %s, from %s", m.Name, self.Node().Name()), nil
}

func init() { banyan.RegisterCall[Greet]("%greet") } // lets other nodes send it

// leave drains a node, and then stops it.
func leave(c *cluster.Cluster) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := c.Drain(ctx); err != nil {
		log.Print(err)
	}
	if err := c.Node().Stop(context.Background()); err != nil {
		log.Print(err)
	}
}

// Two nodes on one machine find each other, and one calls a server on the other.
// Usually each node is a program of its own.
func ExampleStart() {
	ctx := context.Background()

	a, err := boot.Start(ctx, boot.Config{Name: "a", Cluster: "greeters"})
	if err != nil {
		log.Fatal(err)
	}
	defer leave(a)
	if _, err := banyan.SpawnState(a.Node(), &Greeter{}, banyan.Name("greeter")); err != nil {
		log.Fatal(err)
	}

	b, err := boot.Start(ctx, boot.Config{Name: "b", Cluster: "greeters"})
	if err != nil {
		log.Fatal(err)
	}
	defer leave(b)
	fmt.Println("b is connected to", b.Node().Nodes())

	greeter := banyan.At[*Greeter]("greeter", "a@127.0.0.1")
	greeting, err := banyan.Call(b.Node().Context(ctx), greeter, Greet{Name: "b"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(greeting)
	// Output:
	// b is connected to [a@127.0.0.1]
	// hello b, from a@127.0.0.1
}
