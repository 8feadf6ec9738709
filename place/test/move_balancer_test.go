// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The balancer may take a shard back as soon as it has arrived. The move has still succeeded.
func TestMoveSucceedsBeforeTheBalancerUndoesIt(t *testing.T) {
	ledgers := buildAs[ledger](place.Transactional())
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for from := range 3 { // so that a move takes long enough for a round of the balancer to become due
			for to := range 3 {
				c.Sim.Delay(fmt.Sprintf("n%d@sim", from), fmt.Sprintf("n%d@sim", to), 40*time.Millisecond, 40*time.Millisecond)
			}
		}
		c.Pass(time.Minute)
		for i := range 80 {
			c.Move(ledgers, "ann", (c.Where(ledgers, "ann")+1)%3)
			c.Pass(time.Duration(i%20) * 170 * time.Millisecond)
		}
	}, ledgers)
}
