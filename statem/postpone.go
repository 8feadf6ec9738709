// SPDX-License-Identifier: Apache-2.0

package statem

import (
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
)

// postpone implements Machine.Postpone.
func (e *engine[St]) postpone() error {
	switch {
	case e.phase != handling:
		e.wrong("Postpone outside of an event, or after a new Machine was assigned")
		return nil
	case e.said.postpone:
		return nil
	}
	event, stored := e.current, false
	if e.saving != nil {
		event, stored = e.saving.host.ToKeep(event)
	}
	if !e.fits(event) {
		e.sweep()
	}
	switch {
	case e.fits(event):
	case stored || event.IsCall():
		return ErrTooManyPostponed
	default:
		e.drop(event)
		return nil
	}
	kept, err := event.Keep(e.self)
	if err != nil {
		return err
	}
	e.said.postpone, e.said.event = true, kept
	return nil
}

// fits reports whether an event may be postponed.
func (e *engine[St]) fits(event banyan.Message) bool {
	count, bytes := len(e.core.postponed), e.bytes
	if e.saving != nil {
		count += len(e.saving.turn.postponed)
		bytes += e.saving.turn.bytes
	}
	return count == 0 || (e.limits.Messages <= 0 || count < e.limits.Messages) &&
		(e.limits.Bytes <= 0 || bytes+event.Size() <= e.limits.Bytes)
}

// sweepEvery keeps a flood of events that do not fit from costing a pass over all postponed ones each.
const sweepEvery = 10 * time.Millisecond

// sweep drops the postponed events whose senders have given up.
func (e *engine[St]) sweep() {
	if time.Since(e.swept) < sweepEvery {
		return
	}
	e.swept = time.Now()
	e.core.postponed = slices.DeleteFunc(e.core.postponed, func(event banyan.Message) bool {
		if !event.Abandoned() && (e.saving == nil || !e.saving.host.Abandoned(event)) {
			return false
		}
		e.bytes -= event.Size()
		event.Drop(e.self)
		return true
	})
}

// drop discards and counts an event that does not fit.
func (e *engine[St]) drop(event banyan.Message) {
	event.Drop(e.self)
	e.dropped++
	if e.dropped == 1 {
		e.self.Node().Logger().Warn("state machine drops events: too many are postponed", "pid", e.self.PID().String(),
			"state", fmt.Sprint(e.core.state), "postponed", len(e.core.postponed), "event", event.String())
	}
}
