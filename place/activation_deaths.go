// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"maps"

	"github.com/banyan-go/banyan/place/internal/store"
)

// This file has what reminder_deaths.go and post_deaths.go share.

// keepIsolation holds the isolation that the open turn has acquired until end is called, or the process exits.
func (a *activation) keepIsolation() (end func()) {
	x := a.tenure.p.office.executor
	stop := context.AfterFunc(a.self.Context(), x.endIsolation) // a killed process may never reach the end of its turn
	return func() {
		if stop() {
			x.endIsolation()
		}
	}
}

// readNote returns the zero Item if the row does not exist.
func (a *activation) readNote(row store.Key) (store.Item, error) {
	var note store.Item
	err := aside(a.self, func(ctx context.Context) (err error) {
		note, err = a.tenure.store.Item(ctx, row)
		return err
	})
	if err != nil {
		return store.Item{}, err // the read may still be running
	}
	return note, nil
}

// replaceNote writes or deletes a row in the background. If that fails, the note that stays counts as one death.
func (a *activation) replaceNote(rest store.Queued) {
	if a.tenure.outbox.Context().Err() == nil {
		a.tenure.store.Move(nil, []store.Queued{rest}, func(error) {})
	}
}

// clearNotes removes the notes of the open turn. That waits for the end of the turn, because what follows a handler can
// kill the node too: the rest of a state machine's step, or the encoding of the state.
func (a *activation) clearNotes() {
	a.reminders.clearNote()
	if p := a.work().suspect; p != nil {
		a.work().suspect = nil
		a.removeNote(p)
		p.endIsolation()
	}
}

// deathsIn returns the deaths that a row implies for the holder with the given run, by ID. The result is not nil.
func deathsIn(row store.Item, run string) map[string]int {
	deaths := map[string]int{}
	maps.Copy(deaths, row.OtherDeaths)
	switch {
	case row.ID == "":
	case row.Run != run:
		deaths[row.ID] = row.Deaths + 1
	case row.Deaths > 0: // this holder has not removed its own note yet
		deaths[row.ID] = row.Deaths
	}
	return deaths
}
