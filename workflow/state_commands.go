// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// This file has the messages that programs and operators send to a run. A handler refuses before it changes anything,
// because a rollback would drop the calls that the entity has yet to answer.

func init() {
	banyan.RegisterCall[start]("%banyan_workflow_start")
	banyan.RegisterCast[start]("%banyan_workflow_start")
	banyan.RegisterCall[signal]("%banyan_workflow_signal")
	banyan.RegisterCast[signal]("%banyan_workflow_signal")
	banyan.RegisterCall[control]("%banyan_workflow_control")
	banyan.RegisterCast[control]("%banyan_workflow_control")
	banyan.RegisterCall[settlement]("%banyan_workflow_settle")
	banyan.RegisterCall[deletion]("%banyan_workflow_delete")
	banyan.RegisterCall[awaitPause]("%banyan_workflow_await")
	banyan.RegisterCast[childFinished]("%banyan_workflow_child")
	banyan.RegisterCast[registration]("%banyan_workflow_register")
	banyan.RegisterCast[erasure]("%banyan_workflow_erase")
	place.RegisterReminder[tick]("%banyan_workflow_tick")
}

type start struct {
	Input []byte
	// Fingerprint is that of the input. It is empty for a child, and from a node of the previous release.
	Fingerprint     []byte
	Keep            time.Duration
	Carried, Parent string
	ParentHasUndo   bool
	// Posted is when the start was added to a turn, or 0 for a call.
	Posted int64
	// Trusted is that of the parent.
	Trusted int64
	// Repeatable means that a restore can make this start happen again.
	Repeatable bool
	// Nonce is set if a job or a goroutine of a turn calls. The tag keeps it out of the comparison of a repeated call.
	Nonce string `place:"-"`
}

func (m start) Cast(s *state, self *banyan.Self) error {
	_, err := m.Call(s, self)
	if err == errOtherInput { // no retry would help, and only a dead letter reports it
		return place.Permanent(err)
	}
	return err
}

var errOtherInput = fmt.Errorf("%w: the run was started with a different input: use another id", place.ErrKeyReused)

// checkRepeat refuses the start of an existing run with a different input.
func (m start) checkRepeat(s *state) error {
	if len(m.Fingerprint) == 0 || len(s.Fingerprint) == 0 || placeHooks.SameFingerprint(m.Fingerprint, s.Fingerprint) {
		return nil
	}
	return errOtherInput
}

func (m start) Call(s *state, self *banyan.Self) (bool, error) {
	if s.phase() != unstarted {
		return false, m.checkRepeat(s)
	}
	s.Fingerprint = m.Fingerprint
	s.Started = now()
	s.Trusted = m.trusted()
	s.Input = m.Input
	s.Keep = m.Keep
	s.Carried = m.Carried
	s.Parent = m.Parent
	s.ParentHasUndo = s.ParentHasUndo || m.ParentHasUndo
	// The nonce must be the same if the start happens again after a restore. A child's key derives from its parent.
	if m.Parent != "" {
		s.Nonce = place.Key(self)
	} else {
		s.Nonce = cmp.Or(m.Nonce, place.TurnID(self))
	}
	if m.Posted != 0 && m.Posted <= s.MissedCancel {
		s.Canceled = true
	}
	s.Again = true
	return true, s.advance(self)
}

type signal struct {
	Name  string
	Value []byte
}

func (m signal) size() int { return len(m.Name) + len(m.Value) }

func (m signal) Cast(s *state, self *banyan.Self) error {
	_, err := m.Call(s, self)
	if err == ErrFinished { // no retry would help, and the sender cannot be told
		self.Logger().Warn("workflow signal arrived after its run had finished", "run", place.Key(self), "signal", m.Name)
		return nil
	}
	return err
}

func (m signal) Call(s *state, self *banyan.Self) (bool, error) {
	if s.Outcome.known() {
		return false, ErrFinished
	}
	if !s.hasCapacityFor(m) {
		return false, errMailboxFull
	}
	s.Signals = append(s.Signals, m)
	if s.phase() == unstarted {
		s.Check = after(defaultKeep)
	}
	return true, s.advance(self)
}

