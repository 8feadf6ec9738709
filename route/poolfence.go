// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
)

// The fence proves that no more casts will reach a worker through a router. Its steps are those of a roster's:
//
//  1. The worker's node tells each connected node to withdraw the PID.
//  2. That node stops handing out the PID, waits until its casts are in the connection's buffer, and replies.
//  3. The reply can overtake a large cast, because a connection keeps only the order of each sender. So the worker's
//     node then monitors a name that does not exist on that node. The Down has no sender, and overtakes nothing.
//
// A node gets the PID from the coordinator, so it need not be connected to the worker's node yet. Therefore each node
// passes step 1 on to those that only it is connected to, and step 3 includes the ones that have connected since.

const (
	fencePoll = 5 * time.Millisecond
	// pollingRouterTime is the wait for a node of an earlier release, whose routers poll for the workers.
	pollingRouterTime = time.Second

	unusedName banyan.Atom = "$banyan_pool_fence"
)

// replacement is a worker that leaves, and its successor, which may be zero. Fields may be added.
type replacement struct{ From, To banyan.PID }

// withdraw is steps 1 and 2. It may be repeated. Fields may be added.
type withdraw struct {
	Workers []replacement
	By      banyan.Atom   // the node that runs the fence
	Asked   []banyan.Atom // the nodes that By asks itself; empty if another node has passed this on
}

// withdrawn is the reply to a withdraw. Fields may be added.
type withdrawn struct {
	Senders []banyan.Atom // the nodes that it has reached, and that are connected to By
}

// Call replies when neither this node nor those that it has asked are sending a cast to the workers.
func (m withdraw) Call(h *host, self *banyan.Self) (withdrawn, error) {
	h.dir.withdraw(m.Workers)
	reply := banyan.Defer[withdrawn](self)
	self.Go(func(ctx context.Context) error {
		senders := m.passOn(ctx, h.pool)
		for h.dir.sendsTo(m.Workers) {
			if !backoff.Sleep(ctx, fencePoll) {
				return nil
			}
		}
		if slices.Contains(h.node.Nodes(), m.By) {
			senders = append(senders, h.node.Name())
		}
		if ctx.Err() == nil { // otherwise the exit of the host fails the call, which is repeated
			_ = reply.Reply(withdrawn{senders}) // the caller may have exited
		}
		return nil
	})
	return withdrawn{}, nil
}

// passOn withdraws the workers on the connected nodes that By has not asked, and returns the senders among them.
func (m withdraw) passOn(ctx context.Context, pool string) []banyan.Atom {
	if len(m.Asked) == 0 {
		return nil
	}
	nodes := slices.DeleteFunc(banyan.NodeOf(ctx).BanyanNodes(), func(node banyan.Atom) bool {
		return slices.Contains(m.Asked, node)
	})
	senders := make([][]banyan.Atom, len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() {
			ctx, stop := whileItAnswers(banyan.NoConnect(ctx), node, maxSilence)
			defer stop()
			reply, _ := withdrawOn(ctx, pool, node, withdraw{Workers: m.Workers, By: m.By}) // or it has no list
			senders[i] = reply.Senders
		})
	}
	calls.Wait()
	return slices.Concat(senders...)
}

func withdrawOn(ctx context.Context, pool string, node banyan.Atom, m withdraw) (withdrawn, error) {
	return callWhileFull(ctx, func() (withdrawn, error) { return callHost[withdrawn](ctx, pool, node, m) })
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
			fenceNode(self, pool, node, withdraw{list, owner.Node().Name(), nodes})
			hooks.Do(owner, passed)
			return nil
		}, banyan.Linked())
		if err != nil { // this node is stopping, or can have no more processes
			hooks.Do(owner, passed)
		}
	}
}

// fenceNode returns when the casts of a node, and of those that it has asked, have arrived, or those nodes are lost.
func fenceNode(self *banyan.Self, pool string, node banyan.Atom, m withdraw) {
	ctx, stop := whileItAnswers(self, node, maxSilence)
	reply, err := withdrawOn(ctx, pool, node, m)
	if errors.Is(err, banyan.ErrNotRegistered) {
		backoff.Sleep(ctx, pollingRouterTime)
	}
	lost := errors.Is(err, banyan.ErrNoConnection) || ctx.Err() != nil
	stop()
	if lost {
		return
	}
	awaitCasts(self, node)
	for _, sender := range reply.Senders {
		if sender != node {
			awaitCasts(self, sender)
		}
	}
}

// awaitCasts is step 3.
func awaitCasts(self *banyan.Self, node banyan.Atom) {
	ctx, stop := whileItAnswers(self, node, maxSilence)
	defer stop()
	monitor := self.MonitorName(unusedName, node)
	for {
		m, err := self.Receive(ctx, banyan.OfType[banyan.Down]()) // it fails if the node is lost
		if err != nil || m.(banyan.Down).Monitor == monitor {
			return
		}
	}
}
