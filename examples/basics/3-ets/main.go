// SPDX-License-Identifier: Apache-2.0

// A table that other nodes use: see docs/basics.md.
package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/rpc"
)

func main() {
	ets.RegisterRemote[string, int]()
	boot.Main(func(self *banyan.Self) error {
		prices, err := ets.NewSet[string, int](self, "prices", ets.With(ets.Public))
		if err != nil {
			return err
		}
		insert := func(_ context.Context, item string, cents int) (bool, error) { return true, prices.Insert(item, cents) }
		_, writeErr := rpc.Start(self.Node(), rpc.Func2("prices", "insert", insert))
		_, readErr := ets.Serve(self, prices.ReadOnly())
		for _, node := range cluster.Nodes(self.Node()) {
			fmt.Println(rpc.Call[bool](self, node, "prices", "insert", "tea", 250))
			fmt.Println(ets.At[string, int]("prices", node).Get(self, "tea"))
		}
		return errors.Join(writeErr, readErr)
	})
}
