// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"

	"github.com/banyan-go/banyan/place/internal/store"
)

// When a save fails, the process exits, and its callers cannot tell whether their calls took effect. If the server has
// refused the commit, a call whose whole effect depended on it gets that error as its reply instead.

// markContained notes the reply of the open turn if nothing of its call has left the process. With mu held.
func (l *callLedger) markContained() {
	a := l.a
	for i, o := range a.pending {
		a.pending[i].contained = !a.called && o.turn == a.turn && !o.outside && o.call != nil && !o.call.recorded
	}
}

// replyRefused answers the contained calls after a refused commit. With mu held.
func (l *callLedger) replyRefused() {
	a := l.a
	if !errors.Is(a.failed, store.ErrCommitRefused) || a.exit.failedSaves() > 0 { // an earlier save may have been applied
		return
	}
	for i, o := range a.queue {
		if o.contained && o.seq > a.durable.seq {
			a.queue[i].reply, a.queue[i].seq = replaced{o.reply, a.failed}, a.durable.seq
		}
	}
}
