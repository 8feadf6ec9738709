// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// The reminder of a timeout is named timeoutPrefix and the timeout's name. While one that has fired is postponed,
// the next one also gets a successorMark. So does an event timeout while any message is postponed.
const (
	timeoutPrefix = "statem timeout: "
	successorMark = "\x1f"
	eventTimeout  = "event"

	// firedMark is in the stored name of a timeout that has fired and was postponed. It has the form of a carried
	// value, which older builds keep and ignore.
	firedMark = "&!="
)

// SetTimeout implements turn.MachineHost.
func (m *hostedMachine) SetTimeout(name string, after time.Duration, keepTime bool, event banyan.Message) bool {
	a := m.a
	if _, snapshots := a.saved.(*snapshotState); snapshots && !excludesMachine(reflect.TypeOf(a.state)) {
		m.refuse(errSnapshotTimeout)
		return true
	}
	if !m.stored {
		return false
	}
	isEventTimeout := name == eventTimeout
	name, running := m.reminderOf(name)
	if postponed, _ := m.engine.Waiting(); isEventTimeout && running == nil && (m.postponed || len(postponed) > 0) {
		name = m.freeName(name + successorMark)
	}
	when := a.clock().Now().Add(after)
	if keepTime && running != nil {
		when = time.UnixMicro(running.At)
	}
	cast, _ := hooks.LeftoverOf(event)
	m.refuse(Remind(a.self, name, when, reflect.ValueOf(cast.Note).Elem().Interface()))
	return true
}

var errSnapshotTimeout = errors.New("it cannot be stored, because Snapshot may leave out the state that it belongs to: " +
	"remove that method and export the fields to save, or tag the machine `place:\"-\"` if its timeouts may be lost at a restart")

// excludesMachine reports whether the type of a state has a machine that is tagged place:"-".
func excludesMachine(state reflect.Type) bool {
	if state.Kind() == reflect.Pointer {
		state = state.Elem()
	}
	if state.Kind() != reflect.Struct {
		return false
	}
	return slices.ContainsFunc(reflect.VisibleFields(state), func(f reflect.StructField) bool {
		behaved := reflect.TypeFor[banyan.Behaved]()
		return f.Tag.Get("place") == "-" && (f.Type.Implements(behaved) || reflect.PointerTo(f.Type).Implements(behaved))
	})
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
		if isTimeout(r, timeout) && set.postponed[r.Name] == 0 && !hasFired(r) {
			name, _ = splitReminder(r)
			return name, &set.list[i]
		}
	}
	return m.freeName(timeoutPrefix + timeout), nil
}

// markedAsFired returns the reminder to store for one that is postponed. The next activation may change its state
// before it fires a timeout again, and must not cancel that as if it were running.
func markedAsFired(r store.Reminder) store.Reminder {
	id := reminderID(r)
	if id != "" && strings.HasPrefix(r.Name, timeoutPrefix) && !hasFired(r) {
		r.Name = withoutID(r).Name + firedMark + idMark + id
	}
	return r
}

func hasFired(r store.Reminder) bool {
	_, values, _ := strings.Cut(r.Name, carriedMark)
	return strings.Contains(values, firedMark)
}

func (m *hostedMachine) freeName(name string) string {
	for indexOfReminder(m.a.reminders.all(), name) >= 0 {
		name += successorMark
	}
	return name
}

// mayBePostponedAgain reports whether the current message is postponed, and may be one that an earlier activation had
// postponed before it set the event timeout. Such a message is not a new event.
func (m *hostedMachine) mayBePostponedAgain() bool {
	if !m.postponed {
		return false
	}
	name, running := m.reminderOf(eventTimeout)
	wasLoaded := func(r store.Reminder) bool { return r.Name == running.Name }
	return running != nil && strings.HasSuffix(name, successorMark) && slices.ContainsFunc(m.a.reminders.loaded, wasLoaded)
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
	return slices.DeleteFunc(slices.Clone(list), func(r store.Reminder) bool { return isTimeout(r, "state") || isTimeout(r, eventTimeout) })
}

// refuse fails the turn if err is not nil: no handler could see that error.
func (m *hostedMachine) refuse(err error) {
	w := m.a.work()
	if err == nil || m.a.frozen {
		return
	}
	if w.refused == nil || errors.Is(w.refused, err) { // Remind has refused the turn, but its error does not name the cause
		w.refused = fmt.Errorf("the timeout of a saved state machine is a reminder: %w", err)
	}
}
