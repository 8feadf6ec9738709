// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"github.com/banyan-go/banyan/internal/audit"
)

// auditCall serves an operator's request and records it. If the reply is deferred, Later records it.
func auditCall(p *Self, rec *record, q parcel, c *call) (parcel, error) {
	claim := audit.DecodeClaim(c.note.carried)
	actor := claim.Local(string(p.node.name))
	if c.remote != nil {
		conn, _ := c.remote.l.Peer.(audit.Connection)
		actor = claim.Remote(string(c.remote.l.name), conn)
	}
	pending := p.node.trail.Begin(actor, rec.msg.value(q).(audit.Request).Audit())
	c.audit = pending
	r, err := rec.invoke(p, rec, q)
	if err != nil || p.cur.Load() != nil {
		pending.End(rec.reply.value(r), err)
	}
	return r, err
}

func (m pollTrace) Audit() audit.Action {
	return audit.Action{Name: "trace", Object: m.Trace.Process, Polled: true}
}
