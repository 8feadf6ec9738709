// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
)

// settleTime follows each change. It covers the loading of shards, and the moves that begin three seconds later.
const settleTime = 6 * time.Second

var phases = []string{"Start", "Idle", "Takeover"}

// costs has the CPU times of all nodes by phase, one for each round.
type costs map[string][]time.Duration

func compareShards(ctx context.Context) error {
	const few = 4
	results := map[int]costs{few: {}, defaultShards: {}}
	for range *rounds {
		for _, shards := range []int{few, defaultShards} {
			err := withCluster([]string{fmt.Sprint("SHARDS=", shards)}, func(c cluster) error {
				return results[shards].measure(ctx, c, shards)
			})
			if err != nil {
				return err
			}
		}
	}
	fmt.Println("| CPU time | 4 shards | 256 shards | Ratio |\n|---|---|---|---|")
	for _, phase := range phases {
		low, high := median(results[few][phase]), median(results[defaultShards][phase])
		fmt.Printf("| %s | %d ms | %d ms | %.2f |\n", phase, low.Milliseconds(), high.Milliseconds(), float64(high)/float64(low))
	}
	return nil
}

func (results costs) measure(ctx context.Context, c cluster, shards int) error {
	phase := func(name string, begin func(context.Context) error, wait time.Duration) error {
		before, err := c.sum(ctx, "/cpu")
		if err != nil {
			return err
		}
		if err := begin(ctx); err != nil {
			return err
		}
		if err := c.await(ctx, "/shards", kinds*shards); err != nil {
			return err
		}
		backoff.Sleep(ctx, wait)
		after, err := c.sum(ctx, "/cpu")
		results[name] = append(results[name], time.Duration(after-before)*time.Microsecond)
		return err
	}
	if err := phase("Start", c.Up, settleTime); err != nil {
		return err
	}
	if err := phase("Idle", context.Cause, *window); err != nil {
		return err
	}
	c.Nodes[nodes-1].Kill()
	return phase("Takeover", context.Cause, settleTime)
}
