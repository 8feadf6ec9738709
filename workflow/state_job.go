// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
)

// This file has the messages between a run and its job.

func init() {
	banyan.RegisterCall[load]("%banyan_workflow_load")
	banyan.RegisterCall[commit]("%banyan_workflow_commit")
	banyan.RegisterCall[follow]("%banyan_workflow_follow")
	banyan.RegisterCall[restart]("%banyan_workflow_restart")
	banyan.RegisterCast[jobFailed]("%banyan_workflow_job_failed")
}

// ticket is the argument of a job.
type ticket struct {
	Key, Nonce string
	Epoch      int
	Tenant     string // the key of place.LimitBy
	// Stepless means that the job runs outside the limits of its workflow, and so must attempt no step.
	Stepless bool
}

func (s *state) accepts(t ticket) bool {
	return s.phase() == executing && s.Epoch == t.Epoch && s.Nonce == t.Nonce
}

var errSuperseded = errors.New("another attempt has continued the run")

// snapshot is a run as its job loads it.
type snapshot struct {
	Valid                  bool // false if the ticket is void
	Input                  []byte
	Entries                []entry
	Commits                int
	Canceled, Compensating bool
	ParentHasUndo          bool
	// Revision is always 1. Without it, a job on a node of the previous release runs no Select and no WithoutCancel.
	Revision int
}

type load struct {
	Ticket ticket
	// Brief asks only for Valid and Canceled.
	Brief bool
}

func (load) ReadOnly() bool { return true }

func (m load) Call(s *state, _ *banyan.Self) (snapshot, error) {
	if !s.accepts(m.Ticket) {
		return snapshot{}, nil
	}
	if m.Brief {
		return snapshot{Valid: true, Canceled: s.Canceled}, nil
	}
	return snapshot{
		Valid:         true,
		Input:         s.Input,
		Entries:       s.entries(),
		Commits:       s.Commits,
		Canceled:      s.Canceled,
		Compensating:  s.compensating(),
		ParentHasUndo: s.ParentHasUndo,
		Revision:      1,
	}, nil
}

// ending says why a job stops.
type ending string

const (
	endNone        ending = "" // the job continues
	endWait        ending = "wait"
	endPark        ending = "park"
	endReturn      ending = "return"
	endCompensated ending = "compensated"
)

// commit stores the progress of a job. The reply says whether the run has been canceled.
type commit struct {
	Ticket  ticket
	Commits int
	Entries []entry
	// Interrupt names the waits in the siblings of a failed branch.
	Interrupt []string

	End     ending
	Problem string  // with endPark
	Outcome outcome // with endReturn
	// NeedsSlot, with endPark, asks for a job that is not Stepless. The run is then not parked.
	NeedsSlot bool
	// HasUndo, with endReturn, says that the function has passed an undo, which the entries may not know of.
	HasUndo bool
}

func (m commit) Call(s *state, self *banyan.Self) (canceled bool, _ error) {
	if !s.accepts(m.Ticket) || m.Commits != s.Commits {
		return false, errSuperseded
	}
	s.Commits++
	if m.End != endPark && s.Problem != "" {
		s.formerProblem = s.Problem
		s.Problem = ""
	}
	if err := s.store(self, m); err != nil {
		return false, err
	}
	if err := s.endJob(self, m); err != nil {
		return false, err
	}
	return s.Canceled, s.advance(self)
}

// store applies the changes of steps.
func (s *state) store(self *banyan.Self, m commit) error {
	var begun []string
	var children []entry
	for _, e := range m.Entries {
		newChild := e.Kind == kindChild && e.State == stepWaiting
		if newChild && s.Canceled && !e.Shielded { // a cancellation after its start would race with its first step
			e.To = ""
			e.interrupt(byCancel)
			s.Again = true
		} else if newChild {
			children = append(children, e)
		}
		s.put(e)
		if e.State == stepWaiting {
			s.Waits = append(s.Waits, wait{Name: e.Name, To: e.To, Kind: e.Kind, Due: e.Due})
			begun = append(begun, e.Name)
			awaitClients(self, e)
		}
	}
	hasUndo := len(children) > 0 && s.hasUndo()
	for _, e := range children {
		if err := s.startChild(self, e, hasUndo); err != nil {
			return err
		}
	}
	if len(m.Interrupt) > 0 {
		if err := s.interrupt(self, bySibling, named(m.Interrupt...)); err != nil {
			return err
		}
	}
	if len(begun) > 0 && s.Canceled && !s.compensating() { // the job may not have known yet
		return s.interrupt(self, byCancel, named(begun...))
	}
	return nil
}

