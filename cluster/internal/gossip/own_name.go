// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"
)

// resolveOwn resolves the host in this node's name. The DNS record of a new pod is missing or stale for a while, but
// its hosts file has the fully qualified name. So if DNS gives no address of this machine, a local address whose name
// begins with host is preferred. Otherwise the answer of DNS stands: it may be a public address that is forwarded here.
func resolveOwn(ctx context.Context, n Network, host string) (net.IP, error) {
	ip, err := n.Resolve(ctx, host)
	if _, system := n.(IP); !system {
		return ip, err
	}
	local := localAddresses()
	if err == nil && (ip.IsLoopback() || slices.ContainsFunc(local, ip.Equal)) {
		return ip, nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the hosts file is read first, regardless of ctx
	defer cancel()
	names := func(a net.IP) []string {
		list, _ := net.DefaultResolver.LookupAddr(ctx, a.String()) // most addresses have no name
		return list
	}
	if own := addressNamed(host, local, names); own != nil {
		return own, nil
	}
	return ip, err
}

// addressNamed returns the first address with a name that is host, or host followed by a domain.
func addressNamed(host string, addresses []net.IP, names func(net.IP) []string) net.IP {
	prefix := strings.ToLower(strings.TrimSuffix(host, ".")) + "."
	for _, a := range addresses {
		for _, name := range names(a) {
			if strings.HasPrefix(strings.ToLower(name)+".", prefix) {
				return a
			}
		}
	}
	return nil
}

func localAddresses() (list []net.IP) {
	addrs, _ := net.InterfaceAddrs() // without them the answer of DNS stands
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			list = append(list, n.IP)
		}
	}
	return list
}
