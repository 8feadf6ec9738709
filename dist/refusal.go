// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/handshake"
	"github.com/banyan-go/banyan/internal/protocol"
)

// checkProtocol fails for an incarnation that the runtime has refused for its version. Ending the handshake makes the
// peer back off, and spares both nodes a NodeUp and a NodeDown for each attempt.
func (t *Transport) checkProtocol(p handshake.Peer) error {
	port, ok := t.port.(interface{ Node() *banyan.Node })
	if !ok {
		return nil
	}
	if refusal := protocol.RefusalsOf(port.Node()).Get(p.Name); refusal != nil && refusal.Creation == p.Creation {
		return refusal
	}
	return nil
}
