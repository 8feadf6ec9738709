// SPDX-License-Identifier: Apache-2.0

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/sysmon"
)

// DrainTime bounds the drain of a node.
const DrainTime = 20 * time.Second

const connectTime = 5 * time.Second

// Join starts the system monitor, the default scope of pg and membership. After an error the node has stopped.
func Join(ctx context.Context, node *banyan.Node, membership cluster.Config) (*cluster.Cluster, error) {
	sysmon.Start(node)
	var members *cluster.Cluster
	_, err := pg.Start(node, pg.Default)
	if err == nil {
		members, err = friend.Of[cluster.Cluster]().StartPromptly(ctx, node, membership)
	}
	if err != nil {
		return nil, errors.Join(err, node.Stop(context.Background()))
	}
	connect(ctx, members)
	return members, nil
}

// connect waits for the connections that package cluster makes in the background. It keeps trying those that fail.
func connect(ctx context.Context, members *cluster.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	var connecting sync.WaitGroup
	for m := range members.Members() {
		if m.Usable() {
			connecting.Go(func() { _ = members.Node().Connect(ctx, m.Name) }) // package cluster logs a failure
		}
	}
	connecting.Wait()
}

// Run starts run as the first process. The result is why that has exited, or nil if that was intended. signaled is done
// once the program has been asked to stop.
func Run(signaled context.Context, node *banyan.Node, run func(*banyan.Self) error) <-chan error {
	exited := make(chan error, 1)
	_, err := banyan.Go(node, func(self *banyan.Self) error {
		exited <- watch(signaled, self, run)
		return nil
	})
	if err != nil {
		exited <- err
	}
	return exited
}

// watch starts the first process, and returns why it has exited, or nil if that was intended.
func watch(signaled context.Context, self *banyan.Self, run func(*banyan.Self) error) error {
	var stopping atomic.Bool
	self.Node().AtStop(func(context.Context) { stopping.Store(true) })
	var monitor banyan.Reference
	_, err := banyan.Go(self, func(first *banyan.Self) error {
		err := run(first)
		for err == nil {
			_, err = first.Receive(first)
		}
		return err
	}, banyan.Monitored(&monitor))
	if err != nil {
		return err
	}
	down, err := banyan.ReceiveOf[banyan.Down](self, self)
	switch {
	case err == nil && banyan.Abnormal(down.Reason):
		return down.Reason
	case stopping.Load(), signaled.Err() != nil, down.Reason == banyan.ErrNormal:
		return nil
	case err != nil:
		return err
	}
	// A supervisor that gives up exits with a shutdown, which is not abnormal.
	return fmt.Errorf("boot: the first process exited: %w", down.Reason)
}
