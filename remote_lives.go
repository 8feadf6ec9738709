// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"log/slog"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/guard"
)

// newLinks are functions that are called for each new link.
type newLinks struct {
	mu   sync.Mutex
	list []*func()
}

func (h *newLinks) call(log *slog.Logger) {
	h.mu.Lock()
	list := slices.Clone(h.list)
	h.mu.Unlock()
	for _, f := range list {
		if p := guard.Call(*f); p != nil {
			log.Error("BeforeLink function failed", "panic", p.Value, "stack", p.Stack)
		}
	}
}

// BeforeLink registers f to be called for each new connection to another node, before any process can send on it.
// A process that f kills therefore never uses the connection. f delays the connection, so it must return promptly,
// and it must not send messages. Call remove to unregister f.
func (internals) BeforeLink(n *Node, f func()) (remove func()) {
	h := &n.newLinks
	h.mu.Lock()
	defer h.mu.Unlock()
	h.list = append(h.list, &f)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.list = slices.DeleteFunc(h.list, func(g *func()) bool { return g == &f })
	}
}

// DisconnectFrom closes the connection to the node of pid, and reports whether there was one. Unlike
// [Node.Disconnect], it leaves a connection to another incarnation of that node open, and returns false. Messages
// that the peer has sent and this node has not yet read are lost.
func (n *Node) DisconnectFrom(pid PID) bool {
	l := n.remotes.get(pid.Node)
	if l == nil || l.Creation() != pid.Creation {
		return false
	}
	l.Peer.Disconnect(ErrNormal)
	return true
}
