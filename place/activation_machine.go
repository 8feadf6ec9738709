// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The reminder of a timeout is named timeoutPrefix and the timeout's name. While one that has fired is postponed,
// the next one also gets a successorMark.
const (
	timeoutPrefix = "statem timeout: "
	successorMark = "\x1f"
)

// hostedMachine ties a state machine to the turns of its saved process. Its unexported methods may be called on nil.
type hostedMachine struct {
	a      *activation
	engine turn.Machine[banyan.Message]
	// stored says that its state is a saved field, and its timeouts are reminders. Otherwise the state has a Snapshot
	// method, which may leave the machine out, so a stored timeout could fire in the wrong state.
	stored bool
	event  bool // see WasEvent
}

func (a *activation) engineOfState() turn.Machine[banyan.Message] {
	behaved, ok := a.state.(banyan.Behaved)
	if !ok {
		return nil
	}
	engine, _ := behaved.Behaviour().(turn.Machine[banyan.Message])
	return engine
}

// hostMachine is called when the state has been restored.
func (a *activation) hostMachine() {
	engine := a.engineOfState()
	fields, stored := a.saved.(*fieldState)
	if engine == nil || stored && !fields.MachineState().IsValid() {
		return
	}
	a.machine = &hostedMachine{a: a, engine: engine, stored: stored}
	engine.Attach(a.machine, stored && (a.exists || a.purpose == forPrune))
}

// beginsInConstructor reports whether the machine enters its first state in the constructor's turn. In a turn of its
// own, a crash could leave an entity that exists and has never entered it.
func (m *hostedMachine) beginsInConstructor() bool {
	return m.isStored() && !m.a.exists && m.a.purpose != forPrune
}

// setEvent says whether the current message reaches a handler of the user, and may take effect.
func (m *hostedMachine) setEvent(event bool) {
	if m != nil {
		m.event = event
	}
}

// WasEvent implements turn.MachineHost.
func (m *hostedMachine) WasEvent() bool { return m.event && !(m.stored && m.a.readOnly) }

// SetTimeout implements turn.MachineHost.
func (m *hostedMachine) SetTimeout(name string, after time.Duration, keepTime bool, event banyan.Message) bool {
	a := m.a
	if !m.stored {
		if a.firstWarning("timeout", reflect.TypeOf(a.state)) {
			logqueue.Of(a.tenure.p.node).Warn("timeouts of a state machine with Snapshot are lost when it moves or restarts",
				"name", a.name, "remedy", "remove Snapshot, and export the fields to save")
		}
		return false
	}
	name, running := m.reminderOf(name)
	when := a.clock().Now().Add(after)
	if keepTime && running != nil {
		when = time.UnixMicro(running.At)
	}
	cast, _ := hooks.LeftoverOf(event)
	m.refuse(Remind(a.self, name, when, reflect.ValueOf(cast.Note).Elem().Interface()))
	return true
}

// CancelTimeout implements turn.MachineHost.
func (m *hostedMachine) CancelTimeout(name string) {
	if name, running := m.reminderOf(name); running != nil {
		m.refuse(Remind(m.a.self, name, time.Time{}, nil))
	}
}

// reminderOf returns the reminder of a running timeout and its name, or else nil and a free name. A timeout that has
// fired and was postponed is not running: it is an event like any other.
func (m *hostedMachine) reminderOf(timeout string) (name string, running *store.Reminder) {
	set := m.a.reminders
	for i, r := range slices.Backward(set.all()) {
		if isTimeout(r, timeout) && set.postponed[r.Name] == 0 {
			name, _ = splitReminder(r)
			return name, &set.list[i]
		}
	}
	name = timeoutPrefix + timeout
	for indexOfReminder(set.all(), name) >= 0 {
		name += successorMark
	}
	return name, nil
}

func isTimeout(r store.Reminder, timeout string) bool {
	name, _ := splitReminder(r)
	name, found := strings.CutPrefix(name, timeoutPrefix)
	return found && strings.TrimRight(name, successorMark) == timeout
}

// remindersAfterEdit drops the timeouts of a state that an operator's edit has left. old is nil if it cannot be read.
func remindersAfterEdit(list []store.Reminder, old *decodedState, next decodedState) []store.Reminder {
	now, fields := next.saved.(*fieldState)
	if !fields || !now.MachineState().IsValid() || old != nil && old.saved.(*fieldState).MachineState().Equal(now.MachineState()) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), func(r store.Reminder) bool { return isTimeout(r, "state") || isTimeout(r, "event") })
}

// Completes implements turn.MachineHost.
func (m *hostedMachine) Completes() bool { return m.stored && !m.a.frozen && !hooks.Crashing(m.a.self) }

func (m *hostedMachine) isStored() bool { return m != nil && m.stored }

// refuse fails the turn if err is not nil: no handler could see that error.
func (m *hostedMachine) refuse(err error) {
	if w := m.a.work(); err != nil && !m.a.frozen {
		w.refused = cmp.Or(w.refused, fmt.Errorf("the timeout of a saved state machine is a reminder: %w", err))
	}
}

func (m *hostedMachine) endTurn() {
	if m != nil {
		m.engine.Commit()
	}
}

// leaveCasts hands the postponed casts to the next activation, ahead of those in the mailbox.
func (m *hostedMachine) leaveCasts() {
	if !m.isStored() || m.a.erased {
		return
	}
	var casts []banyan.Leftover
	for _, event := range m.engine.Waiting() {
		if cast, ok := hooks.LeftoverOf(event); ok {
			casts = append(casts, cast)
		}
	}
	m.a.keep(casts)
}

// undoState returns the state to the end of the last turn, and reports whether it could.
func (a *activation) undoState() bool {
	m := a.machine
	if m == nil {
		return a.readOnly || a.saved.rollBack()
	}
	m.event = false
	restored := m.engine.RollBack(func() bool { return a.readOnly || a.saved.rollBack() })
	return restored && a.engineOfState() == m.engine // Restore may have replaced a pointer to the machine
}
