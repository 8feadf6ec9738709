// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/test/firewall"
	"github.com/banyan-go/banyan/internal/test/harness"
)

const (
	faultChecks   = 3000
	faultInterval = 5 * time.Second
	faultTime     = 20 * time.Second
	recoveryTime  = 3 * faultInterval
)

// runFaults fails if a check misses two intervals in a row outside the partition.
func runFaults(ctx context.Context, group *harness.Group) error {
	c, err := startCluster(ctx, group, 4, faultChecks, faultInterval)
	if err != nil {
		return err
	}
	c.targets.slow.Store(false)
	c.targets.judge()
	fmt.Println("| Event | Requests | Missed | Doubled | Missed twice in a row | Longest gap |\n|---|---|---|---|---|---|")
	var failures []error
	for _, event := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"join", c.join},
		{"kill", c.kill},
		{"two busy goroutines", c.keepBusy},
		{"rolling restart", c.restartAll},
		{"pause", c.pause},
		{"partition", c.partition},
	} {
		if err := errors.Join(event.run(ctx), sleep(ctx, recoveryTime), group.Crashed()); err != nil {
			return fmt.Errorf("%s: %w", event.name, err)
		}
		r := c.targets.judge()
		fmt.Printf("| %s | %d | %d | %d | %d | %.1f s |\n", event.name, r.requests, r.missed, r.doubled, r.missedTwice, r.longest.Seconds())
		if r.missedTwice > 0 && event.name != "partition" {
			failures = append(failures, fmt.Errorf("%s: %d checks have missed two intervals in a row", event.name, r.missedTwice))
		}
	}
	return errors.Join(failures...)
}

func (c *cluster) join(ctx context.Context) error {
	i := len(c.nodes)
	if err := c.start(i); err != nil {
		return err
	}
	return c.awaitReady(ctx, i)
}

func (c *cluster) kill(ctx context.Context) error {
	c.nodes[0].Kill()
	return errors.Join(sleep(ctx, faultTime), c.start(0), c.awaitReady(ctx, 0))
}

func (c *cluster) pause(ctx context.Context) error {
	c.nodes[1].Signal(syscall.SIGSTOP)
	defer c.nodes[1].Signal(syscall.SIGCONT)
	return sleep(ctx, faultTime)
}

func (c *cluster) partition(ctx context.Context) error {
	return errors.Join(firewall.Partition(2, c.nodes[2].port, c.targets.port()), sleep(ctx, faultTime), firewall.Heal())
}

func (c *cluster) keepBusy(ctx context.Context) error {
	trigger := filepath.Join(c.nodes[3].dir, "busy")
	return errors.Join(os.WriteFile(trigger, nil, 0o600), sleep(ctx, faultTime), os.Remove(trigger))
}

func (c *cluster) restartAll(ctx context.Context) error {
	for i, n := range c.nodes {
		err := errors.Join(n.Stop(syscall.SIGTERM, harness.Timeout), c.start(i), c.awaitReady(ctx, i), sleep(ctx, 2*time.Second))
		if err != nil {
			return err
		}
	}
	return nil
}
