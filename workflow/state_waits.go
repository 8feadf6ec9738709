// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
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

	// Retried means that an operator has asked for new attempts at a blocked step, and so for a new deadline.
	Retried bool
	// Delays counts how often the timeout of a wait for signals has been put off. Due is then the next check.
	Delays int
	// Doubt, if it is set, is why the wait needs an operator.
	Doubt timeoutDoubt
}

// signalSeparator joins the names of the signals of a Select.
const signalSeparator = "\x00"

// signals returns the names of the signals that end the wait.
func (w wait) signals() []string {
	switch w.Kind {
	case kindSignal:
		return []string{w.To}
	case kindSelect:
		return strings.Split(w.To, signalSeparator)
	}
	return nil
}

func (w wait) takes(m signal) bool { return slices.Contains(w.signals(), m.Name) }

func (w wait) isDue(at int64) bool { return w.Due != 0 && w.Due <= at }

func everyWait(wait) bool { return true }

func named(names ...string) func(wait) bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return func(w wait) bool { return set[w.Name] }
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

// endDueWaits ends the selected waits as if their time had come, as far as one commit holds them. The timer fires for
// the rest.
func (s *state) endDueWaits(selected func(wait) bool) {
	size := 0
	isDue := func(w wait) bool { return selected(w) && size < maxBatch }
	s.endWaits(isDue, func(w wait, e *entry) bool {
		size += e.size()
		switch {
		case e.State == stepBlocked:
			if w.Retried {
				e.renewDeadline()
			}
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
	inputs := 0
	var deferred []string
	s.endWaits(selected, func(_ wait, e *entry) bool {
		if e.Kind == kindChild || e.survives(why, hasUndo()) {
			return false
		}
		if e.keepsInput(why) {
			inputs += len(e.Input)
			if inputs > maxBatch/2 { // the commit is full, so the job ends this step when its retry is due
				deferred = append(deferred, e.Name)
				return false
			}
		}
		e.interrupt(why)
		return true
	})
	for i, w := range s.Waits {
		if why != bySibling && slices.Contains(deferred, w.Name) { // for a sibling, the job would attempt it again
			s.Waits[i].Due = now()
		}
		if w.Kind != kindChild || w.Canceled || !selected(w) {
			continue
		}
		if e, _ := s.Steps.Get(w.Name); e.survives(why, hasUndo()) {
			continue
		}
		// Without the caller's carried values, the posts to all children fit into one turn.
		m := control{Action: actionCancel, ParentHasUndo: hasUndo()}
		if err := place.Post(friend.Of[banyan.Node]().WithCarried(self, ""), runs.Of(w.To), m); err != nil {
			return err
		}
		s.Waits[i].Canceled = true
	}
	return nil
}

// unblock gives new attempts to the blocked steps, for a retry or a cancellation. Only a retry applies to those that
// are held. It goes through waits, because the entries may not fit into one commit.
func (s *state) unblock(cause action) {
	retried := cause == actionRetry
	waiting := map[string]bool{}
	for _, w := range s.Waits {
		waiting[w.Name] = true
	}
	at := now()
	for _, e := range s.Steps.All() {
		if e.State == stepBlocked && e.Kind.hasAttempts() && len(e.Settled) == 0 && !waiting[e.Name] && (retried || !e.Held) {
			s.Waits = append(s.Waits, wait{Name: e.Name, To: e.To, Kind: e.Kind, Due: at, Retried: retried})
		}
	}
	s.endDueWaits(func(w wait) bool { return w.Kind.hasAttempts() && w.isDue(at) })
}
