// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/repeated"
)

// watchLinks starts the process that follows the node's connections, and waits until it has seen the existing ones.
func (c *Cluster) watchLinks(ctx context.Context) error {
	ready := make(chan struct{})
	signalReady := sync.OnceFunc(func() { close(ready) })
	err := c.keepRunning("cluster connections", func() (banyan.PID, error) {
		return banyan.Go(c.node, func(self *banyan.Self) error {
			self.MonitorNodes(true) // before the scan, so that no change is missed
			c.scanLinks()
			signalReady()
			return c.followLinks(self)
		})
	})
	if err != nil {
		return err
	}
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.node.Done():
		return banyan.ErrNodeStopped
	}
}

// scanLinks records the connections that opened or closed while no process followed them.
func (c *Cluster) scanLinks() {
	c.mu.Lock()
	recorded := slices.Collect(maps.Keys(c.core.links))
	c.mu.Unlock()
	connected := c.node.Nodes()
	for _, name := range recorded {
		if !slices.Contains(connected, name) {
			c.linkIs(name, false)
		}
	}
	for _, name := range connected {
		c.linkIs(name, true)
	}
}

// followLinks records each change of a connection, until the membership ends.
func (c *Cluster) followLinks(self *banyan.Self) error {
	ctx, cancel := context.WithCancel(self.Context())
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	for {
		m, err := self.Receive(ctx, banyan.OfType[banyan.NodeUp](), banyan.OfType[banyan.NodeDown](),
			banyan.OfType[banyan.NodeDraining]()) // the last one the members say by themselves
		if c.ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		switch m := m.(type) {
		case banyan.NodeUp:
			c.linkIs(m.Node, true)
		case banyan.NodeDown:
			c.linkIs(m.Node, false)
		}
	}
}

// linkIs takes what is heard of a link. A link that is lost is made again, if it should be there.
func (c *Cluster) linkIs(name banyan.Atom, up bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return
	}
	now := time.Now()
	var l *dist.LinkInfo
	if up && c.layer != nil {
		l = linkTo(c.layer.Links(), name)
	}
	if l == nil {
		l = &dist.LinkInfo{}
	}
	if !up {
		poke(c.recheck)
		c.g.Alert()
	}
	c.apply(c.core.link(name, up, l.Creation, l.Via, now))
	if m, ok := c.core.known(name); ok {
		c.link(m)
		if up {
			c.catchUp(name)
		}
	} else if up && c.known.endBackoff(now) {
		// The node may be a seed that was not in DNS yet. The database uses the connection at once, and calls fail
		// until gossip knows the node too.
		poke(c.nudged)
	}
}

// unlink ends the link to a member that has just fallen silent: here that is noticed long before the link's ticks would notice it, and what waits
// on it should not wait on. If it is still heard on the link, that holds as long as it is. With mu held.
func (c *Cluster) unlink(e Event) {
	if e.Kind == ReachChanged && e.Member.Reach == Unreachable && (c.layer == nil || lapsed(linkTo(c.layer.Links(), e.Member.Name))) {
		c.sever(e.Member)
	}
}

// sever ends the link to a member. One that has left is silent too, and ends its links itself when it has no use for them. With mu held.
func (c *Cluster) sever(m Member) {
	if !m.State.Over() && c.core.linked(m.Name) && !c.cfg.NoLinks && c.ctx.Err() == nil {
		c.run(func() { c.node.Disconnect(m.Name) })
	}
}

// link makes the link to a member if there should be one, or ends the attempts. With mu held.
func (c *Cluster) link(m Member) {
	if now, ok := c.core.known(m.Name); ok {
		m = now // a successor perhaps, which has yet to prove itself
	}
	if c.cfg.NoLinks || m.Name == c.me.name || c.me.state.Over() {
		return
	}
	linked := c.core.linked(m.Name)
	switch {
	case m.State.Over(), m.Reach == Unreachable:
		if cancel := c.linking[m.Name]; cancel != nil {
			cancel()
			delete(c.linking, m.Name)
		}
	case !linked && c.linking[m.Name] == nil && c.ctx.Err() == nil:
		ctx, cancel := context.WithCancel(c.ctx)
		c.linking[m.Name] = cancel
		c.run(func() { c.connect(ctx, m.Name) })
	}
}

// connect tries to link a member until there is a link, or it is not wanted any more. Of two members the one with the lesser name begins.
func (c *Cluster) connect(ctx context.Context, name banyan.Atom) {
	pause := 250 * time.Millisecond
	wait := time.Duration(0)
	if name < c.node.Name() && !c.awaitsProof() || c.lately(name) {
		wait = pause
	}
	var failures repeated.Series
	began := time.Now()
	for {
		if wait > 0 {
			t := time.NewTimer(wait)
			select {
			case <-t.C:
			case <-ctx.Done():
				t.Stop()
				return
			}
		}
		bound, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := c.node.Connect(c.node.Context(bound), name)
		cancel()
		c.mu.Lock()
		// A link that was made may be lost again before this is noted: then nobody else makes a new one.
		done := err == nil && c.core.linked(name)
		if done || ctx.Err() != nil || errors.Is(err, banyan.ErrNodeStopped) {
			if ctx.Err() == nil {
				delete(c.linking, name)
			}
			c.mu.Unlock()
			return
		}
		if err != nil {
			c.apply(c.core.link(name, false, 0, "", time.Now()))
			c.tellUnlinked(name, err, began, &failures)
		}
		c.mu.Unlock()
		wait = c.jitter(pause)
		if err != nil {
			pause = min(2*pause, 5*time.Second)
		}
	}
}

// lately reports whether the last attempt to link a node was less than a second ago, and notes this one. A link that breaks as soon as it is
// made is not made again at once.
func (c *Cluster) lately(name banyan.Atom) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	last := c.linked[name]
	for n, at := range c.linked {
		if now.Sub(at) > time.Second {
			delete(c.linked, n)
		}
	}
	c.linked[name] = now
	return now.Sub(last) < time.Second
}
