// SPDX-License-Identifier: Apache-2.0

package listen

import (
	"net"
	"net/netip"
	"slices"
)

// unrouted has the IPv4 ranges that the Internet does not route, besides the private ones. Clouds and VPNs use them.
var unrouted = []netip.Prefix{
	netip.MustParsePrefix("100.64.0.0/10"), netip.MustParsePrefix("192.0.0.0/24"), netip.MustParsePrefix("192.0.2.0/24"),
	netip.MustParsePrefix("198.18.0.0/15"), netip.MustParsePrefix("198.51.100.0/24"),
	netip.MustParsePrefix("203.0.113.0/24"), netip.MustParsePrefix("240.0.0.0/4"),
}

// Public reports whether peers reach a listener at a public IPv4 address. address is the host and port at which it
// listens, and advertised is the host that peers connect to. An IPv6 address says nothing: those of private pod
// networks are global, too.
func Public(address, advertised string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = advertised
	}
	ip, err := netip.ParseAddr(host)
	if err != nil || !ip.Is4() || !ip.IsGlobalUnicast() || ip.IsPrivate() {
		return false
	}
	return !slices.ContainsFunc(unrouted, func(p netip.Prefix) bool { return p.Contains(ip) })
}
