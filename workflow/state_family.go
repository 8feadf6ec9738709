// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
)

// This file has what passes between a run and its children: starts, outcomes and deletions.

// family lets a deletion reach all descendants of a run. Its steps name only the current children.
type family struct {
	// Former is the key of a register, or "". A register is an entity that is never started. It stores the children
	// that one Continue has dropped, and the previous register. So a run that loops for ever stays small.
	Former string
	// Listed has those keys, in a register.
	Listed []string
	// LongestKeep is that of any descendant. A child or a register is stored for at least so long.
	LongestKeep time.Duration
	// Erased means that an ancestor has been deleted. The run is deleted when it has finished.
	Erased bool
}

func (s *state) startChild(self *banyan.Self, e entry, hasUndo bool) error {
	m := start{
		Input:         e.Input,
		Keep:          e.Keep,
		Carried:       s.Carried,
		Parent:        place.Key(self),
		ParentHasUndo: hasUndo,
		Posted:        now(),
		Trusted:       s.trusted(),
	}
	return place.Post(friend.Of[banyan.Node]().WithCarried(self, s.Carried), runs.Of(e.To), m)
}

func (s *state) longestKeep() time.Duration {
	keep := s.Family.LongestKeep
	for _, e := range s.Steps.All() {
		keep = max(keep, e.Keep)
	}
	return keep
}

func (s *state) reportToParent(self *banyan.Self) error {
	keep := max(s.Keep, s.longestKeep())
	s.Check = after(keep)
	m := childFinished{Key: place.Key(self), Outcome: s.Outcome, Keep: keep}
	m.InDoubt = s.compensating() && s.hasStep(s.leavesDoubt)
	return place.Post(self, runs.Of(s.Parent), m)
}

// leavesDoubt reports whether a step of a finished run may have an effect that nothing accounts for.
func (s *state) leavesDoubt(e entry) bool {
	cutOff := e.State == stepRunning || e.State == stepReady && e.Uncertain
	if !cutOff && !e.hidesDoubt() {
		return false
	}
	undo, _ := s.Steps.Get(e.Name + undoSuffix)
	return undo.State != stepDone
}

type childFinished struct {
	Key     string
	Outcome outcome
	// InDoubt means that the child has failed, and has not undone a step or a child that may have taken effect.
	InDoubt bool
	Keep    time.Duration
}

func (m childFinished) Cast(s *state, self *banyan.Self) error {
	isChild := func(w wait) bool { return w.Kind == kindChild && w.To == m.Key }
	if !s.Unfinished() || !slices.ContainsFunc(s.Waits, isChild) {
		return nil
	}
	s.Family.LongestKeep = max(s.Family.LongestKeep, m.Keep)
	s.endWaits(isChild, func(_ wait, e *entry) bool {
		e.Uncertain = m.InDoubt
		if m.InDoubt && e.needsOutcome() {
			e.hold(fmt.Errorf("the child has a step in doubt, and cannot be retried: %s", m.Outcome.Failure.text()))
		} else {
			e.finish(m.Outcome)
		}
		return true
	})
	return s.advance(self)
}

func (e entry) hasChild() bool { return e.Kind == kindChild && e.To != "" }

// relatives returns the keys that a deletion passes on to.
func (s *state) relatives() []string {
	keys := slices.Clone(s.Family.Listed)
	if s.Family.Former != "" {
		keys = append(keys, s.Family.Former)
	}
	for _, e := range s.Steps.All() {
		if e.hasChild() {
			keys = append(keys, e.To)
		}
	}
	return keys
}

// registerChildren is called before Continue drops the steps.
func (s *state) registerChildren(self *banyan.Self) error {
	if !s.hasStep(entry.hasChild) {
		return nil
	}
	// No workflow has a space in its name.
	key := "former children/" + stepID(place.Key(self), s.Nonce, entry{})
	m := registration{Keys: s.relatives(), Keep: s.longestKeep()}
	s.Family.LongestKeep = m.Keep
	s.Family.Former = key
	return place.Post(friend.Of[banyan.Node]().WithCarried(self, ""), runs.Of(key), m)
}

type registration struct {
	Keys []string
	Keep time.Duration
}

func (m registration) Cast(s *state, self *banyan.Self) error {
	s.Family.Listed = m.Keys
	s.Check = after(m.Keep)
	return s.advance(self)
}

// erase deletes a run or a register, and then its descendants.
func (s *state) erase(self *banyan.Self) error {
	for _, key := range s.relatives() {
		// Without the caller's carried values, the posts to all children fit into one turn.
		if err := place.Post(friend.Of[banyan.Node]().WithCarried(self, ""), runs.Of(key), erasure{}); err != nil {
			return err
		}
	}
	return place.Delete(self)
}

// DeleteRun lets "banyan entity delete" reach the descendants too.
func (*state) DeleteRun(ctx context.Context, key string) (bool, error) {
	deleted, err := banyan.Call(ctx, runs.Of(key), deletion{})
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return deleted, err
}

type erasure struct{}

func (erasure) Cast(s *state, self *banyan.Self) error {
	// A child that its parent has canceled must still undo its steps, or start as canceled.
	if s.Unfinished() || s.phase() == unstarted && s.Canceled {
		s.Family.Erased = true
		return nil
	}
	return s.erase(self)
}
