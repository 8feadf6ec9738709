// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
)

// The fence proves that no more casts will reach a worker through a router. Its steps are those of a roster's:
//
//  1. The worker's node tells each connected node to withdraw the PID.
//  2. That node stops handing out the PID, waits until its casts are in the connection's buffer, and replies.
//  3. The reply can overtake a large cast, because a connection keeps only the order of each sender. So the worker's
//     node then monitors a name that does not exist on that node. The Down has no sender, and overtakes nothing.

const (
	fencePoll = 5 * time.Millisecond
	// pollingRouterTime is the wait for a node of an earlier release, whose routers poll for the workers.
	pollingRouterTime = time.Second

	unusedName banyan.Atom = "$banyan_pool_fence"
)

// replacement is a worker that leaves, and its successor, which may be zero. Fields may be added.
type replacement struct{ From, To banyan.PID }

// withdraw is steps 1 and 2. It may be repeated. Fields may be added.
type withdraw struct{ Workers []replacement }

// Call replies when this node is sending no cast to the workers.
func (m withdraw) Call(h *host, self *banyan.Self) (bool, error) {
	h.dir.withdraw(m.Workers)
	if !h.dir.sendsTo(m.Workers) {
		return true, nil
	}
	reply := banyan.Defer[bool](self)
	self.Go(func(ctx context.Context) error {
		for h.dir.sendsTo(m.Workers) {
			if !pace.Sleep(ctx, fencePoll) {
				return nil
			}
		}
		_ = reply.Reply(true) // the caller may have exited
		return nil
	})
	return false, nil
}

// beginFence withdraws workers on all nodes, and then runs done as a turn of owner, which must trap exits.
func beginFence(owner *banyan.Self, pool string, list []replacement, done func()) {
	nodes := append(owner.Node().BanyanNodes(), owner.Node().Name())
	left := len(nodes)
	passed := func() {
		left--
		if left == 0 {
			done()
		}
	}
	for _, node := range nodes {
		_, err := banyan.Go(owner, func(self *banyan.Self) error {
			fenceNode(self, pool, node, list)
			hooks.Do(owner, passed)
			return nil
		}, banyan.Linked())
		if err != nil { // this node is stopping, or can have no more processes
			hooks.Do(owner, passed)
		}
	}
}

// fenceNode returns when the casts of a node have arrived, or that node is lost.
func fenceNode(self *banyan.Self, pool string, node banyan.Atom, list []replacement) {
	ctx, stop := whileItAnswers(self, node, maxSilence)
	defer stop()
	_, err := callHost[bool](ctx, pool, node, withdraw{list})
	if errors.Is(err, banyan.ErrNotRegistered) {
		pace.Sleep(ctx, pollingRouterTime)
	}
	if errors.Is(err, banyan.ErrNoConnection) || ctx.Err() != nil {
		return
	}
	self.MonitorName(unusedName, node)
	_, _ = self.Receive(ctx, banyan.OfType[banyan.Down]()) // it fails if the node is lost
}
