// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// Hundreds of nodes that are long gone do not crowd out the other side of a split, or a new candidate.
func TestRecentAddressesGoFirst(t *testing.T) {
	c := &Cluster{core: newCore("me@h"), known: newCandidates()}
	var addrs []string
	lose := func(host string, at time.Time) {
		r := record{name: banyan.Atom("n@" + host), instance: 1, inc: 1, state: Up}
		c.core.alive(r, host+":1", at)
		c.core.silent(r.name, 1, at)
		addrs = append(addrs, host+":1")
	}
	now := time.Now()
	for i := range 300 {
		lose(fmt.Sprint("old", i), now.Add(-time.Hour))
	}
	lose("split", now)
	c.known.add("new:1")
	want := []string{"split:1", "new:1", "old0:1", "old1:1", "old2:1"}
	if got := c.choose(append(addrs, "new:1")); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
