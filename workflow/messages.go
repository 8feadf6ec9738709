// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

func init() {
	banyan.RegisterCall[start]("%banyan_workflow_start")
	banyan.RegisterCast[start]("%banyan_workflow_start")
	banyan.RegisterCall[signal]("%banyan_workflow_signal")
	banyan.RegisterCast[signal]("%banyan_workflow_signal")
	banyan.RegisterCall[control]("%banyan_workflow_control")
	banyan.RegisterCast[control]("%banyan_workflow_control")
	banyan.RegisterCall[awaitPause]("%banyan_workflow_await")
	banyan.RegisterCall[load]("%banyan_workflow_load")
	banyan.RegisterCall[commit]("%banyan_workflow_commit")
	banyan.RegisterCast[childFinished]("%banyan_workflow_child")
	banyan.RegisterCast[jobFailed]("%banyan_workflow_job_failed")
	place.RegisterReminder[tick]("%banyan_workflow_tick")
}

// posted drops the errors of a command that no retry of its post can cure.
func posted(_ bool, err error) error {
	if err == ErrFinished || err == ErrNotFound {
		return nil
	}
	return err
}

type start struct {
	Input           []byte
	Keep            time.Duration
	Carried, Parent string
	// Nonce is set if a job or a goroutine of a turn calls. The tag keeps it out of the comparison of a repeated call.
	Nonce string `place:"-"`
}

func (m start) Cast(s *state, self *banyan.Self) error { return posted(m.Call(s, self)) }

func (m start) Call(s *state, self *banyan.Self) (bool, error) {
	if s.Started != 0 {
		return false, nil
	}
	// The nonce must be the same if the start happens again after a restore. A child's key derives from its parent.
	if m.Parent != "" {
		m.Nonce = place.Key(self)
	}
	s.Started, s.Nonce, s.Again = now(), cmp.Or(m.Nonce, place.TurnID(self)), true
	s.Input, s.Keep, s.Carried, s.Parent = m.Input, m.Keep, m.Carried, m.Parent
	return true, s.settle(self)
}

type signal struct {
	Name  string
	Value []byte
}

func (m signal) Cast(s *state, self *banyan.Self) error { return posted(m.Call(s, self)) }

func (m signal) Call(s *state, self *banyan.Self) (bool, error) {
	if s.Outcome.known() {
		return false, ErrFinished
	}
	s.Signals = append(s.Signals, m)
	s.resume(s.takeSignal)
	size := 0
	for _, m := range s.Signals {
		size += len(m.Name) + len(m.Value)
	}
	if len(s.Signals) > maxSignals || size > maxBatch {
		return false, place.Temporary(fmt.Errorf("the run has %d signals or %d bytes that it has not awaited", maxSignals, maxBatch))
	}
	if s.Started == 0 {
		s.Check = after(defaultKeep)
	}
	return true, s.settle(self)
}

type action string

const (
	actionCancel  action = "cancel"
	actionRetry   action = "retry"
	actionAbandon action = "abandon"
)

type control struct{ Action action }

func (m control) Cast(s *state, self *banyan.Self) error { return posted(m.Call(s, self)) }

func (m control) Call(s *state, self *banyan.Self) (_ bool, err error) {
	switch {
	case s.Started == 0:
		return false, ErrNotFound
	case s.Status == Canceled && m.Action != actionRetry:
	case s.Finished != 0:
		return false, ErrFinished
	case m.Action == actionAbandon:
		s.Canceled, s.Outcome = true, failed(fmt.Errorf("%w and abandoned", ErrCanceled))
		err = s.finish(self)
	case m.Action == actionRetry:
		s.resume(func(w wait) (outcome, bool) { return outcome{}, w.isRetry() })
		for _, e := range s.Steps.All() {
			if e.State == stepBlocked {
				e.State, e.Failures, e.Since = stepReady, 0, now()
				s.put(e)
			}
		}
		s.Again, s.Problem = true, ""
	case m.Action != actionCancel:
		return false, errors.ErrUnsupported
	case !s.Canceled && !s.Outcome.known():
		s.Canceled, s.Again = true, true
		err = s.interrupt(self, everyWait)
	}
	return true, errors.Join(err, s.settle(self))
}

// awaitPause is answered when the run has no job, with its outcome if it has finished.
type awaitPause struct{}

func (awaitPause) ReadOnly() bool { return true }

