// SPDX-License-Identifier: Apache-2.0

// A restart on another node: see docs/basics.md.
package main

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/supervisor"
)

type Worker struct{}

func newWorker(_ context.Context, self *banyan.Self) (*Worker, error) {
	fmt.Println("started a worker for", self.Parent().Node)
	return &Worker{}, nil
}

func main() {
	banyan.RegisterSpawn("worker", newWorker)
	boot.Main(func(self *banyan.Self) error {
		nodes := append(self.Node().Nodes(), self.Node().Name()) // the first that is up gets the worker
		_, err := supervisor.New("top", supervisor.OneForOne, supervisor.WorkerAt("w", nodes, "worker")).Start(self)
		return err
	})
}
