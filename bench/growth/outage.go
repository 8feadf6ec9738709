// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

const outageTime = 8 * time.Second

func outage(ctx context.Context) error {
	site, err := sqlserver.NewSite()
	if err != nil {
		return err
	}
	defer site.Close()
	server, err := site.Postgres("fsync=on")
	if err != nil {
		return err
	}
	return withCluster([]string{"BANYAN_POSTGRES=" + sqlserver.URL("postgres", server.Port)}, func(c cluster) error {
		visitAll := func(ctx context.Context) error {
			_, err := ask(ctx, c.Nodes[0], "/visit")
			return err
		}
		if err := c.Up(ctx); err != nil {
			return err
		}
		if err := c.group.Await(ctx, "the first writes", visitAll); err != nil {
			return err
		}
		var times []time.Duration
		for range *rounds {
			backoff.Sleep(ctx, settleTime)
			server.Crash()
			backoff.Sleep(ctx, outageTime)
			if err := server.Start(); err != nil {
				return err
			}
			back := time.Now()
			if err := c.group.Await(ctx, "the recovery", visitAll); err != nil {
				return err
			}
			times = append(times, time.Since(back).Round(10*time.Millisecond))
		}
		fmt.Printf("All %d shards had committed a write %v after the server was back: %v\n", kinds*defaultShards, median(times), times)
		return nil
	})
}