// errMailboxFull is back pressure: a post, a job or a step that gets it tries again, and counts no failure.
var errMailboxFull = fmt.Errorf("%w: the run has %d signals or %d bytes that it has not awaited",
	place.ErrOutboxFull, maxSignals, maxBatch)

func (s *state) hasCapacityFor(m signal) bool {
	if slices.ContainsFunc(s.Waits, func(w wait) bool { return w.takes(m) }) {
		return true
	}
	size := m.size()
	for _, unread := range s.Signals {
		size += unread.size()
	}
	return len(s.Signals) < maxSignals && size <= maxBatch
}

type action string

const (
	actionCancel  action = "cancel"
	actionRetry   action = "retry"
	actionAbandon action = "abandon"
)

// control is answered with false if the run has not been started.
type control struct {
	Action action
	// Remember asks for that answer to a cancellation, which lets the entity store it. Without it, the answer is
	// an error.
	Remember bool
	// ParentHasUndo comes with the cancellation of a child.
	ParentHasUndo bool
}

func (m control) Cast(s *state, self *banyan.Self) error {
	s.ParentHasUndo = s.ParentHasUndo || m.ParentHasUndo
	if m.Action == actionCancel && s.phase() == unstarted {
		s.Canceled = true
		s.Check = after(defaultKeep)
		return s.advance(self)
	}
	_, err := m.Call(s, self)
	if err == ErrFinished || err == ErrNotFound { // no retry would help
		return nil
	}
	return err
}

func (m control) Call(s *state, self *banyan.Self) (bool, error) {
	switch phase := s.phase(); {
	case phase == unstarted && m.Remember:
		s.MissedCancel = now()
		s.Check = after(defaultKeep)
		return false, s.advance(self)
	case phase == unstarted:
		return false, ErrNotFound
	case s.Status == Canceled && m.Action != actionRetry: // a repeat
		return true, nil
	case phase == finished:
		return false, ErrFinished
	}
	var err error
	switch m.Action {
	case actionCancel:
		err = s.cancel(self)
	case actionRetry:
		s.acceptTimeouts(self)
		s.retry()
	case actionAbandon:
		err = s.abandon(self)
	default:
		return false, errors.ErrUnsupported
	}
	if err != nil {
		return false, err
	}
	// An operator may intervene because the run has stalled.
	s.distrustReminders()
	if s.phase() == executing {
		s.checkJob(self)
	}
	return true, s.advance(self)
}

func (s *state) cancel(self *banyan.Self) error {
	if s.Problem != "" {
		s.Again = true
	}
	// The outcome of a blocked step decides what there is to undo, and its cause may be gone by now.
	s.unblock(actionCancel)
	if s.compensating() {
		s.LateCancel = true
		return nil
	}
	if s.Canceled {
		return nil
	}
	s.Canceled = true
	s.Again = true
	if d, ok := definitions.Load(refOf(place.Key(self)).Workflow); ok {
		s.Hurry = d.(*definition).options.Limited
	}
	return s.interrupt(self, byCancel, everyWait)
}

func (s *state) retry() {
	for i, w := range s.Waits {
		if w.Kind.hasAttempts() {
			s.Waits[i].Due = now()
		}
	}
	if s.Problem != "" {
		s.renewUnusedRetries()
	}
	s.unblock(actionRetry)
	s.Problem = ""
	s.Again = true
}

// renewUnusedRetries renews the deadlines of the steps that an operator has retried before, and that another branch has
// kept from running by parking the run. Otherwise two branches could expire in turns for ever.
func (s *state) renewUnusedRetries() {
	var unused []entry
	size := 0
	for _, e := range s.Steps.All() {
		if e.State == stepReady && e.Retried != 0 && size < maxBatch/4 { // the commit also has the unblocked steps
			unused = append(unused, e)
			size += e.size()
		}
	}
	for _, e := range unused {
		e.renewDeadline()
		s.put(e)
	}
}

func (s *state) abandon(self *banyan.Self) error {
	s.Canceled = true
	s.Outcome = failed(fmt.Errorf("%w and abandoned", ErrCanceled))
	return s.finish(self)
}

// settlement is an operator's statement of whether a step has taken effect.
type settlement struct {
	Step   string
	Done   bool
	Result []byte // JSON, or empty
}

