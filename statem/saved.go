// SPDX-License-Identifier: Apache-2.0

package statem

import (
	"maps"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

// saving is what a machine has if package place saves its state. A turn then covers one or more events, and may be
// rolled back after their transitions. So real timers are set only when it has ended.
type saving[St comparable] struct {
	host    turn.MachineHost[banyan.Message]
	resumed bool
	undo    undo[St]
}

// undo is how to take back the open turn.
type undo[St comparable] struct {
	valid bool // the turn has reached a transition; the next three fields are from before that

	state  St
	timers map[timerKey]running[banyan.Message]
	zero   []timerKey

	handled  []banyan.Message // from the queue, except calls: a call begins a turn, and gets its error
	inserted []banyan.Message
}

var _ turn.Machine[banyan.Message] = (*engine[int])(nil)

// Attach implements turn.Machine.
func (e *engine[St]) Attach(host turn.MachineHost[banyan.Message], resumed bool) {
	e.saving = &saving[St]{host: host, resumed: resumed}
}

// discards reports whether the rest of a step is dropped, because the process exits.
func (m *Machine[St]) discards(self *banyan.Self) bool {
	return self.Ending() && (m.saving == nil || !m.saving.host.Completes())
}

// checkpoint is called before a turn changes the core.
func (m *Machine[St]) checkpoint() {
	if m.saving == nil || m.saving.undo.valid {
		return
	}
	u := &m.saving.undo
	u.valid = true
	u.state = m.core.state
	u.timers = maps.Clone(m.core.timers)
	u.zero = slices.Clone(m.core.zero)
}

// storeTimeouts passes the timeouts of a step to the host, and leaves in said those that it does not take.
func (m *Machine[St]) storeTimeouts(changed bool) {
	host := m.saving.host
	if changed {
		host.CancelTimeout(timerKey{kind: stateTimer}.String())
	}
	var left []order[banyan.Message]
	for i, o := range m.said.orders {
		switch {
		case m.said.overruled(i):
		case o.op == cancelTimer:
			host.CancelTimeout(o.key.String())
			left = append(left, o)
		case !host.SetTimeout(o.key.String(), o.after, o.op == updateTimer, o.event):
			left = append(left, o)
		}
	}
	m.said.orders = left
}

// String is the name under which the timeout is stored.
func (k timerKey) String() string {
	switch k.kind {
	case eventTimer:
		return "event"
	case stateTimer:
		return "state"
	}
	return "named " + k.name
}

// Commit implements turn.Machine.
func (e *engine[St]) Commit() {
	if e.saving != nil { // a handler may have replaced the machine
		e.saving.undo = undo[St]{}
		(*Machine[St])(e).ring(e.self)
	}
}

// RollBack implements turn.Machine.
func (e *engine[St]) RollBack(restore func() bool) bool {
	m := (*Machine[St])(e)
	if m.saving == nil {
		return restore()
	}
	m.said.reset()
	if u := m.saving.undo; u.valid {
		m.core.state = u.state
		m.core.timers = u.timers
		m.core.zero = u.zero
		m.core.alarms = m.core.alarms[:0]
		m.postponeAgain(u.handled, u.inserted)
	}
	live := *m
	restored := restore()
	live.core.state = m.core.state
	*m = live
	m.shown.set(m.core.state)
	return restored
}

// postponeAgain puts back the events that a turn has released, and drops those that it has made.
func (m *Machine[St]) postponeAgain(handled, inserted []banyan.Message) {
	dropped := map[banyan.Message]bool{}
	for _, ev := range inserted {
		dropped[ev] = true
	}
	m.core.queue = slices.DeleteFunc(m.core.queue, func(ev banyan.Message) bool { return dropped[ev] })
	for _, ev := range m.core.queue {
		dropped[ev] = true
	}
	all := slices.Concat(handled, m.core.postponed)
	m.core.postponed = nil
	m.bytes = 0
	for _, ev := range all {
		if !dropped[ev] {
			dropped[ev] = true // it may have been handled in several states
			m.core.postponed = append(m.core.postponed, ev)
			m.bytes += ev.Size()
		}
	}
}

// Waiting implements turn.Machine.
func (e *engine[St]) Waiting() []banyan.Message {
	queued := slices.Clone(e.core.queue)
	slices.Reverse(queued)
	return slices.Concat(e.core.postponed, queued)
}
