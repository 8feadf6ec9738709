// SPDX-License-Identifier: Apache-2.0

package global

import (
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// outbox sends the core's messages in order, and keeps those for which a link, or the name server there, has no room.
// What the locker is told waits until all are gone: it gives the global lock back then, and what was decided under it
// must have been told before.
type outbox struct {
	queues  map[atom][]effect
	weights map[atom]int // of what waits in queues
	barrier []lockerMsg
	queued  int
}

// What may wait for one node: so many messages, and so many names and nodes in them. One that lets more pile up is
// disconnected.
const (
	maxQueued = 10_000
	maxWeight = 1 << 20
)

// weight counts the elements of a message's lists, which are all that can make it long.
func (e effect) weight() int {
	n := 1
	args, _ := e.term.(etf.Tuple)
	for _, a := range args {
		if l, ok := a.(etf.List); ok {
			n += len(l)
		}
	}
	return n
}

func (o *outbox) send(self *banyan.Self, e effect) {
	if o.queues == nil {
		o.queues, o.weights = map[atom][]effect{}, map[atom]int{}
	}
	if len(o.queues[e.node]) == 0 && trySend(self, e) {
		return
	}
	if n := len(o.queues[e.node]); n >= maxQueued || n > 0 && o.weights[e.node]+e.weight() > maxWeight {
		logqueue.Of(self.Node()).Warn("global: a node does not take its messages and is disconnected", "node", string(e.node))
		self.Node().Disconnect(e.node)
		o.forget(e.node)
		return
	}
	o.queues[e.node] = append(o.queues[e.node], e)
	o.weights[e.node] += e.weight()
	o.queued++
}

// trySend reports whether there is nothing left to do for a message.
func trySend(self *banyan.Self, e effect) bool {
	ctx := banyan.NoWait(self)
	var err error
	switch e.kind {
	case doHello:
		err = banyan.SendName(ctx, hiddenName, e.node, e.term)
	case doCast:
		err = banyan.Cast(ctx, banyan.At[banyan.Foreign](serverName, e.node), banyan.Tell{Term: e.term})
	default:
		err = banyan.SendName(ctx, serverName, e.node, e.term)
	}
	switch {
	case err == nil || errors.Is(err, banyan.ErrNoConnection):
	case noRoom(err):
		return false
	default:
		logqueue.Of(self.Node()).Error("global: a node cannot be told", "node", string(e.node), "error", err)
	}
	return true
}

// flush tries again. The locker hears what waited when no queue is left.
func (o *outbox) flush(self *banyan.Self, tell func(lockerMsg)) {
	for node, q := range o.queues {
		for len(q) > 0 && trySend(self, q[0]) {
			o.weights[node] -= q[0].weight()
			q = q[1:]
			o.queued--
		}
		if o.queues[node] = q; len(q) == 0 {
			delete(o.queues, node)
			delete(o.weights, node)
		}
	}
	o.release(tell)
}

func (o *outbox) locker(m lockerMsg, tell func(lockerMsg)) {
	o.barrier = append(o.barrier, m)
	o.release(tell)
}

func (o *outbox) release(tell func(lockerMsg)) {
	if o.queued > 0 {
		return
	}
	for _, m := range o.barrier {
		tell(m)
	}
	o.barrier = nil
}

// forget drops what waits for a node.
func (o *outbox) forget(node atom) {
	o.queued -= len(o.queues[node])
	delete(o.queues, node)
	delete(o.weights, node)
}
