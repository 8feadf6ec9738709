// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"
	"sync"

	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/readmostly"
	"github.com/banyan-go/banyan/internal/turn"
)

// A local call needs no registration, so a program that lacks one works until it gets a second node. An activation
// therefore reports each type of message that could not have reached it from another node, and handles it as usual.

// localMessages is the set of problems that a node has reported.
type localMessages struct {
	mu       sync.Mutex // held to write reported
	reported readmostly.Map[localMessage, struct{}]
}

type localMessage struct {
	problem   string
	failsTest bool
}

// add reports whether m is new.
func (l *localMessages) add(m localMessage) bool {
	if _, ok := l.reported.Load(m); ok {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.reported.Load(m)
	l.reported.Store(m, struct{}{})
	return !ok
}

// reportLocalMessage reports m.WireError once per node. It fails a test only for a Transactional process: tests that
// were written before that option existed may rely on unregistered messages.
func (a *activation) reportLocalMessage(m turn.Message) {
	p := a.tenure.p
	failsTest := p.strict != nil && a.d.saving == transactional
	if a.d.isShard || !p.localMessages.add(localMessage{m.WireError.Error(), failsTest}) {
		return
	}
	logqueue.Of(p.node).Warn("message cannot be sent between nodes", "name", a.name, "message", m.Type, "error", m.WireError)
	if failsTest {
		p.strict(fmt.Errorf("place: %s: a message would fail between nodes: %w", a.name, m.WireError))
	}
}
