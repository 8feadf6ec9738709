// SPDX-License-Identifier: Apache-2.0

package place

import (
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/queue"
)

// courier is the queue.Host of one shard for one tenure. It delivers posts (outbox_send.go) and starts jobs
// (job_runner.go), whose senders need not be awake. outbox_office.go has what all couriers of a node share.
type courier struct {
	*queue.Outbox
	p      *Placer
	t      *tenure
	d      *declaration
	stream string
	began  int64 // what was due before, an earlier holder may have attempted

	inboxSweep periodicSweep // only sweepInboxes uses it
}

// newCourier starts the courier of a tenure.
func newCourier(t *tenure, d *declaration) *courier {
	at, o := t.store.Address(), t.p.office
	c := &courier{p: t.p, t: t, d: d, stream: at.Stream(), began: t.p.clock.Now().UnixMicro()}
	c.Outbox = queue.New(queue.Config{Life: o.context, Spawn: o.spawn, Clock: t.p.clock, Failing: o.failing,
		Memory: t.p.memory, Irrevocable: isAttemptedOccurrence,
		Limits: nodelocal.Get[placehook.Limits](t.p.node),
		Shard:  t.store, Token: t.token.Value(), Name: d.name, Keyed: d.shards != 0, Unlimited: d.name == deskKind}, c)
	o.enter(at, c)
	o.spawn(func() {
		defer o.leave(at, c)
		c.run()
	})
	return c
}

// run does the courier's reading, until the tenure ends.
func (c *courier) run() {
	for c.Load() != nil {
		if !backoff.Sleep(c.Context(), pace.ScanRetry) {
			return
		}
	}
	for c.t.store.LoadExpiry(c.Context()) != nil {
		if !backoff.Sleep(c.Context(), pace.ScanRetry) {
			return
		}
	}
	c.Serve(doze.Of(c.p.node))
}

// Valid completes logs.Tenure.
func (c *courier) Valid() bool { return c.t.valid() }

func (c *courier) stop() {
	if c != nil {
		c.Stop()
	}
}
