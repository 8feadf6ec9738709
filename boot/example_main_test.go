// SPDX-License-Identifier: Apache-2.0

package boot_test

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/supervisor"
)

// Counter is the state of a server.
type Counter struct{ n int }

func NewCounter(context.Context, *banyan.Self) (*Counter, error) { return &Counter{}, nil }

// Increment adds one to a counter, and returns the new value.
type Increment struct{}

func (Increment) Call(c *Counter, _ *banyan.Self) (int, error) {
	c.n++
	return c.n, nil
}

func init() { banyan.RegisterCall[Increment]("%increment") } // lets other nodes send it

// This program runs a supervised server until SIGTERM or Ctrl-C.
// Start one copy with "-node a" and another with "-node b", and they form a cluster.
func ExampleMain() {
	boot.Main(func(self *banyan.Self) error {
		tree := supervisor.New("top", supervisor.OneForOne,
			supervisor.Worker("counter", NewCounter, supervisor.With(banyan.Name("counter"))))

		// Because of the link, the program exits with 1 if the supervisor gives up.
		if _, err := tree.Start(self, banyan.Linked()); err != nil {
			return err
		}

		n, err := banyan.Call(self, banyan.At[*Counter]("counter", self.Node().Name()), Increment{})
		if err != nil {
			return err
		}
		fmt.Println("counter:", n)
		return nil // the node keeps running
	})
}
