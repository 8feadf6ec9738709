// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// startBanyan starts three nodes. Each is a voter of the database, hosts entities and serves HTTP.
func startBanyan(ctx context.Context, d *deployment) error {
	return startNodes(ctx, d, replicas, replicas)
}

func startNodes(ctx context.Context, d *deployment, count, copies int, env ...string) error {
	if err := launchNodes(ctx, d, banyanNodeCommand, count, copies, env...); err != nil {
		return err
	}
	return waitForShards(ctx, d)
}

// launchNodes starts nodes with the given subcommand, and waits until they report ready.
func launchNodes(ctx context.Context, d *deployment, subcommand string, count, copies int, env ...string) error {
	command := d.httpServer(subcommand, "-drain", "0", "-copies", strconv.Itoa(copies)).WithEnv(env...)
	c, err := d.NewCluster(command, count, rand.Text())
	if err != nil {
		return err
	}
	for i, node := range c.Nodes {
		node.Name = fmt.Sprintf("node%d@127.0.0.1", i+1)
		d.addrs = append(d.addrs, node.Addr)
	}
	return c.Up(ctx)
}

// settleTime exceeds the time after a change of the nodes at which shards begin to move.
const settleTime = 4 * time.Second

// waitForShards waits until every node has shards and none has moved for settleTime. A node reports ready before that.
func waitForShards(ctx context.Context, d *deployment) error {
	var previous []int
	var changed time.Time
	return d.Await(ctx, "shard placement", func(ctx context.Context) error {
		var shards []int
		for _, addr := range d.addrs {
			body, err := control(ctx, http.MethodGet, addr, "/shards")
			if err != nil {
				return err
			}
			n, err := strconv.Atoi(strings.TrimSpace(string(body)))
			if err != nil {
				return err
			}
			shards = append(shards, n)
		}
		if !slices.Equal(shards, previous) {
			previous, changed = shards, time.Now()
		}
		if slices.Contains(shards, 0) || time.Since(changed) < settleTime {
			return fmt.Errorf("shards per node: %v", shards)
		}
		return nil
	})
}
