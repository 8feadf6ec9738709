// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/protocol"
)

// greetTime bounds how long Start waits to learn the versions of the members.
const greetTime = 5 * time.Second

// refuseOldMembers fails if the cluster that gossip has found runs a build that is too old. This node could connect to
// none of those members, and would run a second cluster next to them.
//
// A member that does not answer in time is no reason to fail. If it is too old, the runtime logs that later.
func (c *Cluster) refuseOldMembers(ctx context.Context) error {
	if c.cfg.NoLinks {
		return nil
	}
	names := c.membersToGreet()
	if len(names) == 0 {
		return nil
	}
	bound, cancel := context.WithTimeout(c.node.Context(ctx), greetTime)
	defer cancel()
	var greeting sync.WaitGroup
	for _, name := range names {
		greeting.Go(func() { _ = friend.Of[banyan.Node]().Greet(bound, name) }) // a refusal is recorded
	}
	greeting.Wait()
	var refusals []error
	for _, name := range names {
		if refusal := protocol.RefusalsOf(c.node).Get(string(name)); refusal != nil {
			refusals = append(refusals, refusal)
		}
	}
	return errors.Join(refusals...)
}

// membersToGreet returns the members whose records do not show an accepted version. It returns none if a member that
// shows one has finished its start: one stray old node must not keep the nodes of a current cluster from restarting.
func (c *Cluster) membersToGreet() (names []banyan.Atom) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, l := range c.core.names {
		m, ok := l.known()
		if !ok || name == c.me.name || m.Reach == Unreachable || m.State.Over() {
			continue
		}
		if l.by[m.Instance].protocol < protocol.Oldest {
			names = append(names, name)
		} else if m.State != Joining {
			return nil
		}
	}
	slices.Sort(names)
	return names
}
