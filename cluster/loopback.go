// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// refuseLoopback fails if this node advertises loopback to a member on another machine. A join needs only one
// direction, so it would succeed, and the two would then lose each other again and again.
func (c *Cluster) refuseLoopback() error {
	isTunnel := c.cfg.Advertise != "" && !strings.HasSuffix(c.cfg.Advertise, ":0") // it names a forwarded port
	if c.cfg.isElsewhere == nil || isTunnel || !isLoopback(c.Addr()) {
		return nil
	}
	for m := range c.Members() {
		addr, err := netip.ParseAddrPort(m.Addr)
		if err != nil || addr.Addr().IsLoopback() || m.State.Over() || m.Reach == Unreachable {
			continue
		}
		if c.cfg.isElsewhere(addr.Addr()) {
			return fmt.Errorf("this node advertises the loopback address %s, which %s at %s cannot reach: set Listen or "+
				"Advertise to an address of this machine, or for a service, name the node after one", c.Addr(), m.Name, m.Addr)
		}
	}
	return nil
}

// isElsewhere reports whether ip is known not to belong to this machine.
func isElsewhere(ip netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	return err == nil && !slices.ContainsFunc(own, func(a net.Addr) bool {
		prefix, ok := a.(*net.IPNet)
		return ok && prefix.IP.Equal(ip.AsSlice())
	})
}
