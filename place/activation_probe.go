// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"slices"
)

// A call that has changed nothing may be a read or a write. A job that polls needs the read to be fresh. But if the job
// has cleared an empty list and then added to it, its retry must not clear the list, because the addition is not
// repeated. So such a call is repeated as a probe: the handler runs, and if it would now change something, its turn is
// rolled back and the caller gets the earlier reply.

// errProbeFailed never reaches the caller of a probe.
var errProbeFailed = errors.New("this repeat of a call must change nothing, because the first one has not")

func (c *cause) isProbe() bool { return c != nil && c.call != nil && c.call.earlier != nil }

// failProbe refuses what a probe is about to send. Any goroutine may call it.
func (c *cause) failProbe() error {
	c.probeFailed.Store(true)
	return errProbeFailed
}

// mayProbe reports whether a call can be a probe. One that is resent may have crashed the process as one.
func (a *activation) mayProbe(c *stampedCall) bool {
	return c.probe && !c.resent && a.d.saving.gated()
}

// judgeProbe refuses the open turn if it is a probe that has changed something.
func (a *activation) judgeProbe() {
	c := a.cause.Load()
	if !c.isProbe() {
		return
	}
	a.mu.Lock()
	casts := slices.ContainsFunc(a.pending, func(o output) bool { return o.cast != nil })
	a.mu.Unlock()
	stored := a.deleting || !a.work().changes.Empty() || !sameReminders(a.reminders.all(), a.record.Reminders)
	if casts || stored || c.probeFailed.Load() || a.saved != nil && a.saved.changed() {
		a.work().refuseTurn(c.failProbe())
	}
}

// answerProbe is called when a turn has been rolled back. It answers a probe in place of a handler that has deferred
// its reply, and may never give it.
func (a *activation) answerProbe() {
	if c := a.cause.Load(); c.isProbe() && c.call.request.Reclaim() {
		replay(c.call.request, c.call.earlier)
		a.Reply(c.call.request, a.turn, false)
	}
}

// hideFailedProbe makes the reply to a probe that has tried to change something the earlier one. With mu held.
func (o *output) hideFailedProbe() {
	if c := o.call; c != nil && c.earlier != nil && c.cause.probeFailed.Load() {
		o.reply, c.outcome = replayed{c.reply, c.earlier}, c.earlier
	}
}
