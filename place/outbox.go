// SPDX-License-Identifier: Apache-2.0

package place

import (
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// courier is the queue.Host of one shard for one tenure. It delivers posts (outbox_send.go) and starts jobs
// (job_runner.go), whose senders need not be awake. outbox_office.go has what all couriers of a node share.
type courier struct {
	*queue.Outbox
	p      *Placer
	t      *tenure
	d      *declaration
	stream string
	began  int64        // what was due before, an earlier holder may have attempted
	erased atomic.Int64 // when the receipts of the latest deletion expire; 0: they have
}

// newCourier starts the courier of a tenure.
func newCourier(t *tenure, d *declaration) *courier {
	at, o := t.store.Address(), t.p.office
	c := &courier{p: t.p, t: t, d: d, stream: at.Stream(), began: t.p.clock.Now().UnixMicro()}
	c.Outbox = queue.New(queue.Config{Life: o.context, Spawn: o.spawn, Clock: t.p.clock, Failing: o.failing,
		Memory: t.p.memory,
		Limits: nodelocal.Get[placehook.Limits](t.p.node),
		Shard:  t.store, Token: t.token.Value(), Name: d.name, Keyed: d.shards != 0, Unlimited: d.name == deskKind}, c)
	o.enter(at, c)
	o.spawn(func() {
		defer o.leave(at, c)
		c.run(d.keepsReceipts())
	})
	return c
}

// run does the courier's reading, until the tenure ends.
func (c *courier) run(retention time.Duration) {
	select {
	case <-c.p.store.WhenUpgraded():
	case <-c.Context().Done():
		return
	}
	for c.Load() != nil {
		if !pace.Sleep(c.Context(), pace.ScanRetry) {
			return
		}
	}
	c.p.office.spawn(func() { c.expireReceipts(retention) })
	c.Serve(doze.Of(c.p.node))
}

// Valid completes logs.Tenure.
func (c *courier) Valid() bool { return c.t.valid() }

func (c *courier) stop() {
	if c != nil {
		c.Stop()
	}
}

// expireReceipts deletes the shard's expired receipts now and then, until the tenure ends.
func (c *courier) expireReceipts(retention time.Duration) {
	period := min(max(retention/4, time.Second), time.Hour)
	next := time.Now().Add(min(period, time.Minute))
	for doze.Of(c.p.node).Sleep(c.Context(), min(period, time.Minute)) {
		now := time.Now()
		if erased := c.erased.Load(); c.p.clock.Expired(erased, store.ReceiptLifetime) {
			c.erased.CompareAndSwap(erased, 0)
		} else if now.Before(next) && erased == 0 {
			continue
		}
		if c.t.store.ExpireReceipts(c.Context()) == nil {
			next = now.Add(period)
		}
	}
}

// expireSoon has the receipts that a deletion leaves removed within a minute of their expiry, unless they have a key.
func (c *courier) expireSoon(list []store.Receipt) {
	for _, r := range list {
		if r.ID[0] == byte(stampNumbered) && r.Expires > c.erased.Load() && c.p.clock.Until(r.Expires) < time.Hour {
			c.erased.Store(r.Expires)
		}
	}
}
