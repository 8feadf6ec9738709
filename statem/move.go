// SPDX-License-Identifier: Apache-2.0

package statem

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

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
		e.said.orders = append(e.said.orders, order[banyan.Message]{key: parseTimerKey(t.Name), after: t.Left, event: t.Event})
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
