// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"

	"github.com/banyan-go/banyan/internal/turn"
)

// AwaitLatch waits until l is open. If ctx is done first, the error is ErrTimeout or that of the context. In a process,
// an exit signal interrupts it too, with its reason.
func (internals) AwaitLatch(ctx context.Context, l *turn.Latch) error {
	from := callerOf(ctx)
	w := newWaiter(from)
	return l.Await(func() { w.wake(nil) }, func(giveUp func(error)) { waitOver(ctx, from, w, giveUp) })
}
