// SPDX-License-Identifier: Apache-2.0

package listen

import (
	"net"
	"strings"
)

const (
	// GossipPort is where nodes on different machines look for each other.
	GossipPort = "7946"
	// AllInterfaces is the address for all interfaces and both IP versions.
	AllInterfaces = "0.0.0.0"
)

// Loopback reports whether only this machine can reach a host.
func Loopback(host string) bool {
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// Host returns the loopback address in the name of a node, or else AllInterfaces.
func Host(node string) string {
	_, host, _ := strings.Cut(node, "@")
	switch {
	case !Loopback(host):
		return AllInterfaces
	case host == "localhost":
		return "127.0.0.1"
	}
	return host
}
