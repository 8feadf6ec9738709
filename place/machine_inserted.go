// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan"
)

// An inserted event that is postponed outlives its step, so it is stored with that step. It becomes a reminder that has
// fired and is postponed, like a timeout: the machine keeps the reminder's tick in its place.

const insertedPrefix = timeoutPrefix + "inserted "

// insertedEvent is one that a handler is about to postpone.
type insertedEvent struct {
	event banyan.Message
	tick  uint64
}

func tickMessage[S any](number uint64) banyan.Message {
	m, _ := banyan.NewMessage[S](reminderTick[S]{Number: number}) // a number can always be copied
	return m
}

// keepInserted is ToKeep for an inserted event.
func (m *hostedMachine) keepInserted(event banyan.Message) (_ banyan.Message, stored bool) {
	a := m.a
	if !m.stored || !a.d.saving.gated() {
		return event, false
	}
	set := a.reminderSet()
	set.ticks++
	m.inserted = &insertedEvent{event, set.ticks}
	return a.d.tickMessage(set.ticks), true
}

// storeInserted is called when an inserted event has been postponed.
func (m *hostedMachine) storeInserted() {
	a, postponed := m.a, m.inserted
	m.inserted = nil
	if postponed == nil || a.frozen {
		return
	}
	set, w := a.reminderSet(), a.work()
	name := insertedPrefix + "1"
	for n := len(set.list); indexOfReminder(set.list, name) >= 0; n++ {
		name = fmt.Sprint(insertedPrefix, n)
	}
	cast, _ := hooks.LeftoverOf(postponed.event)
	earlier := w.refused
	if err := Remind(a.self, name, a.clock().Now(), reflect.ValueOf(cast.Note).Elem().Interface()); err != nil {
		w.refused = cmp.Or(earlier, fmt.Errorf("an inserted event that is postponed is stored as a reminder: %w", err))
		return
	}
	set.keep(set.list, set.list[indexOfReminder(set.list, name)], postponed.tick)
}
