// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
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
	cookie := filepath.Join(d.dir, "cookie")
	if err := os.WriteFile(cookie, []byte(rand.Text()), 0o600); err != nil {
		return err
	}
	epmdPort, err := d.reservePort()
	if err != nil {
		return err
	}
	var nodes []string
	for i := range count {
		nodes = append(nodes, fmt.Sprintf("node%d@127.0.0.1", i+1))
	}
	for _, node := range nodes {
		err := d.startHTTPServer(node, env, banyanNodeCommand, "-node", node, "-nodes", strings.Join(nodes, ","),
			"-data", filepath.Join(d.dir, "data"), "-meet", filepath.Join(d.dir, "meet"),
			"-cookie-file", cookie, "-epmd", strconv.Itoa(epmdPort), "-drain", "0", "-copies", strconv.Itoa(copies))
		if err != nil {
			return err
		}
	}
	if err := d.waitReady(ctx); err != nil {
		return err
	}
	return waitForShards(ctx, d)
}

// settleTime exceeds the time after a change of the nodes at which shards begin to move.
const settleTime = 4 * time.Second

// waitForShards waits until every node has shards and none has moved for settleTime. A node reports ready before that.
func waitForShards(ctx context.Context, d *deployment) error {
	var previous []int
	var changed time.Time
	return d.waitFor(ctx, "shard placement", func(ctx context.Context) error {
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
