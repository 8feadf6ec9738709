// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"maps"
	"time"

	"github.com/banyan-go/banyan"
)

const (
	relinkWithin = 5 * time.Second // for one attempt
	relinkPause  = time.Second     // after it, before the next one may begin
)

// relink makes links to the nodes of targets that have none, while messages go to the others. It is called when targets
// have been looked up, so a router that nobody uses dials nobody. With mu held.
func (r *Router[S]) relink(linked []NodeInfo) {
	if !r.relinks {
		return
	}
	now := r.now()
	maps.DeleteFunc(r.nextDial, func(_ banyan.Atom, at time.Duration) bool { return at <= now })
	for _, ref := range r.list {
		node := ref.PID().Node
		if _, known := stateOf(linked, node); known || node == "" || r.nextDial[node] != 0 {
			continue
		}
		if r.nextDial == nil {
			r.nextDial = map[banyan.Atom]time.Duration{}
		}
		r.nextDial[node] = now + relinkWithin + relinkPause
		// A process, so that it ends with the node. If there is no room for one, a later look tries again.
		_, _ = banyan.Go(r.node, func(self *banyan.Self) error {
			ctx, cancel := context.WithTimeout(self.Context(), relinkWithin)
			defer cancel()
			_ = r.node.Connect(ctx, node) // the list of nodes tells how it went
			r.mu.Lock()
			defer r.mu.Unlock()
			r.nextDial[node] = r.now() + relinkPause
			return nil
		})
	}
}
