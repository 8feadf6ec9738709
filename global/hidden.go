// SPDX-License-Identifier: Apache-2.0

package global

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/friend"
)

// Hidden nodes run the protocol among themselves. A hidden connection does not say whether the peer takes part, so the
// servers first exchange {banyan_hello, Pid}. For the core, a link is up from that message until the peer's server
// exits or the connection closes.

// hiddenName is the second name of the server on a hidden node. Erlang nodes, visible nodes and older builds do not
// have it: they drop the hello, and no peer ever learns of them.
const hiddenName atom = "banyan_hidden_global"

const helloTag atom = "banyan_hello"

// startSyncTime bounds how long a start on a hidden node waits for the names of its peers.
const startSyncTime = 5 * time.Second

// hiddenPeer is the server on another node.
type hiddenPeer struct {
	pid     banyan.PID // zero until its hello has arrived
	monitor banyan.Reference
}

func isHidden(n *banyan.Node) bool {
	t, ok := n.Transport().(*dist.Transport)
	return ok && !friend.Of[dist.Transport]().Visible(t)
}

// awaitNames keeps a node that has joined its cluster before it starts global from taking a name that is in use.
func awaitNames(n *banyan.Node) {
	if !isHidden(n) || len(n.Nodes()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(n.Context(context.Background()), startSyncTime)
	defer cancel()
	_ = Sync(ctx) // a peer that does not respond is merged later, as after a partition
}

// sharing returns the connected nodes with which n shares names and locks.
func sharing(n *banyan.Node) []atom {
	t, err := running(n)
	if err != nil || !isHidden(n) {
		return n.VisibleNodes()
	}
	connected := n.Nodes()
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.DeleteFunc(connected, func(node atom) bool { return !t.core.links[node] })
}

// startHidden looks for the servers on the nodes that are already connected.
func (s *server) startHidden(self *banyan.Self) error {
	if err := self.Node().Register(hiddenName, self.PID()); err != nil {
		return err
	}
	s.hidden = map[atom]hiddenPeer{}
	for _, node := range self.Node().Nodes() {
		s.seek(self, node)
	}
	return nil
}

// seek asks whether a connected node takes part. The answer is a hello or a Down.
func (s *server) seek(self *banyan.Self, node atom) {
	if _, asked := s.hidden[node]; asked || s.hidden == nil || !slices.Contains(self.Node().Nodes(), node) {
		return
	}
	s.hidden[node] = hiddenPeer{monitor: self.MonitorName(hiddenName, node)}
	s.step(self, func() {
		s.core.sought[node] = true
		s.core.hello(node, self.PID())
	})
}

// takeHello reports whether m is a hello, and handles it.
func (s *server) takeHello(self *banyan.Self, m any) bool {
	tag, args, _ := split(m)
	if tag != helloTag || len(args) != 1 || s.hidden == nil {
		return false
	}
	pid, ok := args[0].(banyan.PID)
	if !ok {
		return false
	}
	old, had := s.hidden[pid.Node]
	if old.pid == pid || !slices.Contains(self.Node().Nodes(), pid.Node) {
		return true
	}
	if had {
		self.Demonitor(old.monitor)
	}
	if !old.pid.IsZero() { // the server has restarted
		s.serverExited(self, pid.Node)
	}
	s.hidden[pid.Node] = hiddenPeer{pid, self.Monitor(pid)}
	s.step(self, func() {
		delete(s.core.sought, pid.Node)
		s.core.hello(pid.Node, self.PID()) // ours may have arrived before that server started
		s.core.linkUp(pid.Node)
		s.core.see(s.peers(self.Node()))
	})
	return true
}

// takePeerDown reports whether m is about the server of a hidden peer, and handles it.
func (s *server) takePeerDown(self *banyan.Self, m banyan.Down) bool {
	for node, p := range s.hidden {
		if p.monitor != m.Monitor {
			continue
		}
		if errors.Is(m.Reason, banyan.ErrNoConnection) {
			s.nodeDown(self, node)
		} else {
			s.serverExited(self, node)
		}
		return true
	}
	return false
}

// serverExited is nodeDown for a peer whose names are gone for good. Its next server is a newcomer, as after a restart
// of the node.
func (s *server) serverExited(self *banyan.Self, node atom) {
	s.nodeDown(self, node)
	s.step(self, func() { delete(s.core.overlaps, node) })
}

func (c *core) hello(node atom, from banyan.PID) {
	c.do(effect{kind: doHello, node: node, term: etf.Tuple{helloTag, from}})
}

// notFound records that a node that was sought does not take part.
func (c *core) notFound(node atom) {
	if !c.sought[node] {
		return
	}
	delete(c.sought, node)
	c.noLongerAwaited(node)
	if _, known := c.known[node]; known { // others have reported a server that has exited since
		c.part(node, partSilent)
		c.buryAll(node)
	}
}
