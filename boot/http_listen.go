// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"net"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot/internal/lifecycle"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// releaseTime bounds the wait for a dead child to close its listener.
const releaseTime = time.Second

// boundAddresses is a node-local value. It maps each address of an [HTTP] child to its *binding.
type boundAddresses struct{ sync.Map }

type binding struct {
	owner    banyan.PID
	released chan struct{}
}

// listenAfterPredecessor listens once a killed child has released the address: a supervisor does not wait for the
// goroutines of that one. Call release when the listener has closed.
func listenAfterPredecessor(self *banyan.Self, address string) (_ net.Listener, release func(), err error) {
	bound := nodelocal.Shared[boundAddresses](self.Node())
	if old, ok := bound.Load(address); ok {
		old.(*binding).awaitIfDead(self.Node())
	}
	listener, err := lifecycle.Listen(self.Node(), address)
	if err != nil {
		return nil, nil, err
	}
	mine := &binding{self.PID(), make(chan struct{})}
	bound.Store(address, mine)
	return listener, func() {
		bound.CompareAndDelete(address, mine)
		close(mine.released)
	}, nil
}

func (b *binding) awaitIfDead(node *banyan.Node) {
	if _, alive := node.Info(b.owner); alive {
		return
	}
	select {
	case <-b.released:
	case <-time.After(releaseTime):
	}
}
