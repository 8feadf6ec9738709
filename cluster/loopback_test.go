// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/cluster"
)

func TestLoopbackIsRefusedAmongOtherMachines(t *testing.T) {
	for _, elsewhere := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			w.awaitAll(settled)
			w.sim.Start("b@sim")
			config := w.config("b@sim")
			config.Advertise = "127.0.0.1"
			config.SetElsewhere(elsewhere)
			_, err := cluster.Start(t.Context(), w.sim.Node("b@sim"), config)
			if (err != nil) != elsewhere || err != nil && !strings.Contains(err.Error(), "set Listen or Advertise") {
				t.Errorf("on other machines %v: %v", elsewhere, err)
			}
		})
	}
}
