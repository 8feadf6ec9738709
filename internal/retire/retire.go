// SPDX-License-Identifier: Apache-2.0

package retire

import (
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

// poll is how often a server that owes replies checks whether it may stop.
const poll = 20 * time.Millisecond

var hooks = friend.Of[banyan.Node]()

// Request stops a server after the messages that are queued, and after the replies that it has deferred. Its sender
// must kill a server that never gives those replies.
type Request[S any] struct{}

// MessageLabel implements turn.Labeled.
func (Request[S]) MessageLabel() string { return "stop request" }

// Cast stops the server, or tries again later.
func (m Request[S]) Cast(_ S, self *banyan.Self) error {
	if hooks.Owed(self) > 0 {
		banyan.CastAfter[S](self, poll, m)
		return nil
	}
	self.Stop(banyan.ErrShutdown)
	return nil
}
