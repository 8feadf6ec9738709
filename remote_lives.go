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

// BeforeLink has f called each time that this node has a new link to another one, before anybody can send over it. A
// process that f kills never does. f holds up the link, so it must return soon, and it must not send. The result ends
// that.
func (n *Node) BeforeLink(f func()) (remove func()) {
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

// DisconnectFrom is Disconnect for the node of a process: it ends the link, unless it is one to a later start of that
// node. What the node has sent, and this one has not read yet, is lost. It reports whether there was such a link.
func (n *Node) DisconnectFrom(pid PID) bool {
	l := n.remotes.get(pid.Node)
	if l == nil || l.Creation() != pid.Creation {
		return false
	}
	l.Peer.Disconnect(ErrNormal)
	return true
}
