// SPDX-License-Identifier: Apache-2.0

// A restart on another node: see docs/basics.md.
package main

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/cluster"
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
		nodes := cluster.Nodes(self.Node()) // the first that is up gets the worker
		top := supervisor.New("top", supervisor.OneForOne, supervisor.Intensity(10, time.Minute),
			supervisor.WorkerAt("w", nodes, "worker"))
		return app.Run(self, self.Node(), top)
	})
}
