// SPDX-License-Identifier: Apache-2.0

package lease

import (
	"slices"
	"time"
)

// window is how many heartbeats may be unanswered; older ones are not counted any more.
const window = 64

// maxFutile is how many heartbeats a holder without a lease sends before it lets go: see the package's comment.
const maxFutile = 10

// holder is the side of a node that holds a lease.
type holder struct {
	life Life // zero: not admitted
	seq  uint64
	due  Time // of the next heartbeat
	sent [window]struct {
		seq  uint64
		at   Time
		conf uint64
	}
	// ends: for each voter, the end of the lease by the newest heartbeat that it has acknowledged under conf.
	ends map[uint64]Time
	conf uint64
	// until is the end of the lease. It never falls, but with a new life. What was earned under other voters stays: see Conf.
	until Time
	// terms counts how often the lease was gained: while it was never lost, it is the same.
	terms uint64
	// longest is the longest support that a voter has given.
	longest time.Duration
	// roundTrip is how long the heartbeat took that has last extended the lease.
	roundTrip time.Duration
	// futile counts the heartbeats that were sent without a lease, since a majority last answered in time.
	futile int
	// answered has the time of each voter's last answer to a probe. It is used while futile exceeds maxFutile.
	answered map[uint64]Time
}

// Hold begins to hold a lease for a life that the log has admitted.
func (c *Core) Hold(now Time, l Life) {
	c.holder = holder{life: l, seq: c.holder.seq, terms: c.holder.terms, longest: c.holder.longest, due: now,
		answered: map[uint64]Time{}}
	c.heartbeat(now)
	c.settle(now)
}

// Lease is the life that this node holds a lease for, the end of it, and which unbroken term it is of.
func (c *Core) Lease() (l Life, until Time, term uint64) {
	return c.holder.life, c.holder.until, c.holder.terms
}

// RoundTrip returns how long the heartbeat took that has last extended the lease.
func (c *Core) RoundTrip() time.Duration { return c.holder.roundTrip }

// heartbeat sends a heartbeat if it is due.
func (c *Core) heartbeat(now Time) {
	h := &c.holder
	if h.life == (Life{}) || now < h.due && h.conf == c.view.Conf.Version {
		return
	}
	if m, ok := c.view.member(h.life); ok && m.Over {
		return
	}
	if h.conf != c.view.Conf.Version {
		h.conf, h.ends = c.view.Conf.Version, map[uint64]Time{}
	}
	h.due = now + c.cfg.heartbeat() - (now+c.cfg.Phase)%c.cfg.heartbeat()
	h.seq++
	s := &h.sent[h.seq%window]
	s.seq, s.at, s.conf = h.seq, now, h.conf
	h.futile++
	if now < h.until {
		h.futile = 0
	}
	kind := KindHeartbeat
	if h.futile > maxFutile {
		kind = KindAsk
	}
	for _, v := range c.view.Conf.Voters() {
		c.send(Message{Kind: kind, To: v, Life: h.life, Num: h.seq, Conf: h.conf, TTL: c.cfg.TTL})
	}
}

// probeAnswered resumes the heartbeats when a majority answers quickly enough for a lease.
func (c *Core) probeAnswered(now Time, m Message) {
	h := &c.holder
	if m.Life != h.life || h.futile <= maxFutile {
		return
	}
	lasts := c.cfg.held(max(h.longest, c.cfg.TTL, m.TTL))
	if s := h.sent[m.Num%window]; m.Num != 0 && (s.seq != m.Num || now-s.at >= lasts) { // released builds send no number
		return
	}
	h.answered[m.From] = now
	if c.view.Conf.majority(func(v uint64) bool { return h.answered[v] > 0 && now-h.answered[v] < lasts }) {
		h.futile = 0
		h.due = now
		c.heartbeat(now)
	}
}

// acked: a voter supports us.
func (c *Core) acked(now Time, m Message) {
	h := &c.holder
	s := h.sent[m.Num%window]
	if m.Life != h.life || s.seq != m.Num || s.conf != h.conf || h.ends == nil {
		return
	}
	if over, ok := c.view.member(h.life); ok && over.Over {
		return
	}
	h.longest = max(h.longest, m.TTL)
	h.ends[m.From] = max(h.ends[m.From], s.at+c.cfg.held(max(m.TTL, c.cfg.TTL)))
	if h.conf != c.view.Conf.Version {
		return
	}
	if end := c.earned(); end > h.until {
		if now >= h.until {
			h.terms++
		}
		h.until = end
		h.roundTrip = now - s.at
	}
}

// earned is up to when a majority of each list supports us.
func (c *Core) earned() Time {
	end := Time(1<<63 - 1)
	for _, list := range c.view.Conf.Lists {
		ends := make([]Time, 0, 8)
		for _, v := range list {
			ends = append(ends, c.holder.ends[v])
		}
		slices.Sort(ends)
		end = min(end, ends[(len(ends)-1)/2]) // the majority's: as many are at or above it
	}
	return end
}
