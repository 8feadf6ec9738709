// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster/internal/gossip"
	"github.com/banyan-go/banyan/dist"
)

// The heartbeats of links correct the gossip's verdicts in two ways.
//
// A verdict may be late. memberlist decides at the start of a suspicion how many others must confirm it, and waits up
// to six times as long if they leave or fail meanwhile. So this node probes a member that has been silent for long, and
// gives it up if it does not answer. It tells nobody: the fault may be its own.
//
// A verdict may be false. A node that was cut off spreads its verdicts on healthy members when it is back, and
// memberlist believes them until they are refuted. So a verdict waits while the member is heard on its link.
// A node that is short of CPU gets false verdicts too, because a probe has less time than it waits for a CPU. Its link
// then pauses now and again, which must not confirm the verdict: it would lose its lease before it had a new link.

// Times, in intervals of the gossip's probes.
const (
	probeAfter = 6 // of silence, until this node probes
	probeFor   = 4 // that the member has to answer
	refuteFor  = 8 // that it has to refute a verdict
)

// checkLiveness probes a member that has been silent for long, and that no witness hears. With mu held.
func (c *Cluster) checkLiveness(m Member, h *hearing, now time.Time) {
	timedOut := m.Reach == Unreachable // the gossip has not given it up, or it would not be looked at
	if !h.unheard(now) {
		if timedOut {
			c.probed(m, true, now)
		}
		return
	}
	interval := c.cfg.Profile.timing().Probe
	limit := max(probeAfter*interval, 2*h.limit())
	if h.probing || now.Before(h.nextProbe) || !timedOut && now.Sub(h.heard) < limit {
		return
	}
	h.probing = true
	c.run(func() {
		ctx, cancel := context.WithTimeout(c.ctx, probeFor*interval)
		defer cancel()
		answered := c.g.Probe(ctx, gossip.ID{Name: string(m.Name), Instance: m.Instance}, m.Addr)
		c.mu.Lock()
		defer c.mu.Unlock()
		began, now := now, time.Now()
		h.probing = false
		switch {
		case c.ctx.Err() != nil, c.silence.of[m.Name] != h:
		case answered:
			h.nextProbe = now.Add(limit)
			c.probed(m, true, now)
		case h.unheard(now) && h.trouble.Before(began) && c.silence.onTime(began, now):
			c.probed(m, false, now)
		}
	})
}

// unheard reports whether neither this node nor a witness hears the member on a link.
func (h *hearing) unheard(now time.Time) bool { return !h.trouble.IsZero() && !h.cut(now) }

// onTime reports whether this node was never late since a time. One that was may have missed an answer.
func (e *silenceDetector) onTime(since, now time.Time) bool {
	return e.from.Before(since) && now.Sub(e.due) <= lateBy
}

// probed takes this node's own verdict. With mu held.
func (c *Cluster) probed(m Member, answered bool, now time.Time) {
	c.apply(c.core.probed(m.Name, m.Instance, answered, now))
	c.seekProof(m.Name)
}

// markSilent takes the gossip's verdict. With mu held.
func (c *Cluster) markSilent(id gossip.ID, now time.Time) {
	c.apply(c.core.silent(banyan.Atom(id.Name), id.Instance, now))
	c.seekProof(banyan.Atom(id.Name))
}

// heardOnLink reports whether an instance is a member whose heartbeats arrive. With mu held.
func (c *Cluster) heardOnLink(id gossip.ID, links []dist.LinkInfo) bool {
	m, ok := c.core.member(banyan.Atom(id.Name))
	link := linkTo(links, m.Name)
	return ok && m.Instance == id.Instance && !m.State.Over() && !lapsed(link) && link.Creation == m.Creation
}

// settleDisputes takes the verdicts that were not refuted in time, or that links agree with by now. With mu held.
func (c *Cluster) settleDisputes(links []dist.LinkInfo, now time.Time) {
	for id, since := range c.disputed {
		if now.Sub(since) >= refuteFor*c.cfg.Profile.timing().Probe || !c.heardOnLink(id, links) {
			delete(c.disputed, id)
			c.markSilent(id, now)
		}
	}
}
