// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"net"
	"testing"
)

func TestAddressNamed(t *testing.T) {
	bridge, pod := net.IPv4(172, 17, 0, 1), net.IPv4(10, 1, 0, 7)
	names := func(a net.IP) []string {
		if a.Equal(pod) {
			return []string{"shop-1.shop-nodes.default.svc.cluster.local.", "shop-1"}
		}
		return nil
	}
	for host, want := range map[string]net.IP{
		"shop-1": pod, "Shop-1.shop-nodes": pod, "shop-1.shop-nodes.default.svc.cluster.local.": pod,
		"shop": nil, "shop-1.shop": nil, "shop-10.shop-nodes": nil, "shop-1.example.com": nil,
	} {
		if got := addressNamed(host, []net.IP{bridge, pod}, names); !got.Equal(want) {
			t.Errorf("%s: got %v, want %v", host, got, want)
		}
	}
}
