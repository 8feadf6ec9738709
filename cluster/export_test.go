// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"net/netip"
	"time"
)

// SetClock gives a node a machine whose clock is wrong.
func (c *Config) SetClock(now func() time.Time) { c.now = now }

// SetElsewhere says whether the other nodes of a simulated network are on other machines.
func (c *Config) SetElsewhere(elsewhere bool) {
	c.isElsewhere = func(netip.Addr) bool { return elsewhere }
}
