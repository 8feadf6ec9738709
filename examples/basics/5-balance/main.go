// SPDX-License-Identifier: Apache-2.0

// Round-robin and least-loaded routing: see docs/basics.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/task"
)

var delay = flag.Duration("delay", time.Millisecond, "how long this node's worker takes")

type Worker struct{}
type Work struct{}

func (Work) Call(_ *Worker, self *banyan.Self) (banyan.Atom, error) {
	time.Sleep(*delay)
	return self.Node().Name(), nil
}

func main() {
	banyan.RegisterCall[Work]("%work")
	boot.Main(func(self *banyan.Self) error {
		workers := pg.In[*Worker](pg.Default, "workers")
		worker, err := banyan.SpawnState(self, &Worker{})
		if err != nil {
			return err
		}
		if err := workers.Join(self, worker); err != nil {
			return err
		}
		for _, policy := range []route.Policy{route.RoundRobin, route.LeastLoaded} {
			router := route.New(self.Node(), workers, policy, route.SlowStart(-1))
			work := func(ctx context.Context, _ int) (banyan.Atom, error) { return banyan.Call(ctx, router, Work{}) }
			counts := map[banyan.Atom]int{}
			for node := range task.Stream(self, self, slices.Values(make([]int, 90)), work, task.MaxConcurrency(6), task.Unordered()) {
				counts[node]++
			}
			fmt.Println(policy, counts)
		}
		return nil
	})
}
