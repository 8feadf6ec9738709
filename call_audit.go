// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"github.com/banyan-go/banyan/internal/audit"
)

// auditCall serves an operator's request and records it. If the reply is deferred, Later records it.
func auditCall[S, R any, Q Query[S, R]](p *Self, q Q, c *call) (R, error) {
	claim := audit.DecodeClaim(c.note.carried)
	actor := claim.Local(string(p.node.name))
	if c.remote != nil {
		conn, _ := c.remote.l.Peer.(audit.Connection)
		actor = claim.Remote(string(c.remote.l.name), conn)
	}
	pending := p.node.trail.Begin(actor, any(q).(audit.Request).Audit())
	c.audit = pending
	r, err := q.Call(stateOf[S](p), p)
	if err != nil || p.cur.Load() != nil {
		pending.End(r, err)
	}
	return r, err
}

func (m pollTrace) Audit() audit.Action {
	return audit.Action{Name: "trace", Object: m.Trace.Process, Polled: true}
}
