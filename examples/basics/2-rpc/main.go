// SPDX-License-Identifier: Apache-2.0

// Remote functions: see docs/basics.md.
package main

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/rpc"
)

func add(_ context.Context, a, b int) (int, error) { return a + b, nil }

func main() {
	boot.Main(func(self *banyan.Self) error {
		if _, err := rpc.Start(self.Node(), rpc.Func2("math", "add", add)); err != nil {
			return err
		}
		fmt.Println(rpc.Call[int](self, "a@127.0.0.1", "math", "add", 1, 2))
		for answer := range rpc.MultiCall[int](self, cluster.Nodes(self.Node()), "math", "add", 3, 4) {
			fmt.Println(answer.Node, answer.Value, answer.Err)
		}
		return nil
	})
}
