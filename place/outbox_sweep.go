// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
)

const (
	// sweepers is how many shards a node sweeps at a time. Their reads and commits share transactions.
	sweepers = 16

	// firstInboxSweep comes early, so that daily deploys do not prevent all sweeps.
	firstInboxSweep = time.Hour
)

// inboxAge returns how long the rows of a post stay in its receiver's inbox at least.
func (o *office) inboxAge() time.Duration {
	return cmp.Or(nodelocal.Get[placehook.Limits](o.p.node).Retention, 24*time.Hour)
}

// sweep deletes the expired receipts and old inbox rows of the node's shards, until the office is closed.
func (o *office) sweep() {
	period := time.Minute
	for _, f := range o.p.formats {
		period = min(period, max(f.d.keepsReceipts()/4, time.Second))
	}
	slots := make(chan struct{}, sweepers)
	for doze.Of(o.p.node).Sleep(o.life, period) {
		var sweeps sync.WaitGroup
		for _, c := range o.allCouriers() {
			if !c.t.store.ReceiptsDue() && time.Now().Before(c.inboxSweep) {
				continue
			}
			slots <- struct{}{}
			sweeps.Go(func() {
				c.sweep()
				<-slots
			})
		}
		sweeps.Wait()
	}
}

// sweep leaves what has failed to the next round.
func (c *courier) sweep() {
	if c.t.store.ExpireReceipts(c.Running()) != nil || time.Now().Before(c.inboxSweep) {
		return
	}
	age := c.p.office.inboxAge()
	if c.t.store.SweepInbox(c.Running(), age) == nil {
		c.inboxSweep = time.Now().Add(age)
	}
}
