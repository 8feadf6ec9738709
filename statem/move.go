// SPDX-License-Identifier: Apache-2.0

package statem

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

// MoveTimeouts implements turn.Machine.
func (e *engine[St]) MoveTimeouts() { e.timeoutsMove = true }

// checkTimeouts returns an error if a step has set a timeout that could not move.
func (e *engine[St]) checkTimeouts() error {
	for _, o := range e.said.orders {
		if o.op == cancelTimer {
			continue
		}
		cast, _ := hooks.LeftoverOf(o.event) // it is always a cast
		if name, _ := hooks.LeftoverName(cast); name == "" {
			return fmt.Errorf("statem: timeout %v: %w: it moves with the state, so call banyan.RegisterCast",
				o.event, banyan.ErrNotRegistered)
		}
	}
	return nil
}

// Timeouts implements turn.Machine.
func (e *engine[St]) Timeouts() (list []turn.Timeout[banyan.Message]) {
	keys := slices.SortedFunc(maps.Keys(e.core.timers), func(a, b timerKey) int {
		return cmp.Compare(e.core.timers[a].seq, e.core.timers[b].seq)
	})
	for _, key := range keys {
		var left time.Duration
		if timer := e.alarms[key]; timer != nil {
			left = time.Until(hooks.DueOf(timer))
		}
		list = append(list, turn.Timeout[banyan.Message]{Name: key.String(), Left: left, Event: e.core.timers[key].event})
	}
	return list
}

// Continue implements turn.Machine.
func (e *engine[St]) Continue(timeouts []turn.Timeout[banyan.Message]) {
	e.continues = true
	e.said.reset()
	for _, t := range timeouts {
		after := max(t.Left, 1) // one without a time would precede the inherited casts
		e.said.orders = append(e.said.orders, order[banyan.Message]{key: parseTimerKey(t.Name), after: after, event: t.Event})
	}
}

// parseTimerKey reverses timerKey.String.
func parseTimerKey(text string) timerKey {
	if name, named := strings.CutPrefix(text, "named "); named {
		return timerKey{namedTimer, name}
	}
	if text == "state" {
		return timerKey{kind: stateTimer}
	}
	return timerKey{kind: eventTimer}
}
