// SPDX-License-Identifier: Apache-2.0

package pace

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/turn"
)

// Latch is an event that happens once. Unlike a channel, it lets the scheduler know at once that a process waits. The
// zero value is ready for use, and must not be copied.
type Latch struct{ turn.Latch }

// Wait waits for Open. If ctx is done first, the error is banyan.ErrTimeout or that of the context. In a process, an
// exit signal interrupts it too, with its reason.
func (l *Latch) Wait(ctx context.Context) error {
	return friend.Of[banyan.Node]().AwaitLatch(ctx, &l.Latch)
}
