// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"syscall"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster/internal/gossip"
	"github.com/banyan-go/banyan/internal/errno"
	"github.com/banyan-go/banyan/internal/friend"
)

// internals is what the other packages of this module may use: see package friend. Cluster grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]

// Exited reports whether the node of a process is known not to run: it has been restarted, its host refuses
// connections to it, or another node has its address.
func (internals) Exited(ctx context.Context, c *Cluster, pid banyan.PID) bool {
	m, ok := c.Member(pid.Node)
	if !ok {
		return false
	}
	if m.Creation != pid.Creation {
		return true
	}
	id, err := c.g.Who(ctx, m.Addr)
	if id.Name != "" {
		return id != gossip.ID{Name: string(m.Name), Instance: m.Instance}
	}
	return errno.Is(err, syscall.ECONNREFUSED)
}

// Unreached returns addresses at which the rest of the cluster may be running, if this node reaches no member. They are
// those of its members and of Config.File. With seeds they are also the discovered ones, unless this node is among
// them, and so may be the first.
func (internals) Unreached(ctx context.Context, c *Cluster, seeds bool) []string {
	var addrs []string
	for m := range c.Members() {
		switch {
		case m.Name == c.node.Name(), m.State.Over():
		case m.Reach == Reachable, m.Reach == Indirect:
			return nil
		default:
			addrs = append(addrs, m.Addr)
		}
	}
	c.mu.Lock()
	met := !c.met.IsZero()
	c.mu.Unlock()
	if !met { // otherwise the members are more recent
		addrs = append(addrs, c.recalled...)
	}
	if !met && seeds {
		addrs = append(addrs, c.foreignSeeds(ctx)...)
	}
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	addrs = addrs[:min(len(addrs), maxAddresses)]

	var probes sync.WaitGroup
	for i, addr := range addrs {
		probes.Go(func() {
			if c.vacant(ctx, addr) {
				addrs[i] = ""
			}
		})
	}
	probes.Wait()
	return slices.DeleteFunc(addrs, func(addr string) bool { return addr == "" })
}

// foreignSeeds returns the discovered addresses, or none if this node's own is among them.
func (c *Cluster) foreignSeeds(ctx context.Context) (addrs []string) {
	c.mu.Lock()
	seeds := slices.Sorted(maps.Keys(c.known.of))
	c.mu.Unlock()
	if slices.Contains(seeds, c.g.Addr()) {
		return nil
	}
	for _, seed := range seeds[:min(len(seeds), maxAddresses)] {
		list, own, _ := c.addresses(ctx, seed) // a name that does not resolve has no node
		if own {
			return nil
		}
		addrs = append(addrs, list...)
	}
	return addrs
}

// vacant reports whether it is certain that no other node of this cluster listens at an address.
func (c *Cluster) vacant(ctx context.Context, addr string) bool {
	id, err := c.g.Who(ctx, addr)
	_, foreign := errors.AsType[*RefusedError](err)
	return foreign || id == c.id || errors.Is(err, gossip.ErrSelf) || errno.Is(err, syscall.ECONNREFUSED)
}