func (s *state) endJob(self *banyan.Self, m commit) error {
	if m.End == endNone {
		return nil
	}
	s.Executing = false
	s.Check = 0
	if m.NeedsSlot {
		s.NeedsSlot = true
		s.Again = true
		return nil
	}
	if m.End == endPark {
		s.park(self, m.Problem)
		return nil
	}
	s.formerProblem = ""
	switch m.End {
	case endReturn:
		return s.conclude(self, m)
	case endCompensated:
		return s.finish(self)
	}
	return nil
}

// conclude handles the outcome of the function.
func (s *state) conclude(self *banyan.Self, m commit) error {
	s.Outcome = m.Outcome
	if s.Canceled {
		s.Outcome = s.Outcome.asCanceled()
	}
	if !s.compensating() {
		return s.finish(self)
	}
	needsReview := func(e entry) bool {
		mayReportDoubt := e.Kind == kindChild && s.ParentHasUndo
		return e.Undo != nil || !e.finished() && (e.needsOutcome() || mayReportDoubt)
	}
	if !m.HasUndo && !s.hasStep(needsReview) {
		return s.finish(self)
	}
	s.Again = true
	return s.interrupt(self, byFailure, everyWait)
}

// follow is answered when one of the named steps has stopped waiting, with the entries of those that have. A job sends
// it while some branches wait and others are busy.
type follow struct {
	Ticket ticket
	Names  []string
}

type resumed struct {
	Valid    bool // false if the ticket is void
	Entries  []entry
	Canceled bool
}

type follower struct {
	follow
	later banyan.Later[resumed]
}

func (follow) ReadOnly() bool { return true }

func (m follow) Call(s *state, self *banyan.Self) (resumed, error) {
	news, ready := s.newsFor(m)
	if ready {
		return news, nil
	}
	if s.follower != nil {
		_ = s.follower.later.Reply(resumed{Valid: s.accepts(s.follower.Ticket)}) // its job has stopped waiting for it
	}
	s.follower = &follower{m, banyan.Defer[resumed](self)}
	return resumed{}, nil
}

func (s *state) newsFor(m follow) (news resumed, ready bool) {
	if !s.accepts(m.Ticket) {
		return resumed{}, true
	}
	news = resumed{Valid: true, Canceled: s.Canceled}
	waiting := make(map[string]bool, len(s.Waits))
	for _, w := range s.Waits {
		waiting[w.Name] = true
	}
	size := 0
	for _, name := range m.Names {
		if waiting[name] || size > maxBatch {
			continue
		}
		e, _ := s.Steps.Get(name)
		news.Entries = append(news.Entries, e)
		size += e.size()
	}
	return news, len(news.Entries) > 0
}

func (s *state) answerFollower() {
	if s.follower == nil {
		return
	}
	if news, ready := s.newsFor(s.follower.follow); ready {
		_ = s.follower.later.Reply(news) // the job may have ended
		s.follower = nil
	}
}

// restart ends a job whose function has called Continue.
type restart struct {
	Ticket  ticket
	Commits int
	Input   []byte
}

func (m restart) Call(s *state, self *banyan.Self) (bool, error) {
	if !s.accepts(m.Ticket) || m.Commits != s.Commits {
		return false, errSuperseded
	}
	s.Commits++
	s.Problem = ""
	s.formerProblem = ""
	s.Executing = false
	s.Again = true
	if s.Canceled { // the next job learns of it, and Continue returns the error
		return false, s.advance(self)
	}
	if err := s.interrupt(self, byEnd, everyWait); err != nil {
		return false, err
	}
	if err := s.registerChildren(self); err != nil {
		return false, err
	}
	s.Waits = nil
	s.Steps.Clear()
	s.Order = 0
	s.Checks = 0
	s.Input = m.Input
	s.Nonce = fmt.Sprintf("%x", sha256.Sum256([]byte(s.Nonce))) // new ids, and the same again after a restore
	return true, s.advance(self)
}

// jobFailed reports a job that the scheduler has given up, because it keeps killing its node.
type jobFailed struct {
	Epoch int
	Text  string
}

func (m jobFailed) Cast(s *state, self *banyan.Self) error {
	if s.phase() != executing || s.Epoch != m.Epoch {
		return nil
	}
	size := 0
	for _, e := range s.entries() {
		if e.State == stepRunning && size < maxBatch { // any further ones can be settled, too
			e.hold(errors.New(m.Text))
			s.put(e)
			size += e.size()
		}
	}
	s.park(self, "the job of the run has failed; fix the cause, and retry the run: "+m.Text)
	// It must not kill further nodes by trying again on its own.
	s.Check = 0
	s.Again = false
	return s.advance(self)
}
