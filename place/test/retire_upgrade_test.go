// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The sample has the kind "booth", from a release that recorded neither the names of a node nor unsaved singletons.
func TestFirstUpgradeOfSingletonIsNoRename(t *testing.T) {
	type ticker struct{ Ticks int }
	sample, err := os.ReadFile("../testdata/format-5-identity.backup")
	must(t, err)
	expectRename := func(c *servicetest.Cluster, added place.Placed) {
		t.Helper()
		if err := c.Update(0, added); !strings.Contains(fmt.Sprint(err), `place.Retire("booth")`) {
			t.Errorf("got %v, want the refusal of a rename", err)
		}
	}
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		expectRename(c, place.Singleton("stall", zeroState[booth])) // it has the fields of the kind
		expectRename(c, place.Entities("tickers", zeroState[ticker], place.Shards(1)))
		must(t, c.Update(0, place.Singleton("ticker", zeroState[ticker])))
	}, restoring(sample))
}
