// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"
)

const (
	// keysPerNode keeps the contention for a key the same at every size.
	keysPerNode = 500
	// oneThread suits a machine with less than a core: further threads would only spin, and spend the quota on it.
	oneThread = "GOMAXPROCS=1"
	// splitDelay exceeds the time after the last join at which Raft groups begin to split.
	splitDelay = 12 * time.Second
)

// A cluster is a deployment of a given size, with the keys that all rows of the scaling benchmark share.
type cluster struct {
	*deployment
	size     int // in machines
	clients  int
	isBanyan bool
	machines machines // empty if the benchmark has not started the servers
	keys     *ledger
}

func newCluster(side string) (*cluster, error) {
	d, err := newDeployment("scaling-" + side)
	if err != nil {
		return nil, err
	}
	d.env = []string{oneThread}
	return &cluster{deployment: d}, nil
}

// close stops the servers, and removes their data and their cgroups.
func (c *cluster) close() error {
	liftErr := c.machines.lift() // a throttled process is slow to exit
	closeErr := c.Close()
	return errors.Join(liftErr, closeErr, c.machines.remove())
}

// start starts the servers and creates the keys, which wakes their entities.
func (c *cluster) start(ctx context.Context, startServers clusterStart) error {
	began := time.Now()
	if err := startServers(ctx, c); err != nil {
		return fmt.Errorf("start %d nodes: %w%s", c.size, err, c.Logs(logTailLines))
	}
	// The name is random, because a running cluster may have the keys of earlier runs.
	c.keys = newLedger(workload{name: rand.Text()[:10], op: opIncrement, keys: keysPerNode * c.size})
	var failed failures
	c.eachKey(ctx, &failed, func(client *client, key int) error { return c.keys.request(client, opIncrement, key) })
	if failed.first != nil {
		return fmt.Errorf("create keys on %d nodes: %w", c.size, failed.first)
	}
	fmt.Fprintf(os.Stderr, "%d nodes ready after %.0f s\n", c.size, time.Since(began).Seconds())
	return ctx.Err()
}

// eachKey calls request once for every key.
func (c *cluster) eachKey(ctx context.Context, failed *failures, request func(c *client, key int) error) {
	bulk := newLoad(c.addrs, c.clients, failed)
	defer bulk.close()
	bulk.each(ctx, c.keys.workload.keys, request)
}

// startBanyan starts a node on each machine.
func (c *cluster) startBanyan(ctx context.Context, size, copies int) error {
	c.size = size
	c.clients = clientsPerNode * size
	c.isBanyan = true
	if err := launchNodes(ctx, c.deployment, scalingNodeCommand, size, copies); err != nil {
		return err
	}
	for _, node := range c.Running() {
		if err := c.machines.add(node); err != nil {
			return err
		}
	}
	return c.waitForPlacement(ctx)
}

// connect uses nodes that are already running.
func (c *cluster) connect(ctx context.Context, addrs []string) error {
	c.size = len(addrs)
	c.clients = clientsPerNode * len(addrs)
	c.isBanyan = true
	c.addrs = addrs
	// Without this check, a wrong address would be reported only after the timeout of the wait.
	nodes, err := c.placement(ctx)
	if err != nil {
		return fmt.Errorf("-addrs needs ready nodes that were started with %q: %w", scalingNodeCommand, err)
	}
	if members := nodes[0].Members; members != c.size {
		return fmt.Errorf("-addrs lists %d nodes, but the cluster of %s has %d", c.size, addrs[0], members)
	}
	return c.waitForPlacement(ctx)
}

// startPostgres gives the primary and each standby a machine. Every further machine runs an application server. If
// there is none, an application server shares the machine of each standby, since the primary is the bottleneck.
func (c *cluster) startPostgres(ctx context.Context, pg *postgres, size int) error {
	c.size = size
	// The connections to the primary do not grow with the size, so further clients would only wait for one.
	c.clients = 2 * poolSize
	url, err := pg.startServers(ctx, c.deployment)
	if err != nil {
		return err
	}
	for _, server := range c.Running() { // the primary is first
		if err := c.machines.add(server); err != nil {
			return err
		}
	}
	apps := size - replicas
	shared := apps == 0
	if shared {
		apps = replicas - 1
	}
	for i := range apps {
		app, err := c.startPostgresApp(url, "-index", strconv.Itoa(i), "-servers", strconv.Itoa(apps))
		if err != nil {
			return err
		}
		if shared {
			err = c.machines[1+i].run(app)
		} else {
			err = c.machines.add(app)
		}
		if err != nil {
			return err
		}
	}
	return c.waitReady(ctx)
}

// placement returns what each node holds, or nothing for PostgreSQL.
func (c *cluster) placement(ctx context.Context) ([]nodePlacement, error) {
	if !c.isBanyan {
		return nil, nil
	}
	return askAll[nodePlacement](ctx, c.addrs, "/placement")
}

// waitForPlacement waits until the Raft groups have split, and no replica, leader or shard has moved for settleTime.
func (c *cluster) waitForPlacement(ctx context.Context) error {
	const pollInterval = 250 * time.Millisecond
	var previous []nodePlacement
	began := time.Now()
	changed := began
	return c.Await(ctx, "a stable placement", func(ctx context.Context) error {
		if err := pause(ctx, pollInterval); err != nil {
			return err
		}
		nodes, err := c.placement(ctx)
		if err != nil {
			return err
		}
		if !slices.Equal(nodes, previous) {
			previous = nodes
			changed = time.Now()
		}
		incomplete := slices.ContainsFunc(nodes, func(n nodePlacement) bool { return n.Shards == 0 || n.Members != c.size })
		if incomplete || time.Since(began) < splitDelay || time.Since(changed) < settleTime {
			return fmt.Errorf("the nodes have %+v", nodes)
		}
		return nil
	})
}

// cpuTimes returns the CPU time that each machine has used so far.
func (c *cluster) cpuTimes(ctx context.Context) ([]time.Duration, error) {
	if len(c.machines) == 0 {
		return askAll[time.Duration](ctx, c.addrs, "/cpu")
	}
	return c.machines.cpuTimes(), nil
}
