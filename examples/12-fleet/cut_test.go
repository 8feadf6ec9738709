// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"fmt"
	"net"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// cuts are for a fleet that has a network of its own. All of its packets go over one interface, so a node is known by
// the group that its process has.
type cuts struct{}

// groups of the nodes' processes.
var groups = map[string]int{"a": 3001, "b": 3002, "c": 3003}

// newCuts makes ready to cut nodes off; nil if this process does not have a network of its own:
//
//	unshare -n sh -c 'ip link set lo up; go test ./examples/12-fleet -run Soak -soak 10m'
func newCuts(t *testing.T) *cuts {
	if all, err := net.Interfaces(); err != nil || len(all) != 1 {
		t.Log("no node is cut off: that needs a network of its own")
		return nil
	}
	c := &cuts{}
	c.nft(t, "add table inet fleet")
	c.nft(t, "add chain inet fleet out { type filter hook output priority 0; }")
	return c
}

func (*cuts) nft(t *testing.T, rule string) {
	t.Helper()
	harness.Run(t, harness.Cmd("nft", rule))
}

// cut drops all that a node sends, but for its answers to people: it still hears the others.
func (c *cuts) cut(t *testing.T, node string, http int) {
	t.Helper()
	c.nft(t, fmt.Sprintf("add rule inet fleet out meta skgid %d tcp sport != %d drop", groups[node], http))
	c.nft(t, fmt.Sprintf("add rule inet fleet out meta skgid %d meta l4proto udp drop", groups[node]))
}

func (c *cuts) heal(t *testing.T) {
	t.Helper()
	c.nft(t, "flush chain inet fleet out")
}
