// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/turn"
)

// A state may be waiting for a timer that a handler has set. So the timers of CastAfter, and the timeouts of a state
// machine, are part of a state that moves. Those that the constructor sets are not, because it sets them again.

// packedTimer is a cast that is due later. Fields may be added.
type packedTimer struct {
	Cast    leftover.Cast
	Left    time.Duration
	Timeout string // its name, if it is a timeout of a state machine
}

// leaveTimer adds a pending timer, or the queued cast of one, to the state.
func (t *attempt) leaveTimer(l turn.Leftover) {
	if t.timerMoves == nil || !t.timerMoves(l) {
		return
	}
	cast, err := leftover.Encode(l)
	if err != nil {
		t.agent.log.Error("timer lost: it cannot be sent to another node", "key", t.key, "error", err)
		return
	}
	t.state.timers = append(t.state.timers, packedTimer{Cast: cast, Left: max(time.Until(l.Due), 0)})
}

// leaveTimeouts adds those of a machine to its state. It is called on the process's last turn.
func (t *attempt) leaveTimeouts() {
	if !t.machineMoves {
		return
	}
	var timers []packedTimer
	for _, timeout := range t.machine.Timeouts() {
		l, _ := hooks.LeftoverOf(timeout.Event) // it is always a cast
		cast, err := leftover.Encode(l)
		if err != nil {
			t.agent.log.Error("timeouts lost: the successor enters its state again", "key", t.key, "error", err)
			return
		}
		timers = append(timers, packedTimer{cast, timeout.Left, timeout.Name})
	}
	t.state.timers = append(t.state.timers, timers...)
	t.state.hasTimeouts = true
}

// inheritTimers follows the constructor.
func (t *attempt) inheritTimers(self *banyan.Self) {
	if t.state == nil || !t.inheritsState() {
		return
	}
	var casts []turn.Leftover
	var timeouts []turn.Timeout[banyan.Message]
	var failure error
	for _, timer := range t.inherited.state.Timers {
		l, err := timer.Cast.Decode(self.Node(), leftover.For(self))
		switch {
		case err != nil:
			failure = fmt.Errorf("%s: %w", timer.Cast.Name, err)
		case timer.Timeout != "":
			if event, ok := hooks.MessageOf(self, l); ok {
				timeouts = append(timeouts, turn.Timeout[banyan.Message]{Name: timer.Timeout, Left: timer.Left, Event: event})
			}
		case t.timerMoves(l): // otherwise this build's constructor has set it
			l.Due = time.Now().Add(timer.Left)
			casts = append(casts, l)
		}
	}
	if failure != nil {
		t.agent.log.Error("timers lost: this build cannot decode them", "key", t.key, "error", failure)
	}
	hooks.Inherit(self, casts)
	if t.machineMoves && t.inherited.state.HasTimeouts {
		t.machine.Continue(timeouts)
	}
}
