// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"
)

// stopLimit is how long a node may take to stop.
const stopLimit = 10 * time.Second

// drillDeploy restarts each node while all sockets follow logs. The audience fails on a gap or a repeat.
func drillDeploy(ctx context.Context, cfg config) error {
	return withServers(ctx, banyanSide, func(s *servers) error {
		a := newAudience(s, row{logMode, smallRoom}, cfg.sockets)
		a.reconnects = true
		disconnect, err := a.connect(ctx)
		defer disconnect()
		if err != nil {
			return err
		}
		var deployed atomic.Bool
		published := make(chan error, 1)
		go func() { published <- a.publish(ctx, cfg.deliveries, func() bool { return !deployed.Load() }) }()
		for i := 0; i < nodes && err == nil; i++ {
			err = a.restart(ctx, i)
		}
		deployed.Store(true)
		if err := errors.Join(err, <-published); err != nil {
			return err
		}
		fmt.Printf("%d deliveries to %d sockets over %d connections, without a gap or a repeat\n",
			a.delivered.Load(), cfg.sockets, a.connections.Load())
		return nil
	})
}

func (a *audience) restart(ctx context.Context, number int) error {
	if err := pause(ctx, 3*time.Second); err != nil {
		return err
	}
	cluster := a.servers.cluster
	node := cluster.Nodes[number]
	a.down.Store(int64(number))
	defer a.down.Store(-1)
	began, before := time.Now(), a.connections.Load()
	stopped := make(chan error, 1)
	go func() { stopped <- node.Stop(syscall.SIGTERM, time.Minute) }()
	var busiest int64 // new connections in one second
	for last, running := before, true; running; {
		select {
		case err := <-stopped:
			running = false
			if err != nil {
				return err
			}
		case <-time.After(time.Second):
		}
		now := a.connections.Load()
		busiest, last = max(busiest, now-last), now
	}
	took := time.Since(began)
	fmt.Printf("%s stopped in %.1f s; %d sockets had moved, at most %d in a second\n",
		node.Name, took.Seconds(), a.connections.Load()-before, busiest)
	if took > stopLimit {
		return fmt.Errorf("%s took more than %v to stop", node.Name, stopLimit)
	}
	return cluster.Up(ctx)
}
