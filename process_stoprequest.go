// SPDX-License-Identifier: Apache-2.0

package banyan

import "github.com/banyan-go/banyan/internal/turn"

// RequestStops makes a server get a turn.StopRequest in place of the exit signal of its parent or of Node.Stop. Call it
// in the constructor.
func (internals) RequestStops(p *Self) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.dead.Load() {
		p.related().requestStops = true
	}
}

// requestStop queues a request in place of an exit signal, if the server wants that. It is called with mu held, and
// releases it if it returns true.
func (p *Self) requestStop(from PID, how exitKind) bool {
	if p.ext == nil || !p.ext.requestStops {
		return false
	}
	if p.ext.suspended != nil { // it would not read the request
		return false
	}
	fromNode := how == exitStop && from.IsZero()
	if !fromNode && !p.fromParent(from) {
		return false
	}
	p.inform(turn.StopRequest{})
	return true
}
