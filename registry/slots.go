// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/nodelocal"
)

// A drain closes thousands of connections, and as many arrive during an outage. If all their calls ran at once, the
// nodes would lose their leases again and again. So each node has a fixed number of slots for a registry.
const (
	slotsPerRegistry = 128
	slotsPerShard    = 16 // so that a shard that is down does not block the others
)

var errBusy = errors.New("too many connections wait for their keys: check the database, and the CPU of the nodes")

// withSlot calls f when a slot is free for the key of a connection. It fails if that takes longer than wait.
func (d directory) withSlot(ctx context.Context, c *connection, wait time.Duration, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	slots := nodelocal.Shared[nodeSlots](c.node)
	ofShard := slots.of(slotGroup{d.name, d.entries.ShardOf(c.key)}, slotsPerShard)
	ofRegistry := slots.of(slotGroup{d.name, allShards}, slotsPerRegistry)
	return ofShard.hold(ctx, func() error { return ofRegistry.hold(ctx, f) })
}

type slotGroup struct {
	registry string
	shard    int // or allShards
}

const allShards = -1

// nodeSlots is safe for concurrent use.
type nodeSlots struct {
	mu     sync.Mutex
	groups map[slotGroup]semaphore
}

func (s *nodeSlots) of(group slotGroup, size int) semaphore {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.groups == nil {
		s.groups = map[slotGroup]semaphore{}
	}
	if s.groups[group] == nil {
		s.groups[group] = make(semaphore, size)
	}
	return s.groups[group]
}

type semaphore chan struct{}

// hold takes a slot while f runs. It takes a free one even if ctx is done.
func (s semaphore) hold(ctx context.Context, f func() error) error {
	select {
	case s <- struct{}{}:
	default:
		select {
		case s <- struct{}{}:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", errBusy, ctx.Err())
		}
	}
	defer func() { <-s }()
	return f()
}