func (m settlement) Call(s *state, self *banyan.Self) (bool, error) {
	switch s.phase() {
	case unstarted:
		return false, ErrNotFound
	case finished:
		return false, ErrFinished
	}
	var err error
	if e, begun := s.Steps.Get(m.Step); begun {
		err = s.settleStep(e, m)
	} else {
		err = s.settleUndo(m)
	}
	if err != nil {
		return false, err
	}
	s.Problem = ""
	s.Again = true
	return true, s.advance(self)
}

func (s *state) settleStep(e entry, m settlement) error {
	awaitsRetry := e.Kind.hasAttempts() && e.State == stepWaiting
	// A job may have left a step in doubt that the current build does not reach.
	leftByJob := s.Problem != "" && (e.State == stepRunning || e.State == stepReady || e.hidesDoubt() && s.compensating())
	if e.State != stepBlocked && !awaitsRetry && !leftByJob {
		return fmt.Errorf("step %q is a %s that is %s: only a step or a call that has no outcome, and is not running, can be settled",
			e.Name, e.Kind, e.State)
	}
	if m.Done && len(m.Result) == 0 && e.hasUndoFunc() {
		return fmt.Errorf("step %q needs a result, because its function or its undo gets that: pass one, or null for a zero value", e.Name)
	}
	if leftByJob || len(e.Settled) > 0 {
		s.Executing = false // a job that is trying again must not overwrite the entry
	}
	s.Waits = slices.DeleteFunc(s.Waits, named(e.Name))
	e.Due = 0
	e.Uncertain = false
	e.Settled = nil
	switch {
	case m.Done && len(m.Result) > 0 && !e.isUndo():
		e.hold(errors.New("an operator has settled it as done"))
		e.Settled = m.Result
	case m.Done:
		e.finish(outcome{})
	case e.isUndo():
		e.Trail = nil // none of its calls has taken effect
		e.Added = nil
		e.renewDeadline()
		e.unblock()
		s.adoptUndo(strings.TrimSuffix(e.Name, undoSuffix))
	default:
		e.finish(failed(errors.New(strings.TrimSuffix("an operator has settled it as not done: "+e.Outcome.Failure.text(), ": "))))
	}
	s.put(e)
	return nil
}

// settleUndo settles an undo that has not begun, because the build lacks it or has another.
func (s *state) settleUndo(m settlement) error {
	name, isUndo := strings.CutSuffix(m.Step, undoSuffix)
	original, begun := s.Steps.Get(name)
	if !isUndo || !begun {
		return fmt.Errorf("the run has no step %.200q", m.Step)
	}
	due := original.owesUndo() || original.attempted() && s.compensating()
	if !due || s.Problem == "" {
		return fmt.Errorf("step %q has not begun: it can be settled only if the run is parked, and must undo %q", m.Step, name)
	}
	s.Executing = false // a job that is trying again must not begin the undo
	if !m.Done {
		s.adoptUndo(name)
		return nil
	}
	undo := entry{Name: m.Step, Kind: kindStep, Number: s.Steps.Len(), Started: now()}
	undo.finish(outcome{})
	s.put(undo)
	return nil
}

func (s *state) adoptUndo(name string) {
	original, _ := s.Steps.Get(name)
	original.Adopted = true
	s.Steps.Set(name, original)
}

type deletion struct{}

func (deletion) Call(s *state, self *banyan.Self) (bool, error) {
	if s.Unfinished() {
		return false, fmt.Errorf("%w: the run is %s, and would leave its steps behind: cancel or abandon it first", place.ErrProtected, s.Status)
	}
	if s.Check == 0 { // nothing is stored
		return false, ErrNotFound
	}
	return true, s.erase(self)
}

// awaitPause is answered when the run has no job, with its outcome if it has finished.
type awaitPause struct{}

const maxWaiters = 16

func (awaitPause) ReadOnly() bool { return true }

func (awaitPause) Call(s *state, self *banyan.Self) (outcome, error) {
	if s.phase() == executing && len(s.waiters) < maxWaiters {
		s.waiters = append(s.waiters, banyan.Defer[outcome](self))
	}
	return s.result(), nil
}
