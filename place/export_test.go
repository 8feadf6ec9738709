// SPDX-License-Identifier: Apache-2.0

package place

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// LeaveAttemptRow writes what release cf9841e8 leaves when its node dies during the first reminder of an entity.
func LeaveAttemptRow(self *banyan.Self, deaths int) {
	a := activationOf(self)
	note := store.Item{ID: a.reminderKey(a.reminders.all()[0]), Run: "earlier", Deaths: deaths}
	a.work().addItems(note.Size(), store.Queued{Item: note, Row: store.AttemptRow(a.key), Direct: true})
}
