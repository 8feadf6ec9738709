// SPDX-License-Identifier: Apache-2.0

package place

import "github.com/banyan-go/banyan/internal/turn"

// timerChanges are the starts and stops of timers that a turn has made, in order.
type timerChanges []turn.TimerChange

func (list timerChanges) settle(committed bool) {
	if !committed {
		list.pairReplacements()
	}
	for _, c := range list {
		c.Settle(committed)
	}
}

// pairReplacements matches each change with the nearest one before it that has no partner.
func (list timerChanges) pairReplacements() {
	var single timerChanges
	for _, c := range list {
		if last := len(single) - 1; last >= 0 && c.Replaces(single[last]) {
			single = single[:last]
		} else {
			single = append(single, c)
		}
	}
}

// HoldTimer implements turn.Gate. A constructor has nothing to roll back: if it fails, the process exits.
func (a *activation) HoldTimer(c turn.TimerChange) bool {
	a.noteLastingWork() // also in a constructor: after a move, only a message runs that again
	if !a.d.saving.gated() || !a.open || a.turn == 1 || a.standIn != nil {
		return false
	}
	a.work().timers = append(a.work().timers, c)
	return true
}

// takeTimers returns the changes of timers, and forgets them.
func (w *turnWork) takeTimers() timerChanges {
	list := w.timers
	w.timers = nil
	return list
}

// heldTimers waits in the queue like a reply, until the stage seq is durable.
type heldTimers struct {
	a    *activation
	seq  uint64
	list timerChanges
}

func (h *heldTimers) Plain() bool   { return true }
func (h *heldTimers) Send()         { h.list.settle(true) }
func (h *heldTimers) Replace(error) { h.list.settle(false) }

// Fail is also called for a turn that has committed, if a reply to it could be stale.
func (h *heldTimers) Fail(error) {
	h.a.mu.Lock()
	committed := h.a.durable.seq >= h.seq
	h.a.mu.Unlock()
	h.list.settle(committed)
}

// queueTimers puts the changes of a turn that has completed behind its commit. It returns them if nothing is left to
// commit. With mu held.
func (a *activation) queueTimers(list timerChanges) (committed timerChanges) {
	if len(list) == 0 || a.staged.seq == a.durable.seq {
		return list
	}
	a.queue = append(a.queue, output{reply: &heldTimers{a, a.staged.seq, list}, seq: a.staged.seq})
	return nil
}
