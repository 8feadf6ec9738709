// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
)

// Ready says why this node can run no placed processes at the moment, nil if it can. It is for a probe of readiness: a
// new node is ready when it could take over, and one that drains is not. Do not restart a node because of it.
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