func (awaitPause) Call(s *state, self *banyan.Self) (outcome, error) {
	const maxWaiters = 16
	if s.Executing && len(s.waiters) < maxWaiters {
		s.waiters = append(s.waiters, banyan.Defer[outcome](self))
	}
	return s.result(), nil
}

type childFinished struct {
	Key     string
	Outcome outcome
}

func (m childFinished) Cast(s *state, self *banyan.Self) error {
	s.resume(func(w wait) (outcome, bool) { return m.Outcome, w.Kind == kindChild && w.To == m.Key })
	return s.settle(self)
}

// tick has its own time, so that the clock of the node that handles it does not matter.
type tick struct{ At int64 }

func (m tick) Cast(s *state, self *banyan.Self) error {
	s.Timer = 0
	s.answerWaiters()
	s.resume(func(w wait) (o outcome, _ bool) {
		over := w.Due != 0 && w.Due <= m.At
		if over && w.Kind == kindSignal {
			o = failed(ErrTimeout)
		}
		return o, over
	})
	switch {
	case s.Check == 0 || s.Check > m.At:
	case s.Started == 0 || s.Finished != 0:
		return place.Delete(self)
	case !s.Executing:
		s.Checks, s.Again = s.Checks+1, true
	case s.job(self) != nil:
		s.Checks++
		s.checkLater(time.Minute)
	}
	return s.settle(self)
}

// jobFailed reports a job that the scheduler has given up, as when it keeps killing its node.
type jobFailed struct {
	Epoch int
	Text  string
}

func (m jobFailed) Cast(s *state, self *banyan.Self) error {
	if s.Executing && s.Epoch == m.Epoch {
		s.park(self, "the job of the run has failed; fix the cause, and retry the run: "+m.Text)
		s.Check, s.Again = 0, false
	}
	return s.settle(self)
}

// journal is what a job knows of its run.
type journal struct {
	Valid                  bool // false if the ticket is void
	Input                  []byte
	Entries                []entry
	Commits                int
	Canceled, Compensating bool
}

func (s *state) accepts(t ticket) bool {
	return s.Executing && s.Epoch == t.Epoch && s.Nonce == t.Nonce
}

type load struct{ Ticket ticket }

func (load) ReadOnly() bool { return true }

func (m load) Call(s *state, _ *banyan.Self) (journal, error) {
	if !s.accepts(m.Ticket) {
		return journal{}, nil
	}
	return journal{true, s.Input, s.entries(), s.Commits, s.Canceled, s.Outcome.Failure != nil}, nil
}

// ending says why a job stops.
type ending string

const (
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
	End     ending  // "" if the job continues
	Outcome outcome // with endReturn
	Problem string  // with endPark
}

func (m commit) Call(s *state, self *banyan.Self) (_ bool, err error) {
	if !s.accepts(m.Ticket) || m.Commits != s.Commits {
		return false, errors.New("another attempt has continued the run")
	}
	if s.Commits++; m.End != endPark {
		s.Problem = ""
	}
	for _, e := range m.Entries {
		if s.put(e); e.State == stepWaiting {
			err = errors.Join(err, s.beginWait(self, e))
		}
	}
	if m.End != "" {
		s.Executing, s.Check = false, 0
	}
	switch m.End {
	case endPark:
		s.park(self, m.Problem)
	case endReturn:
		s.Outcome = m.Outcome
		if m.Outcome.Failure != nil && slices.ContainsFunc(s.entries(), func(e entry) bool { return e.Undo != nil }) {
			err, s.Again = errors.Join(err, s.interrupt(self, everyWait)), true
			break
		}
		fallthrough
	case endCompensated:
		err = errors.Join(err, s.finish(self))
	}
	return s.Canceled, errors.Join(err, s.settle(self))
}

func (s *state) beginWait(self *banyan.Self, e entry) (err error) {
	w := wait{e.Name, e.To, e.Kind, e.Due}
	if s.Waits = append(s.Waits, w); e.Kind == kindChild {
		err = place.Post(banyan.WithCarried(self, s.Carried), runs.Of(e.To), start{Input: e.Input, Keep: e.Keep, Carried: s.Carried, Parent: place.Key(self)})
	}
	if s.Canceled && !s.Outcome.known() && !e.mustFinish() { // the job did not know yet
		err = errors.Join(err, s.interrupt(self, func(other wait) bool { return other == w }))
	}
	return err
}
