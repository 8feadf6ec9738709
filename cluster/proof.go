// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/repeated"
)

// proofTime is how long a start waits for the links to those that it hears, where only a link makes a member.
const proofTime = time.Second

// wantsProof reports whether links ask for more than the cookie: who only knows the gossip's secret is no member then.
func (c *Cluster) wantsProof() bool {
	t, ok := c.node.Transport().(interface {
		linkLayer
		BeyondCookie() bool
	})
	return ok && t.BeyondCookie() && !c.cfg.NoLinks
}

// seekProof has a node linked that is heard and is no member yet. With mu held.
func (c *Cluster) seekProof(name banyan.Atom) {
	if !c.core.proof {
		return
	}
	if m, ok := c.core.known(name); ok {
		c.link(m)
	}
}

// awaitsProof reports whether this node waits for links, to know who the members are: it calls all at once then.
func (c *Cluster) awaitsProof() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.core.proof && !c.joined
}

// awaitProofs waits until all that are heard have a link or cannot be linked, for a second at most.
func (c *Cluster) awaitProofs(ctx context.Context) error {
	limit := time.NewTimer(proofTime)
	defer limit.Stop()
	for c.awaitsProof() {
		c.mu.Lock()
		n := len(c.core.unproved(false))
		c.mu.Unlock()
		if n == 0 {
			break
		}
		select {
		case <-c.nudged:
			continue
		case <-limit.C:
		case <-ctx.Done():
		}
		break
	}
	return ctx.Err()
}

// tellUnlinked logs why a node that the gossip hears cannot be linked. For a member that has just failed it is no news:
// the attempts end when that is given up. With mu held.
func (c *Cluster) tellUnlinked(name banyan.Atom, err error, since time.Time, failures *repeated.Series) {
	if c.core.proof && !c.joined {
		poke(c.nudged) // awaitProofs
	}
	m, member := c.core.member(name)
	if member && (m.Reach == Indirect || time.Since(since) < 2*(probeAfter+probeFor)*c.cfg.Profile.timing().Probe) {
		return
	}
	text := guard.ErrorText(err)
	switch times, say := failures.Count(text, time.Now()); {
	case !say, 1 < times && times <= 5:
	case member:
		c.log.Warn("member is reachable by gossip, but connecting to it failed", "member", string(name), "error", text, "times", times)
	default:
		c.log.Warn("node has the cluster secret but no connection to this node, and is not a member", "peer", string(name), "error", text, "times", times)
	}
}
