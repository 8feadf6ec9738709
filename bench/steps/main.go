// SPDX-License-Identifier: Apache-2.0

//go:build unix

// Command steps compares the CPU time of a run of steps that share a rate with that of a run of plain steps.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

var (
	steps  = flag.Int("steps", 300, "the steps of a run")
	rounds = flag.Int("rounds", 7, "the runs of each sort")
	takes  = flag.Duration("takes", 0, "how long each step waits, as for a remote service")
	rate   = flag.Int("rate", 100, "the steps per second of the rate that delays them")
)

// contender is one sort of step, and the results of its runs.
type contender struct {
	name      string
	flow      *workflow.Workflow[int, int]
	cpu, wall []time.Duration
}

func newContender(name string, takes time.Duration, opts ...place.JobOption) *contender {
	option := workflow.AsJob(opts...)
	addOne := func(_ context.Context, n int) (int, error) {
		<-time.After(takes)
		return n + 1, nil
	}
	flow := workflow.Define(name, func(r *workflow.Run, n int) (_ int, err error) {
		for i := 0; i < *steps && err == nil; i++ {
			n, err = workflow.Step(r, strconv.Itoa(i), addOne, n, option)
		}
		return n, err
	})
	return &contender{name: name, flow: flow}
}

func main() {
	flag.Parse()
	contenders := []*contender{
		newContender("plain", *takes),
		newContender("below-rate", *takes, place.Shared("wide", place.Rate(100_000, time.Second))),
		newContender("at-rate", *takes, place.Shared("narrow", place.Rate(*rate, time.Second))),
		// A node uses CPU time while it waits, so this run is about as long as that at the rate.
		newContender("plain-slow", max(*takes, time.Second/time.Duration(*rate)-time.Millisecond)),
	}
	if err := run(contenders); err != nil {
		log.Fatal(err)
	}
	plain := median(contenders[0].cpu)
	for _, c := range contenders {
		cpu := median(c.cpu)
		fmt.Printf("%-10s CPU %v (%.2f of plain) in %v\n", c.name, cpu, float64(cpu)/float64(plain), median(c.wall))
	}
}

// run starts a node with a database on disk, and lets the contenders take turns.
func run(contenders []*contender) error {
	const name = "steps@127.0.0.1"
	dir, err := os.MkdirTemp("", "steps")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	node, err := banyan.Start(name, banyan.WithTransport(dist.New(dist.Config{Cookie: "bench", Names: &dist.EPMD{Port: 14390}})))
	if err != nil {
		return err
	}
	defer node.Stop(context.Background())
	ctx := node.Context(context.Background())
	members, err := cluster.Start(ctx, node, cluster.Config{Secret: "bench"})
	if err != nil {
		return err
	}
	database, err := db.Start(ctx, node, db.Options{Dir: dir, Expect: []banyan.Atom{name}})
	if err != nil {
		return err
	}
	defer database.Close()
	var placed []place.Placed
	for _, c := range contenders {
		placed = append(placed, c.flow)
	}
	placer, err := place.Start(ctx, members, database, placed...)
	if err != nil {
		return err
	}
	defer placer.Close()
	for round := range *rounds {
		for _, c := range contenders {
			if err := c.measure(ctx, strconv.Itoa(round)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *contender) measure(ctx context.Context, id string) error {
	began, before := time.Now(), cpuTime()
	if err := c.flow.Start(ctx, id, 0); err != nil {
		return err
	}
	n, err := c.flow.Wait(ctx, id)
	if err != nil {
		return err
	}
	if n != *steps {
		return fmt.Errorf("%s: the result is %d, want %d", c.name, n, *steps)
	}
	c.cpu = append(c.cpu, cpuTime()-before)
	c.wall = append(c.wall, time.Since(began))
	return nil
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func median(list []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(list))[len(list)/2].Round(time.Millisecond)
}
