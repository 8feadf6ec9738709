// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// Each node gets more checks than it can run in a tenth of a core.
const (
	checksPerNode   = 150
	scalingInterval = 100 * time.Millisecond
	cores           = 0.1
	rounds          = 11
	roundTime       = 4 * time.Second
)

// measureScaling runs both clusters at the same time, so that they see the same speed of the host.
func measureScaling(ctx context.Context, group *harness.Group) (err error) {
	var quotas []*harness.Quota
	defer func() {
		group.KillAll()
		for _, q := range quotas {
			err = errors.Join(err, q.Remove())
		}
	}()
	var clusters []*cluster
	for _, size := range []int{3, 12} {
		c, err := startCluster(ctx, group, size, size*checksPerNode, scalingInterval, "GOMAXPROCS=1")
		if err != nil {
			return err
		}
		clusters = append(clusters, c)
	}
	if err := sleep(ctx, time.Minute); err != nil { // the table splits, and its replicas move to the new nodes
		return err
	}
	for _, c := range clusters {
		for _, n := range c.nodes {
			q, err := harness.Cgroups{Period: 20 * time.Millisecond}.NewQuota(n.PID())
			if err != nil {
				return err
			}
			quotas = append(quotas, q)
			if err := q.Limit(cores); err != nil {
				return err
			}
		}
		c.targets.slow.Store(false)
	}
	if err := sleep(ctx, 2*roundTime); err != nil {
		return err
	}
	var ratios []float64
	for range rounds {
		rates, err := measureRates(ctx, clusters)
		if err != nil {
			return err
		}
		ratios = append(ratios, rates[1]/rates[0])
		fmt.Printf("3 nodes: %.0f checks/s, 12 nodes: %.0f checks/s, ratio %.2f\n", rates[0], rates[1], rates[1]/rates[0])
	}
	slices.Sort(ratios)
	fmt.Printf("median ratio: %.2f\n", ratios[rounds/2])
	return group.Crashed()
}

// measureRates returns the checks per second of each cluster, without the doubled ones.
func measureRates(ctx context.Context, clusters []*cluster) (rates []float64, err error) {
	began := time.Now()
	for _, c := range clusters {
		c.targets.judge()
	}
	if err := sleep(ctx, roundTime); err != nil {
		return nil, err
	}
	for _, c := range clusters {
		r := c.targets.judge()
		rate := float64(r.requests-r.doubled) / time.Since(began).Seconds()
		if wanted := float64(len(c.targets.last)) / scalingInterval.Seconds(); rate > 0.9*wanted {
			return nil, fmt.Errorf("%d nodes are not saturated: raise checksPerNode", len(c.nodes))
		}
		if n := c.targets.silent(began); n > 0 {
			return nil, fmt.Errorf("on %d nodes, %d checks have not run for %v", len(c.nodes), n, roundTime)
		}
		rates = append(rates, rate)
	}
	return rates, nil
}
