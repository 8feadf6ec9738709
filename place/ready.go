// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
)

// Ready returns nil if this node can run placed processes, and otherwise an error that explains why it cannot. A
// new node becomes ready when it is able to take over processes. A node is not ready while it drains, or while it
// cannot reach a quorum of the database.
//
// Use Ready for a readiness probe, but not for a liveness probe: an error is not a reason to restart the node.
func (p *Placer) Ready() error {
	held := 0
	for _, s := range p.slots {
		if s.holds.Load() {
			held++
		}
	}
	select {
	case <-p.store.Removed():
		return errors.New("place: the node has been removed from the database")
	default:
	}
	switch state, clock := p.cluster.Cluster.Self().State, p.clock.Setting(); {
	case p.closing.Load():
		return errors.New("place: it is closed")
	case state != cluster.Up:
		return fmt.Errorf("place: the node is %s, and has %d singletons to hand over", state, held)
	case clock == nil:
		return errors.New("place: the node has not compared its wall clock with the others yet")
	case clock.Excluded:
		return fmt.Errorf("place: %s: set the clock", clock.Problem)
	case p.store.Unavailable() != nil:
		return fmt.Errorf("place: the node has no lease: %w", cmp.Or(p.store.Unavailable(), db.ErrNoQuorum))
	case !p.names.Held():
		return errors.New("place: the node has no lease: it cannot reach a quorum of the database")
	}
	if err := cmp.Or(hooks.RestartFailure(p.node), p.store.CommitsRefused()); err != nil {
		return fmt.Errorf("place: %w", err)
	}
	return nil
}
