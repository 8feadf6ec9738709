// SPDX-License-Identifier: Apache-2.0

package store

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusedCommitsRecoverWithoutTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, dbs := openCluster(t, 3)
		s := openStore(t, dbs[0])
		must(t, s.openStates(t.Context()))
		r := s.rows(entityShard("test", 0, 64), 1, true)
		if <-begin(r, row("large", strings.Repeat("x", 5<<20))) == nil {
			t.Fatal("a row that is too large was committed")
		}
		for range 10 { // one bad commit is not an outage
			pass(time.Second)
			must(t, s.CommitsRefused())
		}

		sim.Drop(nodeName(0), nodeName(1))
		sim.Drop(nodeName(0), nodeName(2))
		<-begin(r, row("a", "v"))
		pass(15 * time.Second)
		if s.CommitsRefused() == nil {
			t.Error("refused commits were not noticed")
		}
		sim.HealAll()
		sim.Connect()
		pass(30 * time.Second)
		must(t, s.CommitsRefused())
	})
}
