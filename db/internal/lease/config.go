// SPDX-License-Identifier: Apache-2.0

package lease

import "time"

// Time is a moment of one node's clock: since anything, as long as it is the same for one Core. It must not be 0 or less.
type Time = time.Duration

// Life is one incarnation of a node. Each start of its process is another.
type Life struct{ Node, Inc uint64 }

// Config is a node's measures. All nodes must have the same but for Node and Support.
type Config struct {
	Node uint64
	// TTL is the shortest time that a support lasts, and sets the pace of the protocol. 1.5 s. Heartbeats with a longer one are refused.
	TTL time.Duration
	// Support is how long the supports of this voter last, if that is longer than TTL.
	Support time.Duration
	// Drift is by what part the rate of a clock may be wrong. 0.01.
	Drift float64
	// Resend is how often a request for a vote on the end of a life is sent again. 20 ms. Ticks should come as often while Busy says so.
	Resend time.Duration
	// Phase is added to the time to decide when heartbeats are due. With the offset of the wall clock, nodes send theirs
	// together, and a voter wakes once for all of them. It has no effect on what is promised.
	Phase time.Duration
}

// DefaultTTL is the TTL of all released builds.
const DefaultTTL = 1500 * time.Millisecond

func (c *Config) defaults() {
	if c.TTL == 0 {
		c.TTL = DefaultTTL
	}
	c.Support = max(c.Support, c.TTL)
	if c.Drift == 0 {
		c.Drift = 0.01
	}
	if c.Resend == 0 {
		c.Resend = 20 * time.Millisecond
	}
}

// held is how long a support gives the holder, from when its heartbeat was sent.
func (c *Config) held(support time.Duration) time.Duration {
	return time.Duration(float64(support) * (1 - 2*c.Drift))
}

// forgotten is after what time no support of that length that was given before can count any more.
func (c *Config) forgotten(support time.Duration) time.Duration {
	return time.Duration(float64(support) * (1 + 2*c.Drift))
}

// heartbeat is the time between heartbeats.
func (c *Config) heartbeat() time.Duration { return c.TTL / 5 }

// stall is the gap between ticks from which on a voter does not trust its ears. Ticks are up to a heartbeat apart, and later on a busy machine: one that is
// always a little late must be able to judge all the same.
func (c *Config) stall() time.Duration { return 2 * c.heartbeat() }
