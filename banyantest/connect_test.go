// SPDX-License-Identifier: Apache-2.0

package banyantest_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

func TestConnectIncludesAddedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "killed@sim"))
		added := c.Start("c@sim")
		c.Kill("killed@sim")
		c.Connect()
		<-time.After(time.Second)
		if got := slices.Sorted(slices.Values(added.Nodes())); !slices.Equal(got, []banyan.Atom{"a@sim", "b@sim"}) {
			t.Errorf("the added node is connected to %v", got)
		}
	})
}
