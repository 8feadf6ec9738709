// SPDX-License-Identifier: Apache-2.0

package pubsub

// An Elixir node keeps no record of its broadcasts. So if the connection to one closes while its PubSub runs, all
// its topics may have lost messages. Their subscriptions fail when the node returns, and if it is still away after
// reconnectWait. A PubSub that stops before its node does, as in a deploy, has lost nothing.

import (
	"errors"
	"slices"

	"github.com/banyan-go/banyan"
)

// elixirGap is the timer message that fails the subscriptions. If Node is set, it counts only while that is away.
type elixirGap struct{ Node banyan.Atom }

// watchElixir monitors the PubSub of each Elixir node, and notices those that have returned.
func (br *bridge) watchElixir(self *banyan.Self) {
	for _, pid := range br.elixirMembers(self) {
		// A member can outlast its connection for a moment, and a Go node's then looks like Elixir's.
		if br.watched[pid] || !br.broker.connected(pid.Node) || slices.Contains(self.Node().BanyanNodes(), pid.Node) {
			continue
		}
		br.watched[pid] = true
		self.Monitor(pid)
		if br.away[pid.Node] {
			delete(br.away, pid.Node)
			// The loss continues until that node has learned of this bridge, and a new subscription must begin later.
			self.SendAfter(peerWait, elixirGap{})
		}
	}
}

func (br *bridge) elixirDown(self *banyan.Self, m banyan.Down) {
	delete(br.watched, m.PID)
	if !errors.Is(m.Reason, banyan.ErrNoConnection) {
		return
	}
	for node := range br.away { // a pod that is replaced never returns
		if len(br.away) < maxAbsent {
			break
		}
		delete(br.away, node)
	}
	br.away[m.PID.Node] = true
	self.SendAfter(reconnectWait, elixirGap{m.PID.Node})
}

// scopeDown reports what Elixir nodes broadcast while the bridge is in no group.
func (br *bridge) scopeDown(self *banyan.Self) {
	if len(br.watched) > 0 {
		self.SendAfter(peerWait, elixirGap{})
	}
}

func (br *bridge) reportGap(m elixirGap) {
	if m.Node != "" && !br.away[m.Node] {
		return
	}
	br.broker.mu.Lock()
	defer br.broker.mu.Unlock()
	br.markGap()
}

// markGap fails the subscriptions of the PubSub. With broker.mu held.
func (br *bridge) markGap() {
	for k, t := range br.broker.topics {
		if k.Family == br.family && !br.broker.stopping.Load() {
			t.append(payload{})
		}
	}
}
