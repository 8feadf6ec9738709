// SPDX-License-Identifier: Apache-2.0

package host

// A node needs to know whether the other nodes of its groups are alive. On its own, the core sends each of them a frame
// at every tick. An owner that has a failure detector vouches for them instead, with Trust. The core then probes only
// the peers that it is waiting for: those of groups that are awake, and those that the owner has asked it to Watch. A
// probe is an empty frame, which a trusting core answers.

// peer is another node, as its frames show it.
type peer struct {
	run    uint64 // of its store
	silent int    // ticks since it was heard, or was last vouched for
	up     bool
	origin string // where it was heard from
	won    uint64 // Core.ranking when it last answered before an eager follower
	watch  int    // for how many more ticks it is probed, even if it is trusted

	slowReads bool // it has refused its last quorum read, or the answer is overdue
}

func (c *Core) peer(node uint64) *peer {
	p := c.peers[node]
	if p == nil {
		p = &peer{}
		c.peers[node] = p
	}
	return p
}

// Trust has the core assume that the nodes which alive accepts are alive, unless it finds out otherwise. All peers must
// answer probes. With nil the core returns to heartbeats.
func (c *Core) Trust(alive func(node uint64) bool) { c.trusted = alive }

// Watch has a trusting core probe a node for a while. overdue is for how many ticks the owner has missed it.
func (c *Core) Watch(node uint64, overdue int) {
	if c.trusted == nil || node == c.cfg.Node {
		return
	}
	p := c.peer(node)
	if p.watch == 0 { // later reports must not outweigh the answers to probes
		p.silent = max(p.silent, min(overdue, c.cfg.ElectionTicks/2))
	}
	p.watch = 2 * c.cfg.ElectionTicks
}

// tickPeers sends heartbeats or probes, and counts silence.
func (c *Core) tickPeers() {
	awaited := map[uint64]bool{} // has all nodes that share a group
	for _, r := range c.order {
		awake := r.rn != nil && !r.quiet
		for _, m := range r.conf.Members {
			if m.Node != c.cfg.Node {
				c.peer(m.Node)
				awaited[m.Node] = awaited[m.Node] || awake && (r.leading || m.Replica == r.lead || r.lead == 0 && r.conf.Voter(m.Replica))
			}
		}
	}
	for _, node := range sortedKeys(c.peers) {
		p := c.peers[node]
		waits, member := awaited[node]
		waits, p.watch = waits || p.watch > 0, max(p.watch-1, 0)
		switch {
		case c.trusted == nil:
			if member {
				c.frame(node) // also when it stays empty: that is the node's heartbeat
			}
		case p.up && !waits && c.trusted(node):
			p.silent = 0
			continue
		case p.silent < c.cfg.ElectionTicks:
			if p.silent > 0 {
				c.frame(node)
			}
		case waits || c.trusted(node):
			c.frame(node)
		}
		p.silent++
		if p.silent == c.cfg.ElectionTicks {
			p.up = false
			c.missed(node)
		}
	}
}

// Idle reports whether ticks would have nothing to do but count time. Then Rest may stand in for many of them.
func (c *Core) Idle() bool {
	if c.trusted == nil {
		return c.Empty()
	}
	for _, r := range c.order {
		if !r.quiet {
			return false
		}
	}
	for node, p := range c.peers {
		if p.silent < c.cfg.ElectionTicks && (!p.up || p.watch > 0 || !c.trusted(node)) {
			return false
		}
	}
	return len(c.pending)+len(c.outgoing)+len(c.waiting)+len(c.incoming) == 0
}

// Rest moves time on by some ticks during which the core was idle.
func (c *Core) Rest(ticks int) {
	c.ticks += uint64(ticks)
	for _, node := range sortedKeys(c.peers) {
		if p := c.peers[node]; p.silent >= c.cfg.ElectionTicks {
			p.silent += ticks
			if ticks > 0 && c.trusted != nil && c.trusted(node) {
				c.frame(node)
			}
		}
	}
}

// PeerDown tells that a node is known to be dead before its silence shows: the groups led from there look for a leader
// at once.
func (c *Core) PeerDown(node uint64) {
	if c.err != nil {
		return
	}
	p := c.peer(node)
	p.silent, p.up = max(p.silent, c.cfg.ElectionTicks), false
	c.missed(node)
}

// missed looks for other leaders of the groups that are led from a node that has been silent for as long as an
// election takes to begin: a quiet group would else begin to wait only now. Those that are led here and have a replica
// there wake up: a leader that hears nobody must find out and step down, since those who hear it will not ask for
// another.
func (c *Core) missed(node uint64) {
	c.rerank()
	for _, r := range c.order {
		for _, m := range r.conf.Members {
			switch {
			case m.Node != node:
			case r.leading:
				c.wake(r)
			case m.Replica == r.lead:
				c.orphan(r, node)
			}
		}
	}
}

// heard notes a frame of a node. One that was silent, or has started again, may know nothing of what went quiet: the
// groups that it has a part in tick again. False: the node is heard from elsewhere; only when that is silent it may
// have moved.
func (c *Core) heard(f *Frame) bool {
	p := c.peer(f.From)
	if p.up && p.origin != f.Origin {
		c.Watch(f.From, 0)
		return false
	}
	if c.trusted != nil && len(f.Messages) == 0 {
		c.frame(f.From).Messages = append(c.frame(f.From).Messages, Message{Kind: KindPong})
	}
	run := mix(f.Store, f.Boot)
	back := !p.up || p.run != run
	p.up = true
	p.run = run
	p.silent = 0
	p.origin = f.Origin
	if !back {
		return true
	}
	for _, r := range c.order {
		for _, m := range r.conf.Members {
			if m.Node == f.From {
				c.wake(r)
			}
		}
	}
	return true
}
