// SPDX-License-Identifier: Apache-2.0

package db

import (
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
)

func TestObstaclesToARestart(t *testing.T) {
	for _, c := range []struct {
		fault      func(mesh)
		want       string
		dependable int
	}{
		{func(mesh) {}, "", 3},
		{func(m mesh) { m["b"] = nil }, "", 3},
		{func(m mesh) { m["b"].Direct = []string{"c"} }, "", 2},
		{func(m mesh) { m["b"].NoGossip = []string{"a tool"} }, "", 3},
		{func(m mesh) { m["b"].Direct = []string{"a"} }, "no direct connection is confirmed between b and c", 2},
		{func(m mesh) { m["b"].NoGossip = []string{"a"} }, "gossip is blocked between b and a", 3},
		{func(m mesh) { m["a"].TLSProblem = "expired" }, "a could not reconnect: expired", 2},
	} {
		names := []string{"a", "b", "c"}
		m := mesh{"a": {Direct: names}, "b": {Direct: names}, "c": {Direct: names}}
		c.fault(m)
		dependable := m.dependable([]uint64{0, 1, 2}, func(n uint64) banyan.Atom { return banyan.Atom(names[n]) })
		if got := strings.Join(m.obstacles("a"), "; "); got != c.want || len(dependable) != c.dependable {
			t.Errorf("got %q and the nodes %v, want %q and %d", got, dependable, c.want, c.dependable)
		}
	}
}
