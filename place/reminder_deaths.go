// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// A reminder that was due before its shard moved may have killed the previous holder. Its entity therefore writes a
// note before the handler, and removes it at the end of the turn. A note that another holder has left counts as a
// death: see maxDeaths. All reminders of a key share one row, so each note also has the deaths of the others.

// notedTurn is an open turn that has a note to remove. It may have several reminders, because a state machine handles
// postponed messages in the turn that releases them.
type notedTurn struct {
	deaths       map[string]int // by reminderKey
	note         store.Queued   // of the reminder that a death would count against
	previous     store.Queued   // the note of this turn that it has replaced, or the zero value
	handled      string         // the reminderKey of the last reminder whose handler was called and did not postpone it
	endIsolation func()         // nil unless the turn is the node's one suspect
}

// noteAttempt stores that a reminder is being handled, if an earlier holder may have died of it. It returns
// errKillsNodes if that has happened too often.
func (s *reminderSet) noteAttempt(r store.Reminder) error {
	if !s.mayHaveKilled(r) {
		return nil
	}
	a := s.a
	c := a.tenure.outbox
	note := store.Queued{
		Item: store.Item{ID: a.reminderKey(r), Run: string(c.FirstSeq())},
		Row:  store.AttemptRow(a.key),
	}
	last, err := a.readNote(note.Row)
	if err != nil {
		return RetryAfter(err, time.Second)
	}
	deaths := deathsIn(last, note.Run)
	note.Deaths = deaths[note.ID]
	note.OtherDeaths = s.deathsOf(s.list, deaths)
	delete(note.OtherDeaths, note.ID)

	t := cmp.Or(s.noted, &notedTurn{})
	if note.Deaths > 0 && note.Deaths < maxDeaths && !t.isolate(a) {
		return errOtherSuspect
	}
	t.deaths = deaths
	s.noted = t // also if the write fails, because it may have been applied
	if note.Deaths >= maxDeaths {
		return errKillsNodes
	}
	t.previous = t.note
	return RetryAfter(s.writeNote(note), time.Second)
}

func (s *reminderSet) writeNote(note store.Queued) error {
	s.noted.note = note
	return aside(s.a.self, func(context.Context) error { return s.a.tenure.outbox.Write(note) })
}

// isolate makes the turn the node's one suspect, and reports whether it is.
func (t *notedTurn) isolate(a *activation) bool {
	if t.endIsolation == nil && a.tenure.p.office.executor.isolate() {
		t.endIsolation = a.keepIsolation()
	}
	return t.endIsolation != nil
}

// notePostponed records that the handler has postponed r, which has therefore not shown that it is harmless. The rest
// of the turn counts against the reminder that has released it, if there is one.
func (s *reminderSet) notePostponed(r store.Reminder) {
	t := s.noted
	if t == nil {
		return
	}
	t.handled = ""
	if t.previous.ID != "" && t.note.ID == s.a.reminderKey(r) {
		_ = s.writeNote(t.previous) // otherwise one death may count against the wrong reminder
	}
}

// clearNote removes the note of the open turn, if it has one, and the key's row once no reminder needs it.
// s may be nil.
func (s *reminderSet) clearNote() {
	if s == nil || s.noted == nil && !s.mayHaveRow {
		return
	}
	a := s.a
	remaining := a.record.Reminders
	if a.deleting {
		remaining = nil
	}
	rest := store.Queued{Row: store.AttemptRow(a.key)}
	if t := s.noted; t != nil {
		s.noted = nil
		if t.endIsolation != nil {
			t.endIsolation()
		}
		if a.self.Err() == nil { // an interrupted attempt proves nothing
			delete(t.deaths, t.handled)
		}
		rest.OtherDeaths = s.deathsOf(remaining, t.deaths)
	} else if slices.ContainsFunc(remaining, s.mayHaveKilled) {
		return
	}
	rest.Delete = len(rest.OtherDeaths) == 0
	s.mayHaveRow = !rest.Delete
	a.replaceNote(rest)
}

// mayHaveKilled reports whether an earlier holder of the shard can have handled this occurrence of a reminder.
func (s *reminderSet) mayHaveKilled(r store.Reminder) bool {
	if !s.a.wasDueBeforeMove(r) {
		return false
	}
	return slices.ContainsFunc(s.loaded, func(l store.Reminder) bool { return l.Name == r.Name && l.At == r.At })
}

// wasDueBeforeMove reports whether r was due when this node got the shard. It is false if notes cannot be stored.
func (a *activation) wasDueBeforeMove(r store.Reminder) bool {
	c := a.tenure.outbox
	return c != nil && r.At < c.began && a.asTarget().hasRows()
}

// deathsOf returns those of the deaths that belong to the given reminders, which bounds the row.
func (s *reminderSet) deathsOf(reminders []store.Reminder, deaths map[string]int) map[string]int {
	if len(deaths) == 0 {
		return nil
	}
	selected := map[string]int{}
	for _, r := range reminders {
		if id := s.a.reminderKey(r); deaths[id] > 0 {
			selected[id] = deaths[id]
		}
	}
	return selected
}
