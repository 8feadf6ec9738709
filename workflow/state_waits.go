// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// This file has how the entity begins and ends the waits of steps.

// wait has the fields of an entry that decide when it continues.
type wait struct {
	Name, To string
	Kind     stepKind
	Due      int64
	// Canceled means that the child has been sent a cancellation. Each replay of a failed branch asks for one again.
	Canceled bool
}

// signalSeparator joins the names of the signals of a Select.
const signalSeparator = "\x00"

func (w wait) takes(m signal) bool {
	switch w.Kind {
	case kindSignal:
		return m.Name == w.To
	case kindSelect:
		return slices.Contains(strings.Split(w.To, signalSeparator), m.Name)
	}
	return false
}

func everyWait(wait) bool { return true }

func named(names ...string) func(wait) bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return func(w wait) bool { return set[w.Name] }
}

func (s *state) startChild(self *banyan.Self, e entry, hasUndo bool) error {
	m := start{Input: e.Input, Keep: e.Keep, Carried: s.Carried, Parent: place.Key(self), ParentHasUndo: hasUndo, Posted: now()}
	return place.Post(banyan.WithCarried(self, s.Carried), runs.Of(e.To), m)
}

// endWaits calls end with the entry of each selected wait. If that reports true, the wait is over, and the entry is
// stored as end has left it.
func (s *state) endWaits(selected func(wait) bool, end func(wait, *entry) bool) {
	s.Waits = slices.DeleteFunc(s.Waits, func(w wait) bool {
		if !selected(w) {
			return false
		}
		e, _ := s.Steps.Get(w.Name)
		if !end(w, &e) {
			return false
		}
		s.put(e)
		s.Again = true
		return true
	})
}

// deliverSignals gives each wait the oldest signal that it takes.
func (s *state) deliverSignals() {
	hasSignal := func(w wait) bool { return slices.ContainsFunc(s.Signals, w.takes) }
	s.endWaits(hasSignal, func(w wait, e *entry) bool {
		i := slices.IndexFunc(s.Signals, w.takes)
		e.finish(outcome{Value: s.Signals[i].Value})
		if e.Kind == kindSelect {
			e.Chosen = s.Signals[i].Name
		}
		s.Signals = slices.Delete(s.Signals, i, i+1)
		return true
	})
}

// endDueWaits ends the waits that are due at a time, as far as one commit holds them. The timer fires for the rest.
func (s *state) endDueWaits(at int64) {
	size := 0
	isDue := func(w wait) bool { return w.Due != 0 && w.Due <= at && size < maxBatch }
	s.endWaits(isDue, func(_ wait, e *entry) bool {
		size += e.size()
		switch {
		case e.State == stepBlocked:
			e.unblock()
		case e.Kind.hasAttempts():
			e.State = stepReady
			e.Due = 0
		case e.Kind == kindSleep:
			e.finish(outcome{})
		default:
			e.finish(failed(ErrTimeout))
		}
		return true
	})
}

// interrupt ends the selected waits, unless their steps survive that. A child is canceled, and still reports its
// outcome.
func (s *state) interrupt(self *banyan.Self, why interruption, selected func(wait) bool) error {
	hasUndo := sync.OnceValue(s.hasUndo)
	s.endWaits(selected, func(_ wait, e *entry) bool {
		if e.Kind == kindChild || e.survives(why, hasUndo()) {
			return false
		}
		e.interrupt(why)
		return true
	})
	for i, w := range s.Waits {
		if w.Kind != kindChild || w.Canceled || !selected(w) {
			continue
		}
		if e, _ := s.Steps.Get(w.Name); e.survives(why, hasUndo()) {
			continue
		}
		// Without the caller's carried values, the posts to all children fit into one turn.
		m := control{Action: actionCancel, ParentHasUndo: hasUndo()}
		if err := place.Post(banyan.WithCarried(self, ""), runs.Of(w.To), m); err != nil {
			return err
		}
		s.Waits[i].Canceled = true
	}
	return nil
}

// unblock gives new attempts to the selected blocked steps. It goes through waits, because the entries may not fit into
// one commit.
func (s *state) unblock(selected func(entry) bool) {
	waiting := map[string]bool{}
	for _, w := range s.Waits {
		waiting[w.Name] = true
	}
	at := now()
	for _, e := range s.Steps.All() {
		if e.State == stepBlocked && e.Kind.hasAttempts() && len(e.Settled) == 0 && !waiting[e.Name] && selected(e) {
			s.Waits = append(s.Waits, wait{Name: e.Name, To: e.To, Kind: e.Kind, Due: at})
		}
	}
	s.endDueWaits(at)
}

type childFinished struct {
	Key     string
	Outcome outcome
	// InDoubt means that the child has failed, and has not undone a step that may have taken effect.
	InDoubt bool
}

func (m childFinished) Cast(s *state, self *banyan.Self) error {
	isChild := func(w wait) bool { return w.Kind == kindChild && w.To == m.Key }
	if !s.Unfinished() || !slices.ContainsFunc(s.Waits, isChild) {
		return nil
	}
	s.endWaits(isChild, func(_ wait, e *entry) bool {
		if m.InDoubt && e.Undo != nil {
			e.hold(fmt.Errorf("the child has a step in doubt, and cannot be retried: %s", m.Outcome.Failure.text()))
		} else {
			e.finish(m.Outcome)
		}
		return true
	})
	return s.advance(self)
}
