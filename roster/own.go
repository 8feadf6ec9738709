// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/turn"
)

// The fence covers only the casts that others have put into a mailbox. A process that moves has two more kinds:
//
//   - Those that it sends to itself, also after its PID has been withdrawn. They move if its state does.
//   - Those that its state machine has postponed. They move ahead of the mailbox.

// machineOf returns the engine of a state that embeds a statem.Machine, or nil.
func machineOf[S any](state S) turn.Machine[banyan.Message] {
	behaved, ok := any(state).(banyan.Behaved)
	if !ok {
		return nil
	}
	machine, _ := behaved.Behaviour().(turn.Machine[banyan.Message])
	return machine
}

// postponedEvents returns the events that wait in the state machine, oldest first. It is called on the process's turn.
func (t *attempt) postponedEvents() []banyan.Message {
	if t.machine == nil {
		return nil
	}
	return slices.Concat(t.machine.Waiting())
}

// postponedCasts returns the casts of postponedEvents. Those of timers and timeouts count only if they can move.
func (t *attempt) postponedCasts() (casts []turn.Leftover) {
	for _, event := range t.postponedEvents() {
		cast, ok := hooks.LeftoverOf(event)
		switch {
		case !ok:
		case !hooks.FromTimer(cast), t.machineMoves && t.timerMoves(cast):
			casts = append(casts, cast)
		}
	}
	return casts
}

// leavePostponed passes the postponed casts and calls to the successor. It is called on the process's last turn.
func (t *attempt) leavePostponed() {
	t.leaveTimeouts()
	t.leave(t.postponedCasts())
	for _, event := range t.postponedEvents() {
		hooks.RefuseKept(t.self.Load(), event) // its caller sends it again
	}
}

// leaveMailbox gets the casts that are still queued when a process exits without a departure.
func (t *attempt) leaveMailbox(leftovers []turn.Leftover) {
	if t.passesOn.Load() {
		t.leaveQueued(leftovers)
	}
}

// leaveQueued passes on the timers and the mailbox, except what is meant only for this process.
func (t *attempt) leaveQueued(leftovers []turn.Leftover) {
	var casts []turn.Leftover
	for _, l := range leftovers {
		switch {
		case hooks.FromTimer(l):
			t.leaveTimer(l)
		case !leftover.OfState(l), hooks.IsOwn(l) && t.state != nil:
			casts = append(casts, l)
		}
	}
	t.leave(casts)
}

// leave adds casts to those for the successor.
func (t *attempt) leave(leftovers []turn.Leftover) {
	casts, err := leftover.Pack(leftovers)
	if err != nil {
		t.agent.log.Error("casts lost: they cannot be sent to another node", "key", t.key, "error", err)
	}
	if earlier := t.left.Load(); earlier != nil {
		casts = slices.Concat(*earlier, casts)
	}
	t.left.Store(&casts)
}

// ownProcess returns the sender of a cast to its own key, if that is being constructed or stopped. Otherwise it
// returns zero. Such a process must not wait for the key to run, because the key waits for the process.
func (d *directory) ownProcess(ctx context.Context, key string) banyan.PID {
	self, ok := ctx.(*banyan.Self)
	if !ok {
		return banyan.PID{}
	}
	if v, ok := constructing.Load(self); ok {
		if t := v.(*attempt); t.agent.dir == d && t.key == key {
			return self.PID()
		}
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.stopping[key] == self.PID() {
		return self.PID()
	}
	return banyan.PID{}
}

// beginStop precedes the withdrawal of a process.
func (d *directory) beginStop(key string, pid banyan.PID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopping[key] = pid
}

// endStop follows its exit.
func (d *directory) endStop(key string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.stopping, key)
}
