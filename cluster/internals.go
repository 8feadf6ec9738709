// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"maps"
	"net/netip"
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

// StartPromptly is Start for a node that stores nothing at once. It does not wait for hosts that accept no connection,
// and Unreached waits for them instead.
func (internals) StartPromptly(ctx context.Context, node *banyan.Node, cfg Config) (*Cluster, error) {
	cfg.prompt = true
	return Start(ctx, node, cfg)
}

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
// those of its members and of Config.File. With seeds they are also the discovered ones, unless this node may be the
// first.
func (internals) Unreached(ctx context.Context, c *Cluster, seeds bool) []string {
	_ = c.searched.Wait(ctx) // after an error, the probes below fail too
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

// MemberFile returns Config.File.
func (internals) MemberFile(c *Cluster) string { return c.cfg.File }

// Heard reports whether the heartbeats of a member arrive on its connection, whatever the gossip says about it.
func (internals) Heard(c *Cluster, m Member) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.layer != nil && c.heardOnLink(gossip.ID{Name: string(m.Name), Instance: m.Instance}, c.layer.Links())
}

// noteSeeds follows found.
func (c *Cluster) noteSeeds(d Discovery, addrs []string) {
	if _, announces := d.(Announcer); announces { // its addresses are of nodes that have run
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, addr := range addrs {
		c.known.markSeed(addr)
	}
}

// foreignSeeds returns the discovered addresses, or none if this node is the first seed. Of nodes that share a list,
// one must be able to start before the hosts of the others are up. That is the one with the lowest address.
func (c *Cluster) foreignSeeds(ctx context.Context) (addrs []string) {
	c.mu.Lock()
	seeds := slices.Sorted(maps.Keys(c.known.of))
	listed := c.known.seeds()
	c.mu.Unlock()
	own := c.g.Addr()
	isSeed := listed[own]
	for _, seed := range seeds[:min(len(seeds), maxAddresses)] {
		list, hasOwn, _ := c.addresses(ctx, seed) // a name that does not resolve has no node
		isSeed = isSeed || hasOwn && listed[seed]
		addrs = append(addrs, list...)
	}
	if isSeed && !slices.ContainsFunc(addrs, func(addr string) bool { return isLower(addr, own) }) {
		return nil
	}
	return slices.DeleteFunc(addrs, func(addr string) bool { return addr == own })
}

// isLower orders addresses by their numbers, so that 10.0.0.9 precedes 10.0.0.10.
func isLower(a, b string) bool {
	x, errX := netip.ParseAddrPort(a)
	y, errY := netip.ParseAddrPort(b)
	if errX != nil || errY != nil {
		return a < b
	}
	return x.Compare(y) < 0
}

// vacant reports whether it is certain that no other node of this cluster listens at an address.
func (c *Cluster) vacant(ctx context.Context, addr string) bool {
	id, err := c.g.Who(ctx, addr)
	_, foreign := errors.AsType[*RefusedError](err)
	return foreign || id == c.id || errors.Is(err, gossip.ErrSelf) || errno.Is(err, syscall.ECONNREFUSED)
}
